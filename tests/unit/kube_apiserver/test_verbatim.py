"""The data of a ControllerRevision is compared as bytes, as kube-apiserver 1.34.3 does it."""

from pathlib import Path

import pytest

from harness.kube_api import api_in_process
from kubette.kube_apiserver.verbs.verbatim import with_blanks

REVISIONS = "/apis/apps/v1/namespaces/default/controllerrevisions"
PATCH = {"content_type": "application/merge-patch+json"}


def revision(name: str, number: int, data: str) -> bytes:
    return f'{{"metadata": {{"name": "{name}"}}, "revision": {number}, "data": {data}}}'.encode()


@pytest.mark.parametrize(
    ("document", "found"),
    [
        (b'{"x": {"data": {"no": 1}}, "data" : {"a":\n1}}', '{"a": 1}'),
        (rb'{"data": {"a b":"c \" d"}}', ""),
        (b'{"data": { }, "data": {}}', ""),
        (b'{"data": {"a": NaN}}', ""),
        (b"{data: {a: 1}}", ""),
    ],
)
def test_only_blanks_between_the_tokens_of_that_member_count(document: bytes, found: str) -> None:
    assert with_blanks(document, "data") == found


@pytest.mark.slow
async def test_a_revision_sent_with_blanks_takes_only_the_same_bytes_and_can_be_deleted(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path) as api:
        assert (await api("POST", REVISIONS, revision("loose", 1, '{"a": "b"}'))).body["data"] == {"a": "b"}
        for number in (2, 3):
            assert (await api("PUT", f"{REVISIONS}/loose", revision("loose", number, '{"a": "b"}'))).status == 200
        for refused in (
            await api("PATCH", f"{REVISIONS}/loose", {"revision": 4}, **PATCH),
            await api("PUT", f"{REVISIONS}/loose", revision("loose", 4, '{"a":"b"}')),
        ):
            assert (
                refused.body["message"]
                == 'ControllerRevision.apps "loose" is invalid: data: Invalid value: {"a":"b"}: field is immutable'
            )
        same = {
            "apiVersion": "apps/v1",
            "kind": "ControllerRevision",
            "metadata": {"name": "loose"},
            "data": {"a": "b"},
        }
        assert (
            await api("PATCH", f"{REVISIONS}/loose?fieldManager=a", same, content_type="application/apply-patch+yaml")
        ).status == 200
        assert (await api("DELETE", f"{REVISIONS}/loose")).status == 200

        await api("POST", REVISIONS, revision("tight", 1, '{"z":"x && y","a":1}'))
        assert (await api("PATCH", f"{REVISIONS}/tight", {"revision": 2}, **PATCH)).status == 200
