"""The wiring: what ends the process is said as what it is, and who asks is asked anew with each request."""

import gc
import weakref
from pathlib import Path
from types import SimpleNamespace

import pytest

from kubette.component_base.run import StartupError
from kubette.etcd import app
from kubette.etcd.member.callers import Credentials
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.server import Server
from kubette.etcd.options import config
from kubette.etcd.peers.snapshot_transfer import Arrivals
from kubette.etcd.peers.transport import Transport
from kubette.etcd.peers.version_monitor import VersionMonitor
from kubette.etcd.serving.http1 import ClientReader, Request, Response
from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage.wal import WalError
from kubette.program_options.etcd import flag_table
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (WalError("wal: cannot sync 0.wal"), "failed to save Raft hard state and entries: wal: cannot sync 0.wal"),
        (OSError(5, "Input/output error"), "failed to save Raft snapshot: [Errno 5] Input/output error"),
    ],
)
async def test_what_the_disk_failed_at_is_said(error: Exception, said: str) -> None:
    async def run() -> None:
        raise error

    with pytest.raises(StartupError) as caught:
        await app._drive(SimpleNamespace(run=run))  # type: ignore[arg-type]
    assert str(caught.value) == said


def test_the_collector_skips_what_was_loaded_but_not_the_garbage_before_or_after_it() -> None:
    class Cycle:
        def __init__(self) -> None:
            self.itself = self

    before = weakref.ref(Cycle())
    with app._uncollected():
        loaded = Cycle()
        assert not gc.isenabled()
    assert gc.isenabled()
    after = weakref.ref(Cycle())
    gc.collect()
    assert (before(), after()) == (None, None)
    assert not any(each is loaded for each in gc.get_objects())


async def test_nobody_inherits_who_made_the_request_before(tmp_path: Path) -> None:
    """On one connection, which is one task."""
    server = Server(1, 1, empty_state(1), tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    server.attach(SimpleNamespace(node=None))  # type: ignore[arg-type]
    server.state.auth.enabled = True
    said = config.check(flag_table.flag_set().parse([]))
    versions = VersionMonitor(server, "3.6.0", None)  # type: ignore[arg-type]
    peers = Transport(server, versions, (), None, Scope(), Arrivals(tmp_path, SYSTEM_CLOCK.monotonic))
    services = app._Services(said, versions, server, peers)
    callers = []

    async def handle(request: Request) -> Response:
        callers.append(server.callers.current())
        server.callers.identify(Credentials(common_name="root"))
        return Response()

    services._rooms = [SimpleNamespace(handle=handle)]  # type: ignore[list-item]
    for _ in range(2):
        await services.handle_client(Request("GET", "/", "", {}, ClientReader()))
    assert callers == [None, None]
