"""Creates admission policies and their bindings on any API server."""

from harness.kube_api.specimens import Server
from harness.processes.eventually import eventually_async
from kubette.apimachinery.objects import Object

GROUP = "admissionregistration.k8s.io"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DRY = {"dryRun": "All"}


async def create(api: Server, path: str, obj: Object) -> None:
    answer = await api("POST", path, obj)
    assert answer.status in (201, 409), answer.body


def config_map(name: str, **data: str) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


class Policies:
    """The policies of one kind, "Validating" or "Mutating". Each applies only to the objects that have its name."""

    def __init__(self, api: Server, kind: str = "Validating", version: str = "v1") -> None:
        self._api = api
        self.kind = kind
        self._version = version

    def policy(self, name: str, spec: Object) -> tuple[str, Object]:
        rule = {
            "apiGroups": ["*"],
            "apiVersions": ["*"],
            "operations": ["*"],
            "resources": ["*/*"],
            "resourceNames": [name],
        }
        usual = {"matchConstraints": {"resourceRules": [rule]}} | (
            {"reinvocationPolicy": "Never"} if self.kind == "Mutating" else {}
        )
        return self._object("Policy", "policies", name, usual | spec)

    def binding(self, name: str, spec: Object) -> tuple[str, Object]:
        usual = {"policyName": name} | ({"validationActions": ["Deny"]} if self.kind == "Validating" else {})
        return self._object("PolicyBinding", "policybindings", name, usual | spec)

    def _object(self, kind: str, resource: str, name: str, spec: Object) -> tuple[str, Object]:
        obj = {
            "apiVersion": f"{GROUP}/{self._version}",
            "kind": f"{self.kind}Admission{kind}",
            "metadata": {"name": name},
            "spec": spec,
        }
        return f"/apis/{GROUP}/{self._version}/{self.kind.lower()}admission{resource}", obj

    async def enact(self, name: str, spec: Object, binding: Object | None = None) -> None:
        await create(self._api, *self.policy(name, spec))
        await create(self._api, *self.binding(name, binding or {}))

    async def wait_in_force(self, name: str) -> None:
        """Add a policy that refuses, and wait until it does. The server then knows all earlier policies too."""
        patch = {"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'remove', path: '/absent'}]"}}
        await self.enact(
            name, {"mutations": [patch]} if self.kind == "Mutating" else {"validations": [{"expression": "false"}]}
        )
        await eventually_async(
            lambda: self._api("POST", CONFIG_MAPS, config_map(name), query=DRY),
            lambda answer: answer.status in (403, 422),
        )
