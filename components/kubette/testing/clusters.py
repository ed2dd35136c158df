"""The fixture `kubette_cluster`: who owns which cluster, for how long, and which is "the test's".

From its first use on it is a plugin itself.
"""

import contextlib
import functools
import itertools
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from typing import Any, Protocol, TypeVar, cast

import pytest

from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError
from kubette.testing import report, shape
from kubette.testing.cluster import Cluster
from kubette.testing.orders import Order, Orders
from kubette.tools.chaos.api import Chaos

T = TypeVar("T")
Flags = ClusterConfig  # the former name
Node = pytest.Item | pytest.Collector

_NODES: dict[str, type[Node]] = {
    "function": pytest.Item,
    "class": pytest.Class,
    "module": pytest.Module,
    "package": pytest.Package,
    "session": pytest.Session,
}


class Position(Protocol):
    item: pytest.Item


class _Following:
    """Stands for what is looked up at each use: a test gets its fixtures before it has said what cluster it wants."""

    def __init__(self, find: Callable[[], Any]) -> None:
        vars(self)["_find"] = find

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # pytest looks at the values of fixtures, and that is no reason to boot
            raise AttributeError(name)
        return getattr(self._find(), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._find(), name, value)

    def __call__(self, *args: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        return self._find()(*args, **keywords)

    def __repr__(self) -> str:
        return "<of the test's cluster>"


class Clusters:
    def __init__(self, position: Position, project: Path, boots_ahead: bool, upstream: str = "") -> None:
        self._upstream = upstream
        self._position = position
        self._project = project
        self._boots_ahead = boots_ahead
        self._orders: Orders | None = None
        self._alive: list[Cluster] = []
        self._owned: list[Cluster] = []  # by the running test
        self._asked: list[Cluster] = []  # for by the running test, shared ones too
        self._setting_up: list[pytest.FixtureRequest] = []  # fixtures that outlive a test
        self._of_fixtures: list[tuple[str | None, Cluster]] = []
        self._shared: dict[tuple[str, ClusterConfig], Cluster] = {}
        self._last_config: ClusterConfig | None = None
        self._ahead: Order | None = None  # by the last config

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
                self._order(wanted, self._setting_up[-1].node if self._setting_up else self._position.item)
            )

    def current(self) -> Cluster:
        """The last that the test, or else one of its fixtures, has asked for. A test that has none gets one."""
        names = getattr(self._position.item, "fixturenames", ())
        return (self._of_test(names) or [self()])[-1]

    def following(self, part: Callable[[Cluster], T]) -> T:
        return cast(T, _Following(lambda: part(self.current())))

    @contextlib.contextmanager
    def faults(self) -> Iterator[Chaos]:
        """A cluster that outlives the test is healed of the faults that it got meanwhile."""
        earlier: dict[Cluster, set[int]] = {}

        def chaos_of(cluster: Cluster) -> Chaos:
            if cluster not in earlier:
                earlier[cluster] = {fault["id"] for fault in cluster.chaos.in_force()}
            return cluster.chaos

        yield self.following(chaos_of)
        for cluster, kept in earlier.items():
            if cluster in self._alive and cluster not in self._owned:
                cluster.chaos.heal({fault["id"] for fault in cluster.chaos.in_force()} - kept)

    def close(self) -> None:
        for cluster in self._alive:
            cluster.close()
        self._alive.clear()
        if self._orders is not None:
            self._orders.close()
        if self._ahead is not None:
            with contextlib.suppress(ClusterError):
                self._ahead.wait()

    def _daemon(self) -> Orders:
        self._orders = self._orders or Orders()
        return self._orders

    def _order(self, config: ClusterConfig, owner: Node) -> Order:
        """The next cluster is taken to be like this one, unless this one was unlike the last."""
        ahead = self._ahead
        self._ahead = None
        is_again = self._last_config in (None, config)
        self._last_config = config
        if ahead is not None and not is_again:
            with contextlib.suppress(ClusterError):
                self._daemon().remove(ahead.wait()).wait()
        order = ahead if ahead is not None and is_again else self._daemon().start(config)
        order.wait()
        if self._boots_ahead and is_again and self._is_wanted_after(owner):
            self._ahead = self._daemon().start(config)
        return order

    def _is_wanted_after(self, owner: Node) -> bool:
        """Whether a test outside of the owner is to come that may ask for a cluster."""
        current = self._position.item
        to_come = itertools.dropwhile(lambda item: item is not current, current.session.items)
        return any(
            "kubette_cluster" in getattr(item, "fixturenames", ()) and owner not in item.listchain() for item in to_come
        )

    def _share(self, scope: str, config: ClusterConfig) -> Cluster:
        if scope not in _NODES:
            raise ClusterError(f'scope "{scope}" is none of {", ".join(_NODES)}')
        item = self._position.item
        node = item.getparent(_NODES[scope]) or (item.session if scope == "package" else item)  # as it is with fixtures
        if self._shared.get((node.nodeid, config)) not in self._alive:
            cluster = self._shared[node.nodeid, config] = self._made(self._order(config, node))
            if node is item:
                self._owned.append(cluster)
            else:
                node.addfinalizer(functools.partial(self._remove, cluster))
        return self._shared[node.nodeid, config]

    def _own(self, order: Order) -> Cluster:
        cluster = self._made(order)
        if self._setting_up:
            self._setting_up[-1].addfinalizer(functools.partial(self._remove, cluster))
        else:
            self._owned.append(cluster)
        return self._hand_out(cluster)

    def _made(self, order: Order) -> Cluster:
        self._alive.append(
            Cluster(order.wait(), self._project, lambda source: self._own(self._daemon().fork(source.cluster_dir)))
        )
        return self._alive[-1]

    def _hand_out(self, cluster: Cluster) -> Cluster:
        if self._setting_up:
            self._of_fixtures.append((self._setting_up[-1].fixturename, cluster))
        else:
            self._asked.append(cluster)
        return cluster

    def _of_test(self, fixtures: Any) -> list[Cluster]:
        found = [*(cluster for name, cluster in self._of_fixtures if name in fixtures), *self._asked]
        return [cluster for cluster in found if cluster in self._alive]

    def _remove(self, cluster: Cluster) -> None:
        if cluster in self._alive:
            self._alive.remove(cluster)
            cluster.close()
            self._daemon().remove(cluster.cluster_dir).wait()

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
    def pytest_runtest_teardown(self) -> Generator[None, None, None]:
        """After the test's fixtures, which may use its cluster to their end."""
        try:
            return (yield)
        finally:
            self._asked.clear()
            while self._owned:
                self._remove(self._owned.pop())

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        made = yield
        if made.failed:
            for cluster in dict.fromkeys(self._of_test(getattr(item, "fixturenames", ()))):
                made.sections += report.sections(cluster)
        return made


@contextlib.contextmanager
def _in_one_line() -> Iterator[None]:
    """That there is no cluster is not the test's fault, and its traceback would only hide the reason."""
    try:
        yield
    except ClusterError as error:
        raise pytest.fail.Exception(f"kubette: {error}", pytrace=False) from None
