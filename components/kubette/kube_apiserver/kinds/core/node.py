"""Pure: nodes: their taints, their ranges of addresses, what their kubelets report."""

import ipaddress
from typing import cast

from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults
from kubette.kube_apiserver.kinds.shared import field_checks, rules
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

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


def _amounts(amounts: dict[str, str] | None, path: str) -> Errors:
    return [
        error
        for name, amount in (amounts or {}).items()
        for error in field_checks.resource_amount(name, amount, child(path, name))
    ]


def _addresses(found: list[k8s.NodeAddress] | None, path: str) -> Errors:
    errors = []
    seen = set()
    for index, one in enumerate(found or ()):
        if (identity := (one.get("type"), one.get("address"))) in seen:
            errors.append(field_errors.duplicate(child(path, index), one))
        seen.add(identity)
    return errors


_RESOURCES = rules.struct(capacity=_amounts, allocatable=_amounts)


class NodeStrategy(Strategy[k8s.Node]):
    """Nodes: kubelets create them with a status, so that is kept."""

    selectable = ("spec.unschedulable",)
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
            pod_defaults.round_up(get_in(obj, "status", name))
        (status or {}).pop("config", None)
        spec = obj.setdefault("spec", {})
        if spec.get("podCIDR") and spec["podCIDR"] not in spec.get("podCIDRs", [])[:1]:  # the older field wins
            spec["podCIDRs"] = [spec["podCIDR"]]
        elif spec.get("podCIDRs"):
            spec["podCIDR"] = spec["podCIDRs"][0]

    def prepare_for_update(
        self, obj: k8s.Node, old: k8s.Node, subresource: str = "", context: Context | None = None
    ) -> None:
        _drop_config_source(obj)
        super().prepare_for_update(obj, old, subresource, context)

    def prepare_for_create(self, obj: k8s.Node, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _drop_config_source(obj)
        status = obj.get("status") or {}
        # Two fields whose parts are always written; a kubelet fills them in.
        obj["status"] = {
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 0}},
            "nodeInfo": cast(k8s.NodeSystemInfo, dict.fromkeys(_NODE_INFO, "")),
            **status,
        }

    def warnings(self, obj: k8s.Node, old: k8s.Node | None = None) -> list[str]:
        external = Field(obj)["spec"]["externalID"]
        return external.warning("this field is deprecated, and is unused by Kubernetes") if external else []

    def validate_spec(self, obj: k8s.Node) -> Errors:
        node = Field(obj)
        seen = set()
        errors: Errors = []
        for taint in node["spec"]["taints"].named_as(node["metadata"]["taints"]):
            errors += taint["key"].text(names.qualified_name)
            if problems := names.label_value(taint["value"].value or ""):
                errors += taint["value"].invalid(";".join(problems))
            errors += taint["effect"].check(field_checks.one_of, ("NoSchedule", "PreferNoSchedule", "NoExecute"))
            pair = (taint["key"].value, taint["effect"].value)
            if pair in seen:
                errors.append(
                    FieldError(
                        "Duplicate value", taint.path, taint.value, "taints must be unique by key and effect pair"
                    )
                )
            seen.add(pair)
        for cidr in node["spec"]["podCIDRs"]:
            try:
                ipaddress.ip_network(cidr.value)
            except ValueError:
                errors += cidr.invalid(field_checks.NOT_A_CIDR)
        return errors + node["status"].check(_RESOURCES)

    def validate_transition(self, obj: k8s.Node, old: k8s.Node) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        errors: Errors = []
        if before["podCIDRs"] and spec["podCIDRs"] != before["podCIDRs"]:
            errors += spec["podCIDRs"].forbidden('node updates may not change podCIDR except from "" to valid')
        if spec["externalID"] != before["externalID"]:
            errors += spec["externalID"].forbidden("may not be updated")
        if before["providerID"] and spec["providerID"] != before["providerID"]:
            errors += spec["providerID"].forbidden('node updates may not change providerID except from "" to valid')
        return errors

    def validate_status(self, obj: k8s.Node, old: k8s.Node) -> Errors:
        status = Field(obj)["status"]
        return status.check(_RESOURCES) + status["addresses"].check(_addresses)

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
