"""The parameter shardSelector. The shards and the errors are those of kube-apiserver 1.38.0."""

import pytest

from harness.kube_api import api_in_process
from kubette.component_base import version

HALF, END = "0x8000000000000000", "0x10000000000000000"
LOW = f"'0x0000000000000000', '{HALF}'"
HIGH = f"'{HALF}', '{END}'"
UID, NAMESPACE = "object.metadata.uid", "object.metadata.namespace"
MAPS = "/api/v1/configmaps"
REFUSED = {
    " ": "empty shard selector is not allowed; omit the parameter for unfiltered lists",
    "uid": "unexpected expression kind 3; expected shardRange() call or || operator",
    "a && b": 'unsupported function "_&&_"; only shardRange() and || are allowed',
    "shardRange(a)": "shardRange() requires exactly 3 arguments, got 1",
    f"shardRange('a', {LOW})": f"shardRange() first argument: expected field path (e.g. {UID}), got expression kind 5",
    f"shardRange(object.name, {LOW})": f'unsupported field path "object.name"; supported: {UID}, {NAMESPACE}',
    f"shardRange({UID}, 0, 1)": "hexStart must be a string literal, got int64",
    f"shardRange({UID}, [], 1)": "hexStart must be a string literal (e.g. '0xff'), got expression kind 4",
    f"shardRange({UID}, '{HALF}', 'ff')": "hexEnd must have '0x' prefix, got \"ff\"",
    f"shardRange({UID}, '{HALF}', '0xFF')": 'hexEnd: invalid hex character "F" in "0xFF"',
    f"shardRange({UID}, '0x8', '{END}')": (
        'hexStart must be a 0x-prefixed 16-digit hex value, got "0x8" (did you mean "0x0000000000000008"?)'
    ),
    f"shardRange({UID}, '{END}', '{HALF}')": f"shard range start {END} must be less than end {HALF}",
    f"shardRange({UID}, {LOW}) || shardRange({NAMESPACE}, {HIGH})": (
        f'all shard ranges must use the same field, got "{UID}" and "{NAMESPACE}"'
    ),
}


@pytest.fixture
async def api(request, tmp_path, monkeypatch):
    monkeypatch.setenv(version.VARIABLE, getattr(request, "param", "v1.38.0"))
    async with api_in_process.serving(tmp_path) as server:
        await server("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        for number in range(40):
            namespace = "shop" if number % 2 else "default"
            await server("POST", f"/api/v1/namespaces/{namespace}/configmaps", {"metadata": {"name": f"m{number}"}})
        yield server


async def listed(api, selector, **query):
    """The metadata of all items, page by page."""
    page = (await api("GET", MAPS, query={"shardSelector": selector, **query})).body
    token = page["metadata"].get("continue")
    rest = await listed(api, selector, **query | {"continue": token}) if token else []
    return [item["metadata"] for item in page["items"]] + rest


async def test_two_shards_divide_a_list(api):
    low = {one["name"] for one in await listed(api, f"shardRange({UID}, {LOW})", limit="3")}
    high = {one["name"] for one in await listed(api, f"shardRange({UID}, {HIGH})")}
    assert (len(low | high), len(low & high), bool(low), bool(high)) == (40, 0, True, True)

    both = f"shardRange({UID}, {LOW}) || shardRange({UID}, {HIGH})"
    whole = (await api("GET", MAPS, query={"shardSelector": both.replace(" ", "")})).body
    assert (len(whole["items"]), whole["metadata"]["shardInfo"]) == (40, {"selector": both})


async def test_a_deletion_of_a_shard_of_namespaces_spares_the_others(api):
    for namespace in ("default", "shop"):
        selector = {"shardSelector": f"shardRange({NAMESPACE}, {HIGH})"}
        await api("DELETE", f"/api/v1/namespaces/{namespace}/configmaps", query=selector)
    assert {one["namespace"] for one in await listed(api, "")} == {"shop"}


async def test_a_malformed_selector_is_refused(api):
    for selector, why in REFUSED.items():
        refusal = await api("GET", MAPS, query={"shardSelector": selector})
        assert (refusal.status, refusal.body["message"]) == (400, f"invalid shard selector: {why}")


@pytest.mark.parametrize("api", ["v1.37.4"], indirect=True)
async def test_the_selector_is_ignored_while_its_gate_is_off(api):
    assert len(await listed(api, f"shardRange({UID}, {LOW})")) == 40
