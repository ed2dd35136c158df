"""Pure: nodes: their taints, their ranges of addresses, what their kubelets report."""

from typing import cast

from kubette.api.changes import Change
from kubette.api.validation import resource_lists
from kubette.api.validation.addresses import cidr_warnings
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core import node_validation
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

_PROVIDER_IS_SET_ONCE = Change(37)
_RANGES_CANNOT_BE_CLEARED = Change(38)
_ARCHITECTURE_SHOWN_SINCE_MINOR = 36
_NODE_INFO = (
    "machineID",
    "systemUUID",
    "bootID",
    "kernelVersion",
    "osImage",
    "containerRuntimeVersion",
    "kubeletVersion",
    "kubeProxyVersion",
    "operatingSystem",
    "architecture",
)


class NodeStrategy(Strategy[k8s.Node]):
    """Nodes: kubelets create them with a status, so that is kept."""

    selectable = ("spec.unschedulable",)
    gated = {
        "CgroupNamespacesSupport": ("status.runtimeHandlers.features.cgroupNamespaces",),
        "InPlacePodVerticalScalingSchedulerPreemption": ("spec.podPreemptionPolicy",),
    }
    printer_columns = cells.columns(
        "Name",
        "Status",
        "Roles",
        "Age",
        "Version",
        "Internal-IP*",
        "External-IP*",
        "OS-Image*",
        "Kernel-Version*",
        "Container-Runtime*",
    )

    def default(self, obj: k8s.Node) -> None:
        status = obj.get("status")
        if status and status.get("capacity") and not status.get("allocatable"):
            status["allocatable"] = dict(status["capacity"])
        for name in ("capacity", "allocatable"):
            resource_lists.round_up(get_in(obj, "status", name))
        spec = obj.setdefault("spec", {})
        if spec.get("podCIDR") and spec["podCIDR"] not in spec.get("podCIDRs", [])[:1]:  # the older field wins
            spec["podCIDRs"] = [spec["podCIDR"]]
        elif spec.get("podCIDRs"):
            spec["podCIDR"] = spec["podCIDRs"][0]

    def prepare_for_update(
        self, obj: k8s.Node, old: k8s.Node, subresource: str = "", context: Context | None = None
    ) -> None:
        _drop_config_source(obj)
        if "config" not in old.get("status", {}):
            obj.get("status", {}).pop("config", None)
        super().prepare_for_update(obj, old, subresource, context)

    def prepare_for_create(self, obj: k8s.Node, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _drop_config_source(obj)
        status = obj.get("status") or {}
        status.pop("config", None)
        if not context.features["NodeDeclaredFeatures"]:  # As upstream, a write to the status keeps them.
            status.pop("declaredFeatures", None)
        # Two fields whose parts are always written; a kubelet fills them in.
        obj["status"] = {
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 0}},
            "nodeInfo": cast(k8s.NodeSystemInfo, dict.fromkeys(_NODE_INFO, "")),
            **status,
        }

    def warnings(self, obj: k8s.Node, old: k8s.Node | None = None) -> list[str]:
        external = Field(obj)["spec"]["externalID"]
        texts = external.warning("this field is deprecated, and is unused by Kubernetes") if external else []
        return texts + cidr_warnings(Field(obj)["spec"]["podCIDRs"], self.minor)

    def validate_spec(self, obj: k8s.Node) -> Errors:
        return node_validation.whole(Field(obj), self.minor)

    def validate_transition(self, obj: k8s.Node, old: k8s.Node) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        errors: Errors = []
        if before["podCIDRs"] and not spec["podCIDRs"] and _RANGES_CANNOT_BE_CLEARED.is_in(self.minor):
            errors += spec["podCIDRs"].showing(None).invalid("field cannot be cleared once set")
        elif before["podCIDRs"] and spec["podCIDRs"] != before["podCIDRs"]:
            errors += spec["podCIDRs"].forbidden('node updates may not change podCIDR except from "" to valid')
        if spec["externalID"] != before["externalID"]:
            errors += spec["externalID"].forbidden("may not be updated")
        if before["providerID"] and spec["providerID"] != before["providerID"]:
            errors += _changed_provider(spec["providerID"], self.minor)
        return errors

    def validate_status(self, obj: k8s.Node, old: k8s.Node) -> Errors:
        return node_validation.status_and_annotations(Field(obj)) + node_validation.repeated_addresses(Field(obj))

    def selectable_fields(self, obj: k8s.Node) -> dict[str, str]:
        return super().selectable_fields(obj) | {
            "spec.unschedulable": "true" if get_in(obj, "spec", "unschedulable") else "false"
        }

    def cells(self, obj: k8s.Node, now: float) -> list[object]:
        status = obj.get("status") or {}
        states = [
            "Ready" if condition.get("status") == "True" else "NotReady"
            for condition in status.get("conditions") or []
            if condition.get("type") == "Ready"
        ] or ["Unknown"]
        if get_in(obj, "spec", "unschedulable"):
            states.append("SchedulingDisabled")
        roles = set()
        for key, value in (get_in(obj, "metadata", "labels") or {}).items():
            if key.startswith("node-role.kubernetes.io/") and key.removeprefix("node-role.kubernetes.io/"):
                roles.add(key.removeprefix("node-role.kubernetes.io/"))
            elif key == "kubernetes.io/role" and value:
                roles.add(value)
        info = status.get("nodeInfo") or {}
        kernel = info.get("kernelVersion") or "<unknown>"
        if info.get("architecture") and self.minor >= _ARCHITECTURE_SHOWN_SINCE_MINOR:
            kernel += f" ({info['architecture']})"
        addresses = status.get("addresses") or []

        def address(type: str) -> str:
            return next((str(one.get("address")) for one in addresses if one.get("type") == type), "<none>")

        return [
            cells.name(obj),
            ",".join(states),
            ",".join(sorted(roles)) or "<none>",
            cells.age(obj, now),
            info.get("kubeletVersion") or "",
            address("InternalIP"),
            address("ExternalIP"),
            info.get("osImage") or "<unknown>",
            kernel,
            info.get("containerRuntimeVersion") or "<unknown>",
        ]


def _drop_config_source(node: k8s.Node) -> None:
    """Drop `configSource`, which no kubelet uses any more. NodeRestriction has already checked the field."""
    node.get("spec", {}).pop("configSource", None)


def _changed_provider(provider: Field, minor: int) -> Errors:
    if not _PROVIDER_IS_SET_ONCE.is_in(minor):
        return provider.forbidden('node updates may not change providerID except from "" to valid')
    return provider.showing(None).invalid(f"field cannot be {'modified' if provider else 'cleared'} once set")
