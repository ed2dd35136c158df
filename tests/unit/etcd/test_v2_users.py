"""Who is who in the v2 API: a name leads to a user's own document and to no other."""

import json
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd.services.v2_users import V2Users
from kubette.etcd.state.apply import Applier, empty_state
from kubette.etcd.state.v2_auth import V2AuthError


@pytest.mark.parametrize("name", ["../../1/mine", "x/../../../1/mine", "sub/root", "..", ".", "", "other"])
async def test_a_document_that_others_may_write_makes_nobody_root(name: str) -> None:
    state = empty_state(1)
    root = json.dumps({"user": "root", "password": "x", "roles": ["root"]})
    for path in ("/1/mine", "/2/users/root", "/2/users/other", "/2/users/sub/root"):
        state.v2.set(path, root)
    server: Any = SimpleNamespace(applier=Applier(state, lambda revision: b"", lambda: 1.0))
    users = V2Users(server, cert_auth=False)
    assert (await users.user("root")).roles == ["root"]
    with pytest.raises(V2AuthError) as caught:
        await users.user(name)
    assert caught.value.status == 404
