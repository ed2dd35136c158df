"""The fixture `kubette_cluster`: who owns which cluster, for how long, and which is "the test's".

From its first use on it is a plugin itself.
"""

import contextlib
import functools
import itertools
from collections.abc import Callable, Collection, Generator, Iterator, Sequence
from pathlib import Path
from typing import Any, Protocol, TypeVar, cast

import pytest

from kubette.cluster import copy_settings
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, NotReadyError
from kubette.library.checkpoint import Checkpoint
from kubette.library.keeper.orders import Order, Orders
from kubette.machines import confinement, layout
from kubette.stdx.printable import prefixed, printable
from kubette.testing import caveat_summary, report, shape
from kubette.testing.cluster import Cluster
from kubette.tools.chaos.api import Chaos

T = TypeVar("T")
Node = pytest.Item | pytest.Collector
_Shape = tuple[ClusterConfig, str]  # A copy also depends on the present content of its inputs.

_NODES: dict[str, type[Node]] = {
    "function": pytest.Item,
    "class": pytest.Class,
    "module": pytest.Module,
    "package": pytest.Package,
    "session": pytest.Session,
}


class Position(Protocol):
    item: pytest.Item
    started_at: float


class Explorer(Protocol):
    @property
    def is_trial(self) -> bool: ...

    def adopt(self, cluster: Cluster, is_shared: bool) -> None: ...


EXPLORER = pytest.StashKey[Explorer]()  # of a test while it is being explored
HAS_VERDICT = pytest.StashKey[bool]()  # of a test whose function has been replaced by the explorer's verdict


class _Following:
    """A proxy that looks up its target at each use, because a test gets its fixtures before it chooses a cluster."""

    def __init__(self, find: Callable[[], Any]) -> None:
        vars(self)["_find"] = find

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # pytest looks at the values of fixtures, and that is no reason to boot
            raise AttributeError(name)
        return getattr(self._find(), name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._find(), name, value)

    def __call__(self, *args: object, **keywords: object) -> object:
        __tracebackhide__ = True
        return self._find()(*args, **keywords)

    def __repr__(self) -> str:
        return "<of the test's cluster>"


