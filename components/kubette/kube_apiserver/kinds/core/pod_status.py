"""Pure: validates a pod's status, whoever writes it (upstream's ValidatePodStatusUpdate)."""

import functools
from collections.abc import Sequence
from typing import Final, Literal

from kubette.api import changes, pod_containers
from kubette.api.changes import Change
from kubette.api.pod_spec import operating_system
from kubette.api.pod_spec.container_lists import ContainerList
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import field_checks, resource_lists, rules
from kubette.api.validation.addresses import ip_errors
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, FieldError, child
from kubette.kube_apiserver.kinds.shared import gated_fields
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

_POD_IPS_NEED_POD_IP = Change(37)
_Statuses = Literal["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"]
_LISTS: dict[_Statuses, ContainerList] = {
    "containerStatuses": "containers",
    "initContainerStatuses": "initContainers",
    "ephemeralContainerStatuses": "ephemeralContainers",
}
_ALPHA = (
    "extraNodeAllocatableResources",
    "nodeAllocatableResourceClaimStatuses",
    "volumeHealth",
    "volumeStatuses",
    *(f"{name}.volumeMounts.volumeStatus" for name in _LISTS),
)
_HEALTH: Final = "allocatedResourcesStatus"
_HEALTH_MESSAGE_BYTES_MAX = 1024
_HEALTH_SINCE_MINOR = 36  # ResourceHealthStatus is on
NO_NOMINATION_WHEN_BOUND_SINCE_MINOR = 35  # ClearingNominatedNodeNameAfterBinding is on
_IMMUTABLE_QOS_CLASS_SINCE_MINOR = 32
_ONE_A_FAMILY = "may specify no more than one IP for each IP family"
_GENERATION = rules.struct(observedGeneration=rules.at_least(0, "must be a non-negative integer"))
_UNSIGNED_UID_SINCE_MINOR = 37
_UINT32_MAX = 2**32 - 1


def default(status: k8s.PodStatus) -> None:
    """Round amounts, and make `podIP` the first of `podIPs`. If they disagree, the older field `podIP` wins."""
    for holder in (status, *(one for name in _LISTS for one in status.get(name) or ())):
        resource_lists.round_up(holder.get("allocatedResources"))
        for side in ("limits", "requests"):
            resource_lists.round_up(get_in(holder, "resources", side))
    first = status["podIPs"][0].get("ip") if status.get("podIPs") else None
    if status.get("podIP") and status["podIP"] != first:
        status["podIPs"] = [{"ip": status["podIP"]}]
    elif first:
        status["podIP"] = first


def drop_disabled(status: k8s.PodStatus, minor: int) -> None:
    gated_fields.drop_alpha(_ALPHA, status, None)
    if minor < _HEALTH_SINCE_MINOR:
        for name in _LISTS:
            for one in status.get(name) or ():
                one.pop(_HEALTH, None)


def keep_observed_generations(status: k8s.PodStatus, old: k8s.PodStatus) -> None:
    """Restore the generations that the update lacks, because a client that does not know the field would erase them."""
    _keep_observed_generation(status, old)
    old_conditions = {condition.get("type"): condition for condition in old.get("conditions", ())}
    for condition in status.get("conditions", ()):
        _keep_observed_generation(condition, old_conditions.get(condition.get("type"), {}))


def _keep_observed_generation(new: k8s.PodStatus | k8s.PodCondition, old: k8s.PodStatus | k8s.PodCondition) -> None:
    if old.get("observedGeneration") and not new.get("observedGeneration"):
        new["observedGeneration"] = old["observedGeneration"]


