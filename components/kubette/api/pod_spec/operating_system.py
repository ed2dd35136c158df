"""Pure: the fields that a pod's operating system rules out (upstream's `validateLinux` and `validateWindows`)."""

from kubette.api.pod_containers import all_containers
from kubette.api.pod_spec import release_rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.stdx.mappings import get_in

NOT_FOR_WINDOWS = "cannot be set for a windows pod"

_SYSTEMS = ("linux", "windows")
_LINUX_IN_BOTH = ("appArmorProfile", "seLinuxOptions", "seccompProfile", "runAsUser", "runAsGroup")
_LINUX_IN_PODS = (
    *_LINUX_IN_BOTH,
    *("fsGroup", "fsGroupChangePolicy", "supplementalGroups", "supplementalGroupsPolicy", "seLinuxChangePolicy"),
)
_LINUX_IN_CONTAINERS = (
    *_LINUX_IN_BOTH,
    *("capabilities", "readOnlyRootFilesystem", "privileged", "allowPrivilegeEscalation", "procMount"),
)


def validate(spec: Field) -> Errors:
    name = spec["os"]["name"]
    if not name:
        return name.required()
    if name.value == "windows":
        return [error for field in _linux_fields(spec) for error in field.forbidden(NOT_FOR_WINDOWS)]
    if name.value != "linux":
        return name.named_as(spec["os"]).not_supported(_SYSTEMS)
    errors: Errors = []
    for holder in (spec, *release_rules.containers(spec)):
        options = holder["securityContext"]["windowsOptions"]
        if options.is_set:
            errors += options.forbidden("windows options cannot be set for a linux pod")
    return errors


def _linux_fields(spec: Field) -> list[Field]:
    context = spec["securityContext"]
    optional = [spec["hostUsers"], spec["shareProcessNamespace"], *(context[name] for name in _LINUX_IN_PODS)]
    for container in release_rules.containers(spec):
        optional += (container["securityContext"][name] for name in _LINUX_IN_CONTAINERS)
    # Go cannot tell the zero values of these from their absence.
    plain = (spec["hostPID"], spec["hostIPC"], context["sysctls"])
    return [field for field in optional if field.is_set] + [field for field in plain if field]


def has_host_processes(spec: k8s.PodSpec) -> bool:
    return _asks_for_host_process(spec) or any(map(_asks_for_host_process, all_containers(spec)))


def _asks_for_host_process(holder: k8s.PodSpec | k8s.Container) -> bool:
    return bool(get_in(holder, "securityContext", "windowsOptions", "hostProcess"))


def host_processes(spec: Field) -> Errors:
    """Check that either all or none of a Windows pod's containers are host processes."""
    of_pod = spec["securityContext"]["windowsOptions"]["hostProcess"].value
    errors: Errors = []
    wishes = []
    for container in release_rules.containers(spec):
        wish = container["securityContext"]["windowsOptions"]["hostProcess"].otherwise(of_pod)
        if of_pod is not None and wish.value != of_pod:
            was = str(of_pod).lower()
            errors += wish.invalid(f"pod hostProcess value must be identical if both are specified, was {was}")
        wishes.append(wish.value)
    if any(wishes) and not all(wishes):
        why = "If pod contains any hostProcess containers then all containers must be HostProcess containers"
        errors += spec.showing("").invalid(why)
    if any(wishes) and not spec["hostNetwork"]:
        why = "hostNetwork must be true if pod contains any hostProcess containers"
        errors += spec["hostNetwork"].showing(False).invalid(why)
    return errors
