"""Shared clusters for most of the tests here, of a control plane and two workers: kubeadm's and the "hard way".

- A test that takes `cluster` (or `kubectl`, a namespace of its own there) runs in both styles; `style` says in which.
  `@pytest.mark.style("kubeadm")` keeps a test to the style it is about. With `any_style`, the second style is marked
  `long`. Each test leaves the cluster as it found it.
- A file that needs another shape (three control planes, an old release, a cluster to break) makes it with `new_cluster`
  in a module fixture and removes it there.
- A test also fails if a program of its clusters has crashed or logged what it should not (`log_check.py`), or if
  something is left of what it deleted in a cluster that `stays_healthy`.
  `@pytest.mark.logs(PATTERN)` expects a line.
- When a test fails its report ends with the state of the clusters, and their logs are copied to `failed-tests/`.
"""

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Generator, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from harness.checks import leftover_check, log_check
from harness.clusters.cluster import Cluster
from harness.kube_api.api import Api
from harness.processes.eventually import eventually
from harness.processes.kubectl import TIMEOUT_S, Kubectl
from harness.session import batches, judges
from harness.session.course_rows import STYLES

HERE = Path(__file__).parent
RUNNING = pytest.StashKey[list[Cluster]]()
EXPECTED = pytest.StashKey[dict[Path, set[str]]]()  # The patterns of `logs` markers, by the cluster's home.


@pytest.hookimpl(tryfirst=True)  # The tests of a run are chosen by these markers.
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if HERE not in item.path.parents:
            continue
        item.add_marker(pytest.mark.e2e)
        if batches.style_of(item) in styles_of(item)[1:] and item.get_closest_marker("any_style"):
            item.add_marker(pytest.mark.long)


def styles_of(test: pytest.Item) -> Sequence[str]:
    marker = test.get_closest_marker("style")
    return marker.args if marker else STYLES


def pytest_configure(config: pytest.Config) -> None:
    config.stash[RUNNING] = []
    config.stash[EXPECTED] = {}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    chosen = [marker.args[0] for marker in metafunc.definition.iter_markers("parametrize")]
    if "style" in metafunc.fixturenames and not any(
        "style" in (names.split(",") if isinstance(names, str) else names) for names in chosen
    ):
        metafunc.parametrize("style", styles_of(metafunc.definition), indirect=True, scope="session")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, None, None]:
    try:
        yield
    finally:
        leave_no_cluster_idle(item, nextitem)
        surprises = take_surprises(item)
    if surprises:
        pytest.fail("\n".join([log_check.HEADING, *surprises]), pytrace=False)


