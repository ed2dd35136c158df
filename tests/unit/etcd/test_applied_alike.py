"""What an entry does where upstream's members have their own way: in a cluster of both, all must come to the same."""

from typing import Any

import pytest

from kubette.etcd.services import kv
from kubette.etcd.state.apply import Applier, State, empty_state
from kubette.etcd.state.auth import NEVER_OLD
from kubette.etcd.state.ranges import encode_range
from kubette.etcd.wire import int_field
from kubette.etcd_api import auth_pb2, errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.membership_pb2 import ClusterVersionSetRequest
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest, RequestHeader

NOSPACE = pb.NOSPACE


class Member:
    """One that applies what it is given."""

    def __init__(self) -> None:
        self.state: State = empty_state(min_ttl=1)
        self.applier = Applier(self.state, lambda revision: int_field(3, revision))

    def apply(self, user: str = "", auth_revision: int = 0, **request: Any) -> bytes:
        """Raises the error that is the answer."""
        header = RequestHeader(username=user, auth_revision=auth_revision)
        answer = self.applier.apply(InternalRaftRequest(header=header, **request), 0.0)
        if isinstance(answer, RpcError):
            raise answer
        return answer

    def txn(self, *operations: pb.RequestOp, compare: tuple[pb.Compare, ...] = ()) -> pb.TxnResponse:
        return pb.TxnResponse.FromString(self.apply(txn=pb.TxnRequest(compare=compare, success=operations)))


def put(key: bytes, value: bytes = b"") -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))


def get(key: bytes, revision: int) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key, revision=revision))


@pytest.fixture
def member() -> Member:
    return Member()


def test_a_transaction_that_reads_a_revision_does_not_see_its_own_changes(member: Member) -> None:
    member.apply(put=pb.PutRequest(key=b"k", value=b"old"))
    delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"k"))
    for change, now in ((put(b"k", b"new"), [b"new"]), (delete, [])):
        revision = member.state.store.current
        answer = member.txn(get(b"k", revision), change, get(b"k", revision), get(b"k", 0))
        before, _, after, latest = ([pair.value for pair in each.response_range.kvs] for each in answer.responses)
        assert (after, latest) == (before, now)


def test_a_transaction_reads_at_no_revision_before_the_first(member: Member) -> None:
    with pytest.raises(RpcError, match="has been compacted"):
        member.txn(put(b"k"), get(b"k", -5))
    assert member.txn(put(b"k"), get(b"k", -1)).responses[1].response_range.count == 1
    member.apply(compaction=pb.CompactionRequest(revision=2))
    with pytest.raises(RpcError, match="has been compacted"):
        member.txn(get(b"k", -1))


def test_of_two_mistakes_a_transaction_tells_another_one_than_a_put(member: Member) -> None:
    wrong = pb.PutRequest(key=b"none", ignore_value=True, lease=99)
    with pytest.raises(RpcError, match="requested lease not found"):
        member.apply(put=wrong)
    with pytest.raises(RpcError, match="key not found"):
        member.txn(pb.RequestOp(request_put=wrong))


def test_a_comparison_of_an_unknown_kind_holds(member: Member) -> None:
    comparisons = (pb.Compare(key=b"k", result=7), pb.Compare(key=b"k", target=9, lease=3))  # type: ignore[arg-type]
    assert member.txn(put(b"k"), compare=comparisons).succeeded


def test_an_alarm_is_one_members_and_of_a_known_kind(member: Member) -> None:
    for kind in (pb.NONE, NOSPACE, 9):
        member.apply(alarm=pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=5, alarm=kind))  # type: ignore[arg-type]
    assert list(member.state.alarms) == [(NOSPACE, 5)]
    for about in ({"alarm": NOSPACE}, {"memberID": 5}, {}):
        member.apply(alarm=pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, **about))
    assert list(member.state.alarms) == [(NOSPACE, 5)]
    member.apply(alarm=pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=5, alarm=NOSPACE))
    assert not member.state.alarms


def test_there_is_no_permission_for_a_key_without_name(member: Member) -> None:
    member.apply(auth_role_add=pb.AuthRoleAddRequest(name="r"))
    for range_end in (b"", b"\0", b"z"):
        permission = auth_pb2.Permission(range_end=range_end)
        with pytest.raises(RpcError) as refused:
            member.apply(auth_role_grant_permission=pb.AuthRoleGrantPermissionRequest(name="r", perm=permission))
        assert refused.value.message == errors.INVALID_AUTH_MGMT[1]


def older_revision(member: Member) -> int:
    """An auth revision from before root has changed something; there is a lease 7 with a key."""
    for name in ("root", "ann"):
        member.apply(auth_user_add=pb.AuthUserAddRequest(name=name, hashedPassword="eA=="))
    member.apply(auth_user_grant_role=pb.AuthUserGrantRoleRequest(user="root", role="root"))
    member.apply(lease_grant=pb.LeaseGrantRequest(ID=7, TTL=10))
    member.apply(put=pb.PutRequest(key=b"k", lease=7))
    member.apply(auth_enable=pb.AuthEnableRequest())
    before = member.state.auth.revision
    member.apply("root", before, auth_role_add=pb.AuthRoleAddRequest(name="r"))
    return before


