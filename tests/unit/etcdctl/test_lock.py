"""`lock` waits in a queue of keys: who has lost his place does not go on as if he had the lock, and who fails leaves
it.
"""

import signal
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import concurrency
from kubette.etcdctl.connection import RpcFailure
from kubette.etcdctl.errors import CommandError

LEASE, OTHER = 0x12, b"name/other"


class Keys:
    """As much of a server as a lock needs.

    Another one has the lock until it is watched; what happens then is `meanwhile`'s.
    """

    def __init__(self, meanwhile: Any) -> None:
        self.kept = {OTHER: 1}
        self.is_reached = True
        self._meanwhile = meanwhile

    def call(self, method: str, request: Any, response: Any, **more: Any) -> Any:
        header = pb.ResponseHeader(revision=9)
        if method == "Lease/LeaseGrant":
            return pb.LeaseGrantResponse(ID=LEASE, TTL=request.TTL)
        if method == "KV/Txn":
            for each in request.success:
                if each.HasField("request_put"):
                    self.kept[each.request_put.key] = 2
                else:
                    self.kept.pop(each.request_delete_range.key, None)
            return pb.TxnResponse(header=pb.ResponseHeader(revision=2), succeeded=True)
        found = [
            key
            for key, made in self.kept.items()
            if (made <= request.max_create_revision if request.range_end else key == request.key)
        ]
        return pb.RangeResponse(header=header, kvs=[kv_pb2.KeyValue(key=key) for key in found])

    def stream(self, method: str, requests: Any, response: Any, **more: Any) -> Iterator[Any]:
        if method == "Lease/LeaseKeepAlive":
            # This ends the thread that renews the lease. It would otherwise live on, and move a later test's clock.
            yield pb.LeaseKeepAliveResponse(ID=LEASE, TTL=0)
        if method == "Watch/Watch":
            self._meanwhile(self)
            del self.kept[OTHER]
            yield pb.WatchResponse(created=True)
            yield pb.WatchResponse(events=[kv_pb2.Event(type=kv_pb2.Event.DELETE, kv=kv_pb2.KeyValue(key=OTHER))])


@pytest.fixture(autouse=True)
def _signals() -> Iterator[None]:
    handlers = {each: signal.getsignal(each) for each in (signal.SIGINT, signal.SIGTERM)}
    yield
    for each, handler in handlers.items():
        signal.signal(each, handler)


def lock(keys: Keys, *command: str) -> None:
    context = SimpleNamespace(args=["name", *command], options=SimpleNamespace(ttl=10), connect=lambda: keys)
    concurrency.LOCK.run(context)  # type: ignore[misc, arg-type]


def test_a_waiter_whose_session_has_expired_does_not_run_its_command(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Any
) -> None:
    monkeypatch.setenv("KUBETTE_ETCD_VERSION", "3.5.0")
    keys = Keys(lambda keys: keys.kept.pop(b"name/12"))
    with pytest.raises(CommandError, match="^mutex: session is expired$"):
        lock(keys, "touch", str(tmp_path / "ran"))
    assert not (tmp_path / "ran").exists()


def test_a_waiter_that_fails_leaves_the_queue() -> None:
    def fail(_: Keys) -> None:
        raise RpcFailure("PermissionDenied", "etcdserver: permission denied")

    keys = Keys(fail)
    with pytest.raises(CommandError, match="permission denied"):
        lock(keys, "true")
    assert list(keys.kept) == [OTHER]


def test_the_exit_code_of_a_command_is_passed_on_since_35(monkeypatch: pytest.MonkeyPatch) -> None:
    for version, script, code, text in (
        ("3.4.23", "exit 3", 1, "exit status 3"),
        ("3.5.0", "exit 3", 3, "exit status 3"),
        ("3.5.0", "kill -9 $$", 255, "signal: killed"),
    ):
        monkeypatch.setenv("KUBETTE_ETCD_VERSION", version)
        keys = Keys(lambda _: None)
        with pytest.raises(CommandError) as raised:
            lock(keys, "sh", "-c", script)
        assert (raised.value.code, str(raised.value), keys.kept) == (code, text, {})
