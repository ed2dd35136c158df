"""`/debug/entries`: a member tells when its entries got how far, once it was asked."""

import base64
import http.client
import json
from pathlib import Path
from typing import Any

from harness.etcd import etcd_processes as etcd
from harness.processes.ports import free_ports


def test_entries_are_noted_from_the_first_question_on_and_not_where_there_are_users(tmp_path: Path) -> None:
    with etcd.serving(etcd.OURS, tmp_path / "data", free_ports(2)) as member:

        def ask(path: str, body: Any = None) -> tuple[int, bytes]:
            connection = http.client.HTTPConnection(member.url.removeprefix("http://"), timeout=30)
            try:
                connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
                answer = connection.getresponse()
                return answer.status, answer.read()
            finally:
                connection.close()

        def put(key: bytes) -> int:
            return int(json.loads(ask("/v3/kv/put", {"key": base64.b64encode(key).decode()})[1])["header"]["revision"])

        put(b"before")
        assert json.loads(ask("/debug/entries")[1]) == {"entries": []}
        revision = put(b"after")
        (entry,) = [each for each in json.loads(ask("/debug/entries")[1])["entries"] if "key" in each]
        assert (entry["key"], entry["revision"], entry["leader"]) == ("after", revision, True)
        assert entry["appended"] <= entry["synced"] <= entry["committed"] <= entry["applied"]
        assert b"after" not in ask(f"/debug/entries?after={entry['index']}")[1]
        assert ask("/debug/entries?after=soon")[0] == 400

        ask("/v3/auth/user/add", {"name": "root", "options": {"no_password": True}})
        ask("/v3/auth/user/grant", {"user": "root", "role": "root"})
        assert ask("/v3/auth/enable", {})[0] == 200
        assert ask("/debug/entries")[0] == 403
