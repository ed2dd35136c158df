"""Type-checks each generation of a ValidatingAdmissionPolicy once, against the server's current schemas."""

from kubette.apimachinery import gvk, k8s, meta, status
from kubette.apimachinery.gvk import GroupVersionKind, GroupVersionResource
from kubette.apimachinery.objects import Object
from kubette.client.controller import DONE, Result
from kubette.client.resources import Resource
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.stdx.mappings import get_in

_POLICIES: Resource[k8s.ValidatingAdmissionPolicy] = Resource(
    "admissionregistration.k8s.io", "v1", "validatingadmissionpolicies", "ValidatingAdmissionPolicy", namespaced=False
)
_NAME = "validatingadmissionpolicy-status"
_KINDS_MAX = 10


class PolicyStatusController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of(f"{_NAME}-controller")
        self._policies = context.informer(_POLICIES)
        self._controller = context.controller(_NAME, self.reconcile, (self._policies,), workers=1)
        self._policies.on_change(self._controller.enqueue)

    async def reconcile(self, name: str) -> Result:
        policy = self._policies.get(name)
        if policy is None or get_in(policy, "status", "observedGeneration", default=0) >= meta.generation(policy):
            return DONE
        warnings = await self._warnings(policy["spec"])
        found: k8s.ValidatingAdmissionPolicyStatus = {
            "observedGeneration": meta.generation(policy),
            "typeChecking": {"expressionWarnings": warnings} if warnings else {},
        }
        await self._client.apply(
            _POLICIES,
            {"metadata": {"name": name}, "status": found},
            field_manager=_NAME,
            force=True,
            subresource="status",
        )
        return DONE

    async def _warnings(self, spec: k8s.ValidatingAdmissionPolicySpec) -> list[k8s.ExpressionWarning]:
        from kubette.kube_controller_manager.admission_policy_status import plan  # it loads CEL

        pages: dict[str, Object] = {}
        kinds = [
            GroupVersionKind(resource.group, resource.version, served["kind"])
            for resource in plan.named_resources(spec)
            for served in (await self._page("", resource, pages)).get("resources") or ()
            if served["name"] == resource.resource
        ]
        types = {
            kind: found
            for kind in kinds[:_KINDS_MAX]
            if (found := plan.type_in(await self._page("/openapi/v3", kind, pages), kind))
        }
        param_kind = gvk.of(dict(spec["paramKind"])) if "paramKind" in spec else None
        params = plan.type_in(await self._page("/openapi/v3", param_kind, pages), param_kind) if param_kind else None
        return plan.compute_warnings(spec, types, params)

    async def _page(self, prefix: str, of: GroupVersionKind | GroupVersionResource, pages: dict[str, Object]) -> Object:
        """Fetch a group's document once. It is empty if the group is not served or its own server is down."""
        path = f"{prefix}/{'apis' if of.group else 'api'}/{of.api_version}"
        if path not in pages:
            try:
                pages[path] = await self._client.request("GET", path)
            except status.ApiError as error:
                if error.code not in (404, 503):
                    raise
                pages[path] = {}
        return pages[path]