def test_an_admin_ends_a_lease_also_as_of_an_older_auth_revision(member: Member) -> None:
    before = older_revision(member)
    with pytest.raises(RpcError, match="revision of auth store is old"):
        member.apply("ann", before, lease_revoke=pb.LeaseRevokeRequest(ID=7))
    member.apply("root", before, lease_revoke=pb.LeaseRevokeRequest(ID=7))
    assert not member.state.lessor.leases


def test_in_a_cluster_of_etcd_3_4_nobody_does_but_the_leader(member: Member) -> None:
    before = older_revision(member)
    member.apply(cluster_version_set=ClusterVersionSetRequest(ver="3.4.0"))
    with pytest.raises(RpcError, match="revision of auth store is old"):
        member.apply("root", before, lease_revoke=pb.LeaseRevokeRequest(ID=7))
    member.apply("root", NEVER_OLD, lease_revoke=pb.LeaseRevokeRequest(ID=7))
    assert not member.state.lessor.leases


def test_in_a_cluster_of_etcd_3_4_nobody_looks_into_inner_transactions_and_ranges_of_nothing(member: Member) -> None:
    """Whoever refuses there what most others apply has other data from then on."""
    older_revision(member)
    inner = pb.RequestOp(request_txn=pb.TxnRequest(success=[put(b"k")]))
    grant = pb.AuthRoleGrantPermissionRequest(
        name="r", perm=auth_pb2.Permission(key=b"z", range_end=b"a", permType=auth_pb2.Permission.READWRITE)
    )

    def ask() -> None:
        member.apply("ann", member.state.auth.revision, txn=pb.TxnRequest(success=[inner]))

    with pytest.raises(RpcError, match="permission denied"):
        ask()
    with pytest.raises(RpcError, match="invalid auth management"):
        member.apply("root", NEVER_OLD, auth_role_grant_permission=grant)
    member.apply(cluster_version_set=ClusterVersionSetRequest(ver="3.4.0"))
    ask()
    revision = member.state.auth.revision
    for key in (b"z", b""):
        grant.perm.key = key
        member.apply("root", NEVER_OLD, auth_role_grant_permission=grant)
    assert member.state.auth.revision == revision + 2
    member.apply("root", NEVER_OLD, auth_user_grant_role=pb.AuthUserGrantRoleRequest(user="ann", role="r"))
    for key in (b"z", b"A"):
        with pytest.raises(RpcError, match="permission denied"):
            member.apply("ann", member.state.auth.revision, put=pb.PutRequest(key=key))


def test_a_limit_holds_before_a_target_without_an_order_is_looked_at(member: Member) -> None:
    for key, value in ((b"a", b"3"), (b"b", b"2"), (b"c", b"1"), (b"d", b"0")):
        member.apply(put=pb.PutRequest(key=key, value=value))

    def found(**more: Any) -> tuple[bytes, bool]:
        request = pb.RangeRequest(key=b"a", range_end=b"z", sort_target=pb.RangeRequest.VALUE, **more)
        answer = pb.RangeResponse.FromString(encode_range(member.state.store.range, request))
        assert answer.count == 4
        return b"".join(pair.key for pair in answer.kvs), answer.more

    assert found(limit=1) == (b"b", True)  # the first of two
    assert found(limit=1, sort_order=pb.RangeRequest.ASCEND) == (b"d", True)
    assert found(limit=4) == (b"dcba", False)
    for order in (pb.RangeRequest.NONE, pb.RangeRequest.DESCEND):
        assert len(found(limit=-1, sort_order=order)[0]) == 4


def test_what_a_transaction_may_put_and_delete_together() -> None:
    """Upstream lets a nested transaction delete what one before it has put, and nothing else."""

    def nested(*operations: pb.RequestOp, otherwise: tuple[pb.RequestOp, ...] = ()) -> pb.RequestOp:
        return pb.RequestOp(request_txn=pb.TxnRequest(success=operations, failure=otherwise))

    delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"a", range_end=b"b"))
    for allowed in (
        [nested(put(b"a")), nested(delete)],
        [nested(put(b"a"), otherwise=(delete,))],
        [nested(put(b"a"), otherwise=(put(b"a"),))],
        [delete, put(b"b")],
    ):
        kv._check_overlaps(allowed)
    for refused in (
        [nested(delete), nested(put(b"a"))],
        [nested(put(b"a")), nested(put(b"a"))],
        [nested(put(b"a")), delete],
        [put(b"a"), nested(delete)],
        [put(b"a"), nested(put(b"a"))],
        [put(b"a"), put(b"a")],
        [put(b"a"), delete],
    ):
        with pytest.raises(RpcError, match="duplicate key"):
            kv._check_overlaps(refused)