def validate(status: k8s.PodStatus, path: str, old: k8s.Pod, minor: int = NEWEST_MINOR) -> Errors:
    spec = old.get("spec") or {}
    before = old.get("status") or {}
    errors = rules.struct(conditions=rules.each(_condition))(status, path)
    if status.get("nominatedNodeName") != before.get("nominatedNodeName"):
        errors += rules.struct(nominatedNodeName=rules.optional(rules.SUBDOMAIN))(status, path)
        if minor >= NO_NOMINATION_WHEN_BOUND_SINCE_MINOR and spec.get("nodeName") and status.get("nominatedNodeName"):
            errors += Field(status, path)["nominatedNodeName"].forbidden(
                "may not be set on pods that are already bound to a node"
            )
    errors += _GENERATION(status, path)
    if minor >= _IMMUTABLE_QOS_CLASS_SINCE_MINOR and status.get("qosClass") != before.get("qosClass"):
        errors.append(field_errors.invalid(child(path, "qosClass"), status.get("qosClass", ""), field_errors.IMMUTABLE))
    for name in _LISTS:
        errors += _ended_for_good(spec, name, status.get(name, ()), before.get(name, ()), child(path, name))
    errors += _claims(status.get("resourceClaimStatuses", ()), spec, child(path, "resourceClaimStatuses"), minor)
    errors += _addresses(status.get("podIPs", []), child(path, "podIPs"))
    if status.get("podIPs") and not status.get("podIP") and _POD_IPS_NEED_POD_IP.is_in(minor):
        why = "podIP and podIPs must either both be set or both be unset"
        errors.append(field_errors.invalid(child(path, "podIPs"), status["podIPs"], why))
    errors += _host_addresses(status.get("hostIPs", []), status.get("hostIP", ""), child(path, "hostIPs"))
    for field in ("podIPs", "hostIPs"):
        if status.get(field) != before.get(field):
            errors += ip_errors((one["ip"].named_as(one) for one in Field(status, path)[field]), minor)
    if "extendedResourceClaimStatus" in status:
        errors += _extended_resources(Field(status, path)["extendedResourceClaimStatus"], spec)
    is_windows = get_in(spec, "os", "name") == "windows"
    errors += _no_linux_users(Field(status, path)) if is_windows else _users(minor)(status, path)
    for name, group in _LISTS.items():
        # This shortcut matters, because few statuses report devices and every pod's is written several times.
        if any(_HEALTH in one for one in status.get(name, ())):
            errors += _health_of_devices(Field(status, path)[name], spec, group)
    return errors


@functools.cache
def _users(minor: int) -> rules.Rule:
    """Return the rule for the IDs with which the containers run."""
    uid = _id_up_to(_UINT32_MAX if minor >= _UNSIGNED_UID_SINCE_MINOR else field_checks.INT32_MAX)
    gid = _id_up_to(field_checks.INT32_MAX)
    linux = rules.struct(uid=uid, gid=gid, supplementalGroups=rules.each(gid))
    return rules.struct(**dict.fromkeys(_LISTS, rules.each(rules.struct(user=rules.struct(linux=linux)))))


def _id_up_to(highest: int) -> rules.Rule:
    return rules.text(lambda number: [] if 0 <= int(number or 0) <= highest else [names.between(0, highest)])


def _no_linux_users(status: Field) -> Errors:
    users = [one["user"]["linux"] for name in _LISTS for one in status[name]]
    return [error for user in users if user.is_set for error in user.forbidden(operating_system.NOT_FOR_WINDOWS)]


def _extended_resources(status: Field, spec: k8s.PodSpec) -> Errors:
    """Check how the extended resources of the containers are mapped to the requests of one claim."""
    mappings = status["requestMappings"]
    errors = [] if mappings else mappings.required("at least one request mapping is required")
    requests = {one.get("name"): get_in(one, "resources", "requests") for one in pod_containers.without_ephemeral(spec)}
    for index, mapping in enumerate(mappings):
        container = mapping["containerName"].otherwise("")
        resource = mapping["resourceName"].otherwise("")
        request = mapping["requestName"].otherwise("")
        if container.value not in requests:
            why = "must match the name of an entry in spec.initContainers.name or spec.containers.name"
            errors += container.invalid(why)
        elif resource.value not in (requests[container.value] or ()):
            errors += resource.invalid(
                "must match the extended resource name of an entry in spec.initContainers.resources.requests or "
                "spec.containers.resources.requests"
            )
        errors += request.named_as(status["requestName"]).text(names.dns1123_label)
        if mapping.value in mappings.value[:index]:
            errors += container.duplicate() + resource.duplicate() + request.duplicate()
    return errors + status["resourceClaimName"].check(rules.required(rules.SUBDOMAIN))


def _health_of_devices(statuses: Field, spec: k8s.PodSpec, group: ContainerList) -> Errors:
    errors: Errors = []
    wanted = {one.get("name"): one.get("resources", {}) for one in spec.get(group, ())}
    for status in statuses:
        if group == "ephemeralContainers":
            errors += status[_HEALTH].forbidden("must not be specified in container status") if status[_HEALTH] else []
            continue
        for resource in status[_HEALTH]:
            # The status of a container that the spec lacks is let through.
            if (resources := wanted.get(status["name"].value)) is not None:
                errors += _asked_for(resource["name"].otherwise(""), resources)
            seen = set()
            for device in resource["resources"]:
                errors += device["health"].otherwise("").one_of("Healthy", "Unhealthy", "Unknown")
                if device["message"].value == "":
                    errors += device["message"].required("must be non-empty if specified")
                errors += device["message"].check(rules.bytes_at_most(_HEALTH_MESSAGE_BYTES_MAX))
                if (identity := device["resourceID"].otherwise("")).value in seen:
                    errors += identity.duplicate()
                seen.add(identity.value)
    return errors


