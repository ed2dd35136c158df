"""The right to write a claim's status does not include the rights to allocate it or to speak for a driver."""

import asyncio
from pathlib import Path

from harness.kube_api import api_in_process
from kubette.apimachinery.objects import Object

CLAIM = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
RBAC = "/apis/rbac.authorization.k8s.io/v1"


async def test_each_part_of_the_status_needs_its_own_permission(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path) as api:

        async def grant(name: str, resource: str, verb: str) -> None:
            rule = {"apiGroups": ["resource.k8s.io"], "resources": [f"resourceclaims/{resource}"], "verbs": [verb]}
            await api("POST", f"{RBAC}/clusterroles", {"metadata": {"name": name}, "rules": [rule]})
            role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
            binding = {"metadata": {"name": name}, "roleRef": role, "subjects": [{"kind": "User", "name": "ada"}]}
            assert (await api("POST", f"{RBAC}/clusterrolebindings", binding)).status == 201
            asked = {"group": "resource.k8s.io", "resource": "resourceclaims", "subresource": resource, "verb": verb}
            review = {"spec": {"user": "ada", "resourceAttributes": asked}}
            async with asyncio.timeout(60):
                while not (await api("POST", REVIEWS, review)).body["status"]["allowed"]:  # noqa: ASYNC110
                    await asyncio.sleep(0)

        async def write(status: Object) -> str:
            headers: Object = {"content_type": "application/merge-patch+json", "Impersonate-User": "ada"}
            answer = await api("PATCH", f"{CLAIM}/c/status", {"status": status}, **headers)
            return str(answer.body.get("message", ""))

        request = {"name": "r", "exactly": {"deviceClassName": "gpu"}}
        await api("POST", CLAIM, {"metadata": {"name": "c"}, "spec": {"devices": {"requests": [request]}}})
        device = {"driver": "gpu.test", "pool": "p", "device": "d"}
        allocated = {"allocation": {"devices": {"results": [{"request": "r", **device}]}}}
        await grant("status", "status", "patch")
        await grant("other-verb", "binding", "update")
        assert 'requires resource="resourceclaims/binding"' in await write(allocated)
        await grant("binding", "binding", "patch")
        assert await write(allocated) == ""
        await grant("local", "driver", "associated-node:patch")
        assert 'requires resource="resourceclaims/driver"' in await write({"devices": [device]})
        await grant("anywhere", "driver", "arbitrary-node:patch")
        assert await write({"devices": [device]}) == ""
