"""Which requests a fault on a client applies to, and how such a fault is written."""

import base64
import json

import pytest

from kubette.component_base.cli.flags import FlagError
from kubette.tools.chaos import names, request
from kubette.tools.chaos.clients import calls
from kubette.tools.chaos.clients.calls import Call

PODS = "/api/v1/namespaces/default/pods"


@pytest.mark.parametrize(
    ("suffix", "may_be_stale"),
    [
        ("", False),
        ("?resourceVersion=0&limit=500", True),
        ("/web?resourceVersion=0", True),
        ("?resourceVersion=7", True),
        ("?resourceVersion=11", False),
        ("?resourceVersion=7&limit=5", False),
        ("?resourceVersion=7&resourceVersionMatch=Exact", False),
        ("?watch=true&resourceVersion=0", True),
        ("?watch=true&resourceVersion=7", False),
        ("?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan", False),
    ],
)
def test_a_read_is_stale_only_if_the_api_allows_it(suffix, may_be_stale):
    assert calls.may_be_stale(Call("GET", PODS + suffix), 10) == may_be_stale


@pytest.mark.parametrize(("code", "version", "counts"), [(200, "11", True), (200, "9", False), (409, "", False)])
def test_a_write_counts_only_if_it_has_changed_something(code, version, counts):
    assert (
        Call("PATCH", f"{PODS}/web", since=10).has_written(code, {"metadata": {"resourceVersion": version}}) == counts
    )


def test_heartbeats_match_only_by_name_and_dry_runs_never():
    renewal = Call("PUT", "/apis/coordination.k8s.io/v1/namespaces/default/leases/lock")
    assert not calls.is_match(renewal, names.WRITES, "")
    assert calls.is_match(renewal, names.WRITES, "leases.coordination.k8s.io", "lo*")
    assert not calls.is_match(Call("POST", f"{PODS}?dryRun=All"), names.WRITES, "pods")


@pytest.mark.parametrize(
    "body", [b"[]", b"k8s\0\xff", b'{"metadata": 1}', b'{"metadata": {"annotations": 1}}', b'{"preconditions": 1}']
)
def test_a_malformed_body_is_left_for_the_server_to_refuse(body):
    call = Call("DELETE", f"{PODS}/web", body=body)
    assert (calls.is_match(call, names.WRITES, ""), call.precondition) == (True, 0)


def test_a_token_names_its_service_account_and_its_pod():
    claims = {"sub": "system:serviceaccount:shop:operator", "kubernetes.io": {"pod": {"name": "web"}}}
    token = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    assert calls.senders(f"Bearer a.{token}.c", "kube-scheduler/v1") == ("serviceaccount/shop/operator", "pod/shop/web")
    assert calls.senders("Bearer abcdef.0123456789abcdef", "curl") == ()


def test_a_client_has_one_name_however_it_is_written():
    lines = ["hide sa/operator -n shop", "kill serviceaccount/shop/operator --verb create"]
    assert {request.parse(line.split()).client for line in lines} == {"serviceaccount/shop/operator"}


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("kill etcd --after-write 1", "is not a client"),
        ("kill program/../a", "is not a client"),
        ("kill pod/a --after-write 0", "from 1"),
        ("kill pod/a --after-write 1 --before-write 2", "exclude each other"),
        ("kill pod/a --after-write 1 --all", "--all has no meaning"),
        ("pause pod/a --verb get", "waits for a write"),
        ("fail pod/a 404", "unknown failure"),
        ("fail pod/a 409 --verb create", "can meet a conflict"),
        ("fail pod/a 500 --delay 1s", "--delay has no meaning"),
        ("hide pod/a --resource Secret", "must be a plural"),
        ("stale pod/a yesterday", "invalid revision"),
    ],
)
def test_a_fault_that_makes_no_sense_is_refused(line, cause):
    with pytest.raises(FlagError, match=cause):
        request.parse(line.split())