class Clusters:
    def __init__(
        self, position: Position, project: Path, boots_ahead: bool, upstream: str = "", rolls_back: bool = True
    ) -> None:
        self._rolls_back = rolls_back
        self._upstream = upstream
        self._position = position
        self._project = project
        self._boots_ahead = boots_ahead
        self._orders: Orders | None = None
        self._alive: list[Cluster] = []
        self._owned: list[Cluster] = []  # the clusters that the running test owns
        self._asked: list[Cluster] = []  # the clusters that the running test has asked for, including shared ones
        self._setting_up: list[pytest.FixtureRequest] = []  # fixtures that outlive a test
        self._of_fixtures: list[tuple[str | None, Cluster]] = []
        self._shared: dict[tuple[str, _Shape], Cluster] = {}
        self._last_shape: _Shape | None = None
        self._ahead: Order | None = None  # a cluster that boots in advance, with the last config
        self._idle: list[layout.Layout] = []  # They have been rolled back, and are of the last config too.
        self._shapes: dict[Cluster, _Shape] = {}  # A fork has none, and is never used again.
        self._expects_boot = not rolls_back
        self._starts: list[tuple[Cluster, Checkpoint]] = []  # from `rollback_between_tests`
        with _in_one_line():
            self.caveats = caveat_summary.Collector(lambda item: EXPLORER in item.stash)

    def __repr__(self) -> str:
        return "<kubette_cluster>"

    def __call__(
        self, config: ClusterConfig | None = None, /, *, scope: str | None = None, **settings: object
    ) -> Cluster:
        """See the fixture."""
        __tracebackhide__ = True
        with _in_one_line():
            if self._upstream and not (config and config.upstream):
                settings.setdefault("upstream", self._upstream)
            wanted = shape.config(settings, config)
            if scope is not None:
                return self._hand_out(self._share(scope, wanted))
            return self._own(
                self._obtain(wanted, self._setting_up[-1].node if self._setting_up else self._position.item)
            )

    def current(self) -> Cluster:
        """Return the cluster that the test, or else one of its fixtures, asked for last. Boot one if there is none."""
        names = getattr(self._position.item, "fixturenames", ())
        return (self._of_test(names) or [self()])[-1]

    @property
    def _explorer(self) -> Explorer | None:
        return self._position.item.stash.get(EXPLORER, None)

    def offer_shared(self) -> None:
        """Hand the explorer the cluster of the test's wider fixtures, if they have one."""
        for cluster in self._of_test(getattr(self._position.item, "fixturenames", ())):
            if self._explorer and cluster not in self._owned:
                self._explorer.adopt(cluster, is_shared=True)

    def following(self, part: Callable[[Cluster], T]) -> T:
        return cast(T, _Following(lambda: part(self.current())))

    @contextlib.contextmanager
    def faults(self) -> Iterator[Chaos]:
        """Yield the test's `Chaos`. Afterwards, heal the test's faults in each cluster that outlives the test."""
        earlier: dict[Cluster, set[int]] = {}

        def chaos_of(cluster: Cluster) -> Chaos:
            if cluster not in earlier:
                earlier[cluster] = {fault["id"] for fault in cluster.chaos.in_force()}
            return cluster.chaos

        yield self.following(chaos_of)
        for cluster, kept in earlier.items():
            if cluster in self._alive and cluster not in self._owned:
                cluster.chaos.heal({fault["id"] for fault in cluster.chaos.in_force()} - kept)

    def roll_back(self, cluster: Cluster, checkpoint: str, programs: Sequence[int], reboot: bool) -> str:
        return self._daemon().roll_back(cluster.cluster_dir, checkpoint, programs, reboot).reason()

    def roll_back_between_tests(self, cluster: Cluster) -> None:
        if not self._setting_up:
            raise ClusterError("call rollback_between_tests() in a fixture with a scope wider than one test")
        start = (cluster, cluster.checkpoint())
        self._starts.append(start)
        self._setting_up[-1].addfinalizer(functools.partial(self._starts.remove, start))

    def close(self) -> None:
        for cluster in self._alive:
            cluster.close()
            self.caveats.release(cluster.cluster_dir)
        self._alive.clear()
        if self._orders is not None:
            self._orders.close()
        if self._ahead is not None:
            with contextlib.suppress(ClusterError):
                self._ahead.wait()

    def _daemon(self) -> Orders:
        confinement.refuse("create a cluster for a test", "use pytest --kubette-explore instead")
        self._orders = self._orders or Orders()
        return self._orders

    def _obtain(self, config: ClusterConfig, owner: Node) -> Cluster:
        """Return a clean cluster. Expect the same config next time, unless it differs from the previous one."""
        wanted = _shape_of(config)
        is_again = self._last_shape in (None, wanted)
        self._last_shape = wanted
        if not is_again:
            self._remove_spares()
        is_wanted_after = self._is_wanted_after(owner)
        if self._idle:
            cluster_dir = self._idle.pop()
        else:
            order = self._ahead or self._daemon().start(config, self._rolls_back and is_wanted_after)
            self._ahead = None
            cluster_dir = order.wait()
        is_boot_due = is_again and self._expects_boot and not self._idle and is_wanted_after
        if self._boots_ahead and is_boot_due and not self._explorer and self._ahead is None:
            self._ahead = self._daemon().start(config, self._rolls_back)
        cluster = self._made(cluster_dir)
        self._shapes[cluster] = wanted
        return cluster

    def _remove_spares(self) -> None:
        """Remove the spare clusters, which may hold host ports that the next cluster needs."""
        while self._idle:
            self._daemon().remove(self._idle.pop()).wait()
        if self._ahead is not None:
            with contextlib.suppress(ClusterError):
                self._daemon().remove(self._ahead.wait()).wait()
        self._ahead = None

    def _is_wanted_after(self, owner: Node) -> bool:
        """Return whether a test outside of the owner is to come that may ask for a cluster."""
        current = self._position.item
        if self._explorer and owner is current:
            return True
        to_come = itertools.dropwhile(lambda item: item is not current, current.session.items)
        return any(
            "kubette_cluster" in getattr(item, "fixturenames", ()) and owner not in item.listchain() for item in to_come
        )

    def _share(self, scope: str, config: ClusterConfig) -> Cluster:
        if scope not in _NODES:
            raise ClusterError(f'scope "{scope}" is none of {", ".join(_NODES)}')
        item = self._position.item
        node = item.getparent(_NODES[scope]) or (item.session if scope == "package" else item)  # as it is with fixtures
        key = (node.nodeid, _shape_of(config))
        if self._shared.get(key) not in self._alive:
            cluster = self._shared[key] = self._obtain(config, node)
            if node is item:
                self._owned.append(cluster)
            else:
                node.addfinalizer(functools.partial(self._release, cluster))
        return self._shared[key]

    def _own(self, cluster: Cluster) -> Cluster:
        if self._setting_up:
            self._setting_up[-1].addfinalizer(functools.partial(self._release, cluster))
        else:
            self._owned.append(cluster)
        return self._hand_out(cluster)

    def _made(self, cluster_dir: layout.Layout) -> Cluster:
        self.caveats.follow(cluster_dir)
        self._alive.append(Cluster(cluster_dir, self._project, self._fork, self))
        return self._alive[-1]

    def _fork(self, source: Cluster) -> Cluster:
        order = self._daemon().fork(source.cluster_dir)
        try:
            order.wait()
        except NotReadyError:
            self._own(self._made(order.cluster_dir))  # The fork is on, so it must end with its test.
            raise
        return self._own(self._made(order.cluster_dir))

    def _hand_out(self, cluster: Cluster) -> Cluster:
        if self._setting_up:
            self._of_fixtures.append((self._setting_up[-1].fixturename, cluster))
        else:
            self._asked.append(cluster)
            if self._explorer:
                self._explorer.adopt(cluster, is_shared=cluster not in self._owned)
        return cluster

    def _of_test(self, fixtures: Collection[str]) -> list[Cluster]:
        found = [*(cluster for name, cluster in self._of_fixtures if name in fixtures), *self._asked]
        return [cluster for cluster in found if cluster in self._alive]

    def _release(self, cluster: Cluster) -> None:
        """Keep a cluster for the next test if it can be rolled back in place, and remove it otherwise."""
        if cluster not in self._alive:
            return
        self._alive.remove(cluster)
        cluster.close()
        is_wanted = self._shapes.pop(cluster, None) == self._last_shape and self._is_wanted_after(self._position.item)
        is_kept = self._rolls_back and is_wanted and self._maybe_refresh(cluster)
        self.caveats.release(cluster.cluster_dir)
        if is_kept:
            self._idle.append(cluster.cluster_dir)
        else:
            self._daemon().remove(cluster.cluster_dir).wait()

    def _maybe_refresh(self, cluster: Cluster) -> bool:
        try:
            reason = self._daemon().refresh(cluster.cluster_dir).reason()
        except ClusterError as error:  # The test may have deleted its cluster.
            reason = str(error)
        self._expects_boot = bool(reason)  # The next test probably does what this one did.
        self._report_boot(cluster, reason)
        return not reason

    def _report_boot(self, cluster: Cluster, reason: str) -> None:
        if reason:
            text = f"Cluster {cluster.name} was not rolled back in place, because {printable(reason)}.\n"
            self._position.item.add_report_section("teardown", "kubette", text)

    def _return_to_checkpoints(self, used: list[Cluster]) -> None:
        # Of several fixtures that have made a checkpoint of one cluster, the innermost came last.
        for cluster, checkpoint in dict(self._starts).items():
            if cluster in used and cluster in self._alive:
                with _in_one_line():
                    self._report_boot(cluster, cluster.rollback(checkpoint, reboot=not self._rolls_back))

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> Generator[None, object, object]:
        if request.scope == "function":
            return (yield)
        self._setting_up.append(request)
        try:
            return (yield)
        finally:
            self._setting_up.pop()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> Generator[None, None, None]:
        """Clean up after the test's fixtures, which may use its cluster until they end."""
        try:
            return (yield)
        finally:
            used = self._of_test(getattr(item, "fixturenames", ()))
            self._asked.clear()
            while self._owned:
                self._release(self._owned.pop())
            if not self._explorer:  # It has a checkpoint of its own.
                self._return_to_checkpoints(used)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        made = yield
        is_explained = HAS_VERDICT in item.stash or (self._explorer and self._explorer.is_trial)
        if made.failed and not is_explained:
            for cluster in dict.fromkeys(self._of_test(getattr(item, "fixturenames", ()))):
                made.sections += report.sections(cluster, self._position.started_at)
        return made


def _shape_of(config: ClusterConfig) -> _Shape:
    return config, copy_settings.fingerprint(config.from_)


@contextlib.contextmanager
def _in_one_line() -> Iterator[None]:
    """Fail the test without a traceback. A cluster error is not the test's fault, and a traceback would hide it."""
    try:
        yield
    except ClusterError as error:
        raise pytest.fail.Exception(prefixed("kubette: ", str(error)), pytrace=False) from None