def leave_no_cluster_idle(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Remove the clusters that the next file does not use, because a few idle ones take a quarter of two cores."""
    if nextitem is None or nextitem.path == item.path or not hasattr(item.config, "workerinput"):
        return
    style = batches.shared_style_of(nextitem)
    for cluster in item.config.stash[RUNNING]:
        if cluster.home.exists() and cluster.name != shared_name(style):
            cluster.remove()


def shared_name(style: str | None) -> str:
    return f"e2e-{style}"


def take_surprises(item: pytest.Item) -> list[str]:
    """What a test has provoked may be logged after its end, so its patterns hold for the later tests too."""
    expected = item.config.stash[EXPECTED]
    found = []
    for cluster in item.config.stash[RUNNING]:
        patterns = expected.setdefault(cluster.home, set())
        patterns.update(pattern for marker in item.iter_markers("logs") for pattern in marker.args)
        found += [f"{cluster.name}: {surprise}" for surprise in cluster.surprises(sorted(patterns))]
    return found


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and HERE in item.path.parents:
        for cluster in filter(lambda one: one.kubeconfig.exists() and one.home.exists(), item.config.stash[RUNNING]):
            try:
                report.sections.append((f"cluster {cluster.name}", cluster.diagnostics()))
                cluster.copy_logs(item.config.rootpath / "failed-tests" / re.sub(r"\W+", "-", item.name)[:200])
            except OSError as error:  # its user, and the kubectl in its home, may be gone already
                report.sections.append((f"cluster {cluster.name}", str(error)))
    return report


@pytest.fixture(scope="session")
def new_cluster(request: pytest.FixtureRequest) -> Iterator[Callable[..., Cluster]]:
    """Makes clusters (without starting them) and removes each at the end of the session, whatever became of it."""
    made: list[Cluster] = []
    # A short path: a unix socket's name has 107 bytes.
    directory = Path(tempfile.mkdtemp(prefix="kubette-e2e-"))

    def make(name: str, place: Path | None = None, **options: Any) -> Cluster:
        if place is None:
            # A worker may come back to a file for another of its batches, and then uses the same name again.
            earlier = sum(cluster.name == name for cluster in made)
            place = directory / (f"{name}-{earlier}" if earlier else name)
            place.mkdir()
        cluster = Cluster(name, place, **options)
        made.append(cluster)
        request.config.stash[RUNNING].append(cluster)
        return cluster

    try:
        yield make
    finally:
        for cluster in made:
            cluster.remove()
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture
def scratch_cluster() -> Iterator[Callable[[str], Cluster]]:
    """Makes clusters for one test that breaks them in too many ways to list. Only faults count in their logs."""
    made: list[Cluster] = []
    directory = Path(tempfile.mkdtemp(prefix="kubette-e2e-"))

    def make(name: str) -> Cluster:
        made.append(Cluster(name, directory))
        return made[-1]

    try:
        with log_check.no_faults_in(directory / "home"):
            yield make
    finally:
        for cluster in made:
            cluster.run("down", "--purge")
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="session")
def style(request: pytest.FixtureRequest) -> str:
    """kubeadm or systemd."""
    return str(request.param)


@pytest.fixture(scope="session")
def shared_cluster(style: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    """Running or not."""
    made = new_cluster(shared_name(style), stays_healthy=True)
    yield made
    made.remove()


@pytest.fixture(scope="module")
def cluster(style: str, shared_cluster: Cluster) -> Cluster:
    """controlplane, node01, node02, set up in the style of the test; the same from one file to the next."""
    if not (shared_cluster.home / shared_cluster.name).exists():
        shared_cluster.up(f"--style={style}")
        # `up` ends with Ready nodes; pods that ask for names need the cluster's DNS too.
        shared_cluster.kubectl(
            "rollout", "status", "deployment/coredns", "--namespace=kube-system", "--timeout=60s", timeout_s=70
        )
    return shared_cluster


@pytest.fixture(autouse=True)
def nothing_is_left(request: pytest.FixtureRequest) -> Iterator[None]:
    fixtures = request.node.funcargs  # pytest fills this in later, and drops its own reference after a Ctrl-C.
    yield
    used = {one.name: one for one in fixtures.values() if isinstance(one, Cluster)}
    for one in used.values():
        if one.stays_healthy and one.is_running() and (left := leftover_check.lasting(one)):
            pytest.fail("\n".join(["Something is left of deleted objects:", *left]), pytrace=False)


@pytest.fixture
def kubectl(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Kubectl]:
    """kubectl in a namespace of the test's own."""
    namespace = re.sub(r"[^a-z0-9]+", "-", request.node.name.lower())[:60].strip("-")
    path = f"/api/v1/namespaces/{namespace}"

    def call(method: str, path: str, body: Any = None) -> Any:
        """A kubectl process would cost ten times as much. No connection is kept, because tests restart the server."""
        with Api(cluster.kubeconfig, TIMEOUT_S) as api:
            return api(method, path, body)

    call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    # Pods need the service account that a controller makes in each namespace; after a test that stopped the API server
    # another manager leads first.
    eventually(lambda: call("GET", f"{path}/serviceaccounts/default"), timeout_s=120)
    yield cluster.kubectl.in_namespace(namespace)
    call("DELETE", path)
    # Most pods ignore SIGTERM. They would run on for half a minute, and a later drain would wait for them.
    call("DELETE", f"{path}/pods", {"gracePeriodSeconds": 1})


@pytest.fixture
def judge() -> Callable[[str], str]:
    """A program of the machine that nobody here wrote; the test is skipped without it, and fails where CI=true."""

    def find(name: str) -> str:
        path = judges.find(name)
        if path is None:
            (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(judges.missing(name))
        return path

    return find
