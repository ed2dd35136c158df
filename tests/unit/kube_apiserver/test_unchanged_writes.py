"""A request that leaves an object as it is does not write it, however much later it comes.

`cases/objects/managers.txt` has the cases of the field manager that need only one endpoint and no clock.
"""

import itertools
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from harness.kube_api import api_in_process, specimens
from harness.kube_api.api_in_process import Api
from harness.kube_api.custom_resources import APPLY, MERGE, read
from harness.kube_api.memory_etcd import MemoryEtcd
from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object

CORE = "/api/v1/namespaces/default"
TEMPLATE = f"{CORE}/podtemplates/a"


@pytest.fixture
async def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Api]:
    """A server for which no two writes happen in the same second."""
    seconds = itertools.count(1_800_000_000)
    async with api_in_process.serving(tmp_path) as server:
        monkeypatch.setattr(type(server.app.core), "now", lambda _: timestamps.format_time(next(seconds)))
        yield server


async def write(api: Api, path: str, obj: Object, content_type: str = APPLY, manager: str = "a") -> Object:
    method = "PUT" if content_type == "application/json" else "PATCH"
    sent = {"apiVersion": "v1", "metadata": {"name": "a"}} | obj
    answer = await api(method, path, sent, content_type=content_type, query={"fieldManager": manager})
    assert answer.status < 300, answer.body
    return answer.body


def template(container: str = "{}") -> Object:
    return {
        "kind": "PodTemplate",
        "template": {"spec": {"containers": [{"name": "c", "image": "i"} | read(container)]}},
    }


async def test_an_apply_that_the_server_normalizes_is_written_once(api: Api) -> None:
    for path, obj in (
        (f"{CORE}/secrets/a", read("{kind: Secret, stringData: {a: b}}")),
        (f"{CORE}/services/a", read("{kind: Service, spec: {clusterIP: '', ports: [{port: 80}]}}")),
        (TEMPLATE, template("{resources: {limits: {cpu: 1}}}")),
        (TEMPLATE, template("{env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}")),
        (TEMPLATE, template("{args: [], tty: false, lifecycle: null}")),
    ):
        first = await write(api, path, obj)
        assert await write(api, path, obj) == first


async def test_leaving_out_an_empty_struct_is_no_change(api: Api) -> None:
    spelt_out = template()
    spelt_out["template"]["metadata"] = {}
    first = (await api("POST", f"{CORE}/podtemplates", spelt_out | {"metadata": {"name": "a"}})).body
    assert await write(api, TEMPLATE, template(), "application/json") == first


@pytest.mark.parametrize("content_type", [APPLY, MERGE])
async def test_a_change_back_is_written_although_the_cache_lags(tmp_path: Path, content_type: str) -> None:
    path = f"{CORE}/configmaps/a"
    key = b"/registry/configmaps/default/a"
    etcd = MemoryEtcd()
    async with api_in_process.serving(tmp_path, etcd=etcd) as api:
        await write(api, path, {"kind": "ConfigMap"})
        await write(api, path, read("{kind: ConfigMap, data: {a: first}}"), content_type)
        await api("GET", f"{CORE}/configmaps")  # A list fills the cache.
        etcd._watchers.clear()
        # This stands for a write through another API server.
        [stored] = (await etcd.range(key)).kvs
        assert (await etcd.put_if(key, stored.value.replace(b'"first"', b'"second"'), stored.mod_revision)).succeeded
        await write(api, path, read("{kind: ConfigMap, data: {a: first}}"), content_type)
    assert b'"first"' in (await etcd.range(key)).kvs[0].value


async def test_a_volume_keeps_the_time_of_its_phase_until_the_phase_changes(api: Api) -> None:
    path = "/api/v1/persistentvolumes/a"
    spec = read("{accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /a}}")
    volume = {"kind": "PersistentVolume", "spec": spec}
    first = await write(api, path, volume)
    assert await write(api, f"{path}/status", first | {"status": {"phase": "Pending"}}, "application/json") == first
    later = await write(api, f"{path}/status", {"status": {"phase": "Available"}}, MERGE)
    assert later["status"]["lastPhaseTransitionTime"] > first["status"]["lastPhaseTransitionTime"]


async def test_a_manager_has_the_time_at_which_it_last_changed_a_value(api: Api) -> None:
    path = f"{CORE}/configmaps/a"
    await write(api, path, read("{kind: ConfigMap, data: {a: a}}"))
    await write(api, path, read("{kind: ConfigMap, data: {a: a}}"), manager="sharer")
    times = []
    for value in "bc":
        patched = await write(api, path, {"data": {"b": value}}, MERGE, "patcher")
        times.append({entry["manager"]: entry.get("time") for entry in patched["metadata"]["managedFields"]})
    assert times[1]["patcher"] > times[0]["patcher"]
    assert times[1]["sharer"] is None


async def test_an_event_keeps_what_its_manager_applied_in_the_other_group(api: Api) -> None:
    smallest = specimens.load(34)
    newer = smallest["events.k8s.io/v1 Event"]
    await write(api, f"{newer.collection}/a", newer.obj | {"metadata": {"name": "a"}})
    assert (await write(api, f"{CORE}/events/a", smallest["v1 Event"].obj))["action"] == "Run"
