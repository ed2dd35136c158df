"""Users, roles and permissions as they come, and who may then do what: the same on ours and on the real one, whatever
was asked before.
"""

import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, REAL
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.auth_pb2 import Permission

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd")]

USERS, ROLES, KEYS = ("root", "ann", "bob", "none"), ("root", "r", "s", "none"), (b"a", b"b", b"c", b"d")
Request = tuple[str, Message, type[Message]]


class Side:
    """One server. Everybody's password is `p`."""

    def __init__(self, url: str) -> None:
        self._channel = grpc.insecure_channel(url.removeprefix("http://"))

    def ask(self, request: Request, who: str = "") -> Any:
        """The answer, or how it is refused."""
        method, message, kind = request
        try:
            token = (
                self._call(
                    "Auth/Authenticate", pb.AuthenticateRequest(name=who, password="p"), pb.AuthenticateResponse
                ).token
                if who
                else ""
            )
            document = MessageToDict(self._call(method, message, kind, (("token", token),) if token else ()))
        except grpc.RpcError as error:
            return error.code().name, error.details()  # type: ignore[attr-defined]
        document.pop("header")
        # Go's sort does not keep the order of more than a dozen.
        return {**document, "perm": sorted(document["perm"], key=str)} if "perm" in document else document

    def _call(self, method: str, message: Message, kind: Any, metadata: tuple[tuple[str, str], ...] = ()) -> Any:
        stub = self._channel.unary_unary(
            f"/etcdserverpb.{method}", lambda each: each.SerializeToString(), kind.FromString
        )
        return stub(message, metadata=metadata, timeout=20)


def _range(rng: random.Random) -> dict[str, bytes]:
    key = rng.choice(KEYS)
    return {"key": key, "range_end": rng.choice([b"", b"", b"\0", *(each for each in KEYS if each > key)])}


def _administration(rng: random.Random) -> Request:
    user, role = rng.choice(USERS), rng.choice(ROLES)
    permission = Permission(permType=rng.randrange(3), **_range(rng))  # type: ignore[arg-type]
    requests: tuple[Callable[[], Request], ...] = (
        lambda: (
            "Auth/UserAdd",
            pb.AuthUserAddRequest(name=rng.choice(["ann", "bob", ""]), password="p"),
            pb.AuthUserAddResponse,
        ),
        lambda: ("Auth/UserGet", pb.AuthUserGetRequest(name=user), pb.AuthUserGetResponse),
        lambda: ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=user, role=role), pb.AuthUserGrantRoleResponse),
        lambda: (
            "Auth/UserRevokeRole",
            pb.AuthUserRevokeRoleRequest(name=user, role=role),
            pb.AuthUserRevokeRoleResponse,
        ),
        lambda: ("Auth/RoleAdd", pb.AuthRoleAddRequest(name=rng.choice(["r", "s", ""])), pb.AuthRoleAddResponse),
        lambda: ("Auth/RoleGet", pb.AuthRoleGetRequest(role=role), pb.AuthRoleGetResponse),
        lambda: (
            "Auth/RoleGrantPermission",
            pb.AuthRoleGrantPermissionRequest(name=role, perm=permission),
            pb.AuthRoleGrantPermissionResponse,
        ),
        lambda: (
            "Auth/RoleGrantPermission",
            pb.AuthRoleGrantPermissionRequest(name=role, perm=permission),
            pb.AuthRoleGrantPermissionResponse,
        ),
        lambda: (
            "Auth/RoleRevokePermission",
            pb.AuthRoleRevokePermissionRequest(role=role, **_range(rng)),
            pb.AuthRoleRevokePermissionResponse,
        ),
        lambda: ("Auth/RoleList", pb.AuthRoleListRequest(), pb.AuthRoleListResponse),
    )
    if rng.random() < 0.03:
        return "Auth/RoleDelete", pb.AuthRoleDeleteRequest(role=role), pb.AuthRoleDeleteResponse
    if rng.random() < 0.03:
        return "Auth/UserDelete", pb.AuthUserDeleteRequest(name=user), pb.AuthUserDeleteResponse
    return rng.choice(requests)()


def _use(rng: random.Random) -> Request:
    put = pb.PutRequest(key=rng.choice(KEYS), prev_kv=rng.random() < 0.3)
    read, delete = pb.RangeRequest(**_range(rng)), pb.DeleteRangeRequest(**_range(rng), prev_kv=rng.random() < 0.3)  # type: ignore[arg-type]
    operations = [
        pb.RequestOp(request_put=put),
        pb.RequestOp(request_range=read),
        pb.RequestOp(request_delete_range=delete),
    ]
    compare = pb.Compare(target=pb.Compare.VERSION, **_range(rng))  # type: ignore[arg-type]
    txn = pb.TxnRequest(
        compare=[compare][: rng.randrange(2)], success=[rng.choice(operations)], failure=[rng.choice(operations)]
    )
    requests = (
        ("Put", put, pb.PutResponse),
        ("Range", read, pb.RangeResponse),
        ("DeleteRange", delete, pb.DeleteRangeResponse),
        ("Txn", txn, pb.TxnResponse),
    )
    name, message, kind = rng.choice(requests)
    return f"KV/{name}", message, kind


@pytest.mark.parametrize("seed", range(2))
def test_who_may_do_what_is_decided_alike(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    with (
        etcd.serving(OURS, tmp_path / "ours", free_ports(2), "--bcrypt-cost=4") as ours,
        etcd.serving(REAL, tmp_path / "real", free_ports(2), "--bcrypt-cost=4") as real,
    ):
        sides = Side(ours.url), Side(real.url)
        first: Request = ("KV/Put", pb.PutRequest(key=b"a"), pb.PutResponse)
        for side in sides:
            eventually(lambda side=side: side.ask(first), lambda answer: answer == {})
        for request in (
            ("Auth/UserAdd", pb.AuthUserAddRequest(name="root", password="p"), pb.AuthUserAddResponse),
            ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user="root", role="root"), pb.AuthUserGrantRoleResponse),
            ("Auth/AuthEnable", pb.AuthEnableRequest(), pb.AuthEnableResponse),
        ):
            assert all(side.ask(request) == {} for side in sides)
        for number in range(600):
            administers = rng.random() < 0.5
            request = _administration(rng) if administers else _use(rng)
            who = rng.choice(("root", "root", "root", "ann") if administers else ("ann", "bob", ""))
            answers = [side.ask(request, who) for side in sides]
            assert answers[0] == answers[1], (number, who, request)
