"""Reading what members of other makes put into the log: all must come to the same, or stop."""

import pytest

from kubette.component_base.run import StartupError
from kubette.etcd.state.apply import Applier, empty_state
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd.wire import bytes_field, int_field
from kubette.etcd_api import rpc_pb2 as pb

PUT, VALUE = bytes_field(2, b"PUT"), bytes_field(4, b"a\xffb")


def nested(levels: int) -> bytes:
    """A TxnRequest that puts the key `a` in its innermost transaction."""
    body = bytes_field(2, bytes_field(2, bytes_field(1, b"a")))
    for _ in range(levels):
        body = bytes_field(2, bytes_field(4, body))
    return body


@pytest.mark.parametrize("levels", [1, 48, 49, 127])
def test_a_transaction_is_applied_however_deep_it_is(levels: int) -> None:
    state = empty_state(min_ttl=1)
    answer = Applier(state, lambda _: b"").apply(request_of(bytes_field(6, nested(levels))), 0.0)
    assert isinstance(answer, bytes)
    assert state.store.live_record(b"a") is not None


def test_what_cannot_be_read_is_not_taken_for_something_else() -> None:
    with pytest.raises(StartupError, match=r"cannot read a request of the log.*UTF-8"):
        request_of(bytes_field(1100, bytes_field(1, b"jos\xe9") + bytes_field(2, b"pw")))


@pytest.mark.parametrize("enveloped", [True, False])
def test_a_value_of_the_v2_api_may_be_any_bytes(enveloped: bool) -> None:
    request = int_field(1, 5) + PUT + bytes_field(3, b"/1/\xfe") + VALUE
    state = empty_state(min_ttl=1)
    Applier(state, lambda _: b"").apply(request_of(bytes_field(2, request) if enveloped else request), 0.0)
    assert state.v2.get("/1/\ufffd").node["value"] == "a\ufffdb"
    assert state.v2.save()


def test_an_ordinary_request_is_read_as_it_is() -> None:
    put = pb.PutRequest(key=b"\xff", value=b"\xfe")
    assert request_of(bytes_field(4, put.SerializeToString())).put == put


def test_what_only_other_releases_ask_for_is_measured_as_unknown() -> None:
    applier = Applier(empty_state(min_ttl=1), lambda _: b"")
    applier.apply(request_of(bytes_field(8, int_field(1, 7) + int_field(2, 60))), 0.0)
    assert applier.operation == ("v3", "LeaseGrant")
    applier.apply(request_of(bytes_field(11, bytes_field(1, int_field(1, 7)))), 0.0)  # a checkpoint of that lease
    assert applier.operation == ("v3", "unknown")