def _asked_for(name: Field, resources: k8s.ResourceRequirements) -> Errors:
    if not name.value.startswith("claim:"):
        return (
            []
            if name.value in resources.get("requests", ())
            else name.invalid("must match one of the container's resource requests")
        )
    claims = [
        f"claim:{one.get('name', '')}" + (f"/{one['request']}" if one.get("request") else "")
        for one in resources.get("claims", ())
    ]
    why = (
        "must match one of the container's resource claims as 'claim:<claimName>/<requestName>' when "
        "container.resources.claims[*].request is set or 'claim:<claimName>' when it is empty"
    )
    return [] if name.value in claims else name.invalid(why)


def _condition(condition: k8s.PodCondition, path: str) -> Errors:
    return _GENERATION(condition, path) + rules.QUALIFIED_NAME(condition.get("type"), child(path, "Type"))


def _ended_for_good(
    spec: k8s.PodSpec,
    listed_in: _Statuses,
    statuses: Sequence[k8s.ContainerStatus],
    before: Sequence[k8s.ContainerStatus],
    path: str,
) -> Errors:
    """Check that a container that will not be restarted stays terminated."""
    errors: Errors = []
    for index, one in enumerate(before):
        end = get_in(one, "state", "terminated")
        if end is None or _may_restart(spec, listed_in, one.get("name"), end.get("exitCode", 0)):
            continue
        if any(new.get("name") == one.get("name") and "terminated" not in (new.get("state") or {}) for new in statuses):
            errors.append(
                field_errors.forbidden(
                    child(child(path, index), "state"), "may not be transitioned to non-terminated state"
                )
            )
    return errors


def _may_restart(spec: k8s.PodSpec, listed_in: _Statuses, name: str | None, exit_code: int) -> bool:
    if listed_in == "ephemeralContainerStatuses":
        return False
    for container in pod_containers.without_ephemeral(spec):
        if any(rule["action"] == "RestartAllContainers" for rule in container.get("restartPolicyRules", ())):
            return True
    own = next((one for one in spec.get(_LISTS[listed_in], ()) if one.get("name") == name), k8s.Container())
    if pod_containers.restart_action(own, exit_code):
        return True
    policy = own.get("restartPolicy") or spec.get("restartPolicy")
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def _claims(statuses: Sequence[k8s.PodResourceClaimStatus], spec: k8s.PodSpec, path: str, minor: int) -> Errors:
    blamed = "resourceClaimName" if changes.CLAIM_STATUS_BLAMES_CLAIM_NAME.is_in(minor) else "name"
    errors: Errors = []
    wanted = {one.get("name") for one in spec.get("resourceClaims", ())}
    seen = set()
    for index, one in enumerate(statuses):
        name = one.get("name", "")
        where = child(path, index)
        if name not in wanted:
            errors.append(
                field_errors.invalid(
                    child(where, "name"), name, "must match the name of an entry in `spec.resourceClaims`"
                )
            )
        if name in seen:
            errors.append(field_errors.duplicate(child(where, "name"), name))
        seen.add(name)
        errors += rules.optional(rules.SUBDOMAIN)(one.get("resourceClaimName"), child(where, blamed))
    return errors


def _addresses(listed: list[k8s.PodIP], path: str) -> Errors:
    addresses = [one.get("ip", "") for one in listed]
    errors = rules.each(field_checks.ip)(addresses, path)
    if len(addresses) < 2:
        return errors
    wrong = next((index for index, one in enumerate(addresses) if not field_checks.is_ip(one)), None)
    if wrong is not None:
        errors.append(
            FieldError(
                "Internal error",
                path,
                None,
                f"failed to check for dual stack with error:invalid IP[{wrong}]: {addresses[wrong]}",
            )
        )
    families = {ip_family.in_api(one) for one in addresses}
    if wrong is not None or len(families) < len(addresses):
        errors.append(field_errors.invalid(path, listed, _ONE_A_FAMILY))
    return errors


def _host_addresses(listed: list[k8s.HostIP], first: str, path: str) -> Errors:
    if listed and listed[0].get("ip", "") != first:
        wrong = field_errors.invalid(child(child(path, 0), "ip"), listed[0].get("ip", ""), "must be equal to `hostIP`")
        return [wrong, *_addresses(listed, path)]
    return _addresses(listed, path)
