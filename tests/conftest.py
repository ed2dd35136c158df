"""What every test lives under: markers that ask for something this machine may not have.

`@pytest.mark.needs("etcd", "etcdctl")` names outside judges. Without one the test is skipped with the reason, and with
CI=true it fails: a judge that is silently absent judges nothing. `@pytest.mark.root` skips for an ordinary user.
`@pytest.mark.long` runs with `--long` only. `harness/session/selection.py` chooses the tests of a run.
"""

import ast
import contextlib
import gc
import os
import signal
import sys
from collections.abc import Generator, Sequence
from typing import Any

import execnet
import pytest

from harness.clusters import prepared_states
from harness.session import isolation, judges, library_search, selection
from harness.session.course_table import Table
from harness.session.overheads import Overheads
from kubette.component_base import run


def set_up_hypothesis() -> None:
    # It is imported only now that pytest no longer rewrites it.
    import hypothesis
    from hypothesis.internal import charmap
    from hypothesis.internal.conjecture import providers
    from hypothesis.internal.intervalsets import IntervalSet

    # The same examples in every run (scripts/simulate and --hypothesis-seed explore), and no judgement of speed: the
    # machine may be busy.
    hypothesis.settings.register_profile(
        "kubette", deadline=None, derandomize=True, suppress_health_check=[hypothesis.HealthCheck.too_slow]
    )
    hypothesis.settings.load_profile("kubette")
    # Hypothesis would also draw the constants of all imported modules, so its examples would depend on the other tests
    # of a run. Parsing those modules takes each worker many seconds in a fresh clone. There is no setting for this.
    providers.is_local_module_file = lambda _: False
    # In a fresh clone, it would also try a million characters to learn that UTF-8 has all but the surrogates.
    try_all = charmap.intervals_from_codec
    of_utf_8 = (IntervalSet([(0, 0xD7FF), (0xE000, sys.maxunicode)]), IntervalSet([]))
    charmap.intervals_from_codec = lambda codec: of_utf_8 if codec == "utf-8" else try_all(codec)


def parse_undisturbed(*args: Any, parse: Any = ast.parse, **kwargs: Any) -> Any:
    """Parse without collecting garbage. A finalizer's traceback would be parsed too, which CPython cannot nest.

    The result would be a SystemError in whichever test is parsing (gh-106905).
    """
    if not gc.isenabled():
        return parse(*args, **kwargs)
    gc.disable()
    try:
        return parse(*args, **kwargs)
    finally:
        gc.enable()


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    # pytest would rewrite all assertions of these packages, because they have plugins. That is slow. This is the only
    # hook that runs before the other conftest files import them.
    getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).difference_update({"hypothesis", "kubette"})
    selection.add_options(parser)
    parser.addoption("--rewrite", action="store_true", help="put what stories with golden text answer into their files")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Table())
    config.pluginmanager.register(Overheads())
    config.pluginmanager.register(library_search.Guard())
    config.pluginmanager.register(selection.Selection(config))
    set_up_hypothesis()
    if sys.version_info < (3, 11, 5):
        ast.parse = parse_undisturbed
    # However a test starts a cluster, it has no egress unless it asks for one (inside `isolation.sealed`).
    os.environ["KUBETTE_OFFLINE"] = "true"
    # Once a test has used gRPC, its fork handlers would start threads in the children of all later tests. Such a thread
    # aborts the child when that closes its inherited descriptors.
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "false"
    if hasattr(config, "workerinput"):
        isolation.own_network()
    else:
        # A shell that starts the tests in the background has them ignore Ctrl-C, and with them everything that they
        # start.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        cleanups = contextlib.ExitStack()
        cleanups.enter_context(prepared_states.shared_folder())
        config.add_cleanup(cleanups.close)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(specs: Sequence[execnet.XSpec]) -> None:
    isolation.prepare_workers(specs)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from the modules and tests, which stay until the end anyway."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()  # Otherwise each full collection would walk them all, and stop a test for seconds.
        gc.enable()
        run.collect_seldom()  # Many tests run a whole API server or etcd in this process.


@pytest.fixture(scope="session")
def is_long(request: pytest.FixtureRequest) -> bool:
    """Whether timings are upstream's defaults, not shortened ones."""
    return bool(request.config.getoption("--long"))


def pytest_runtest_setup(item: pytest.Item) -> None:
    reason = judges.missing(*(name for marker in item.iter_markers("needs") for name in marker.args))
    if reason and os.environ.get("CI") == "true":
        pytest.fail(reason, pytrace=False)
    if reason:
        pytest.skip(reason)
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    if item.get_closest_marker("long") and not item.config.getoption("--long"):
        pytest.skip("takes minutes: runs with --long")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, None, None]:
    """Undo what a program's `main` does to signals. With SIGPIPE's default action, a later test would die of it."""
    handlers = {which: signal.getsignal(which) for which in (signal.SIGINT, signal.SIGPIPE, signal.SIGTERM)}
    try:
        return (yield)
    finally:
        for which, handler in handlers.items():
            signal.signal(which, handler)
