"""Pure: the rules for a pod spec that hold only in some releases, or only for the fields of newer features."""

import re
from collections.abc import Mapping

from kubette.api.changes import Change
from kubette.api.pod_spec import certificate_sources, container_validation, label_keys, volume_sources
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import addresses, rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, meta, names, quantity
from kubette.apimachinery.field_errors import Errors

_KNOWS_OCI_PROFILES = Change(38)
_LIMITS_INIT_CONTAINERS = Change(38)  # PodLevelResourcesFixInitContainerLimits is on.
OWN_RESTART_POLICY_SINCE_MINOR = 34
_RELAXED_VARIABLE_NAMES_SINCE_MINOR = 32
_RELAXED_SEARCHES_SINCE_MINOR = 33
_ZERO_SLEEP_SINCE_MINOR = 33
_NODE_LABEL_VALUES_SINCE_MINOR = 33
_NO_DEVICES_WITHOUT_HOST_USERS_SINCE_MINOR = 34
_NO_RESTART_OF_INIT_CONTAINERS_SINCE_MINOR = 36
_IMAGE_REFERENCES_IN_TEMPLATES_SINCE_MINOR = 37
_SELINUX_MOUNT_SINCE_MINOR = 37

_VARIABLE_NAME = "[-._a-zA-Z][-._a-zA-Z0-9]*"
_VARIABLE_NAME_TEXT = (
    "a valid environment variable name must consist of alphabetic characters, digits, '_', '-', or '.', and must not "
    "start with a digit"
)
_HOSTNAME_LENGTH_MAX = 64
_TEMPLATE_OWNERS = {
    "v1": ("ReplicationController",),
    "apps/v1": ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "batch/v1": ("CronJob", "Job"),
}


def is_made_from_template(obj: Mapping[str, object]) -> bool:
    """Return whether a built-in controller made the object.

    It keeps the fields of its owner's template, or else the controller would take it for outdated.
    """
    owner = meta.controller_of(obj)
    return owner is not None and owner.get("kind") in _TEMPLATE_OWNERS.get(owner.get("apiVersion", ""), ())


def validate(obj: Mapping[str, object], spec: Field, minor: int) -> Errors:
    errors = container_validation.newer_restart_rules(spec, minor)
    for container in containers(spec):
        errors += _container(container, spec, minor)
    if minor >= _NO_RESTART_OF_INIT_CONTAINERS_SINCE_MINOR:
        errors += _restarts_on_resize(spec["initContainers"])
    if minor < OWN_RESTART_POLICY_SINCE_MINOR:
        errors += _own_restart_policies(spec)
    if minor < _RELAXED_SEARCHES_SINCE_MINOR:
        errors += _strict_searches(spec["dnsConfig"]["searches"])
    is_template = spec.path != "spec"
    if is_template and minor >= _IMAGE_REFERENCES_IN_TEMPLATES_SINCE_MINOR:
        errors += images_without_reference(spec["volumes"])
    for volume in spec["volumes"]:
        errors += certificate_sources.validate(volume["projected"])
    if spec.has_any("affinity"):
        required = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        errors += node_label_values(required, minor)
    if minor < _SELINUX_MOUNT_SINCE_MINOR:
        policy = spec["securityContext"]["seLinuxChangePolicy"]
        errors += policy.not_supported(["Recursive"]) if policy.value == "MountOption" else []
    errors += label_keys.validate(spec, minor)
    errors += _hostname_override(spec)
    if _LIMITS_INIT_CONTAINERS.is_in(minor) and spec.has_any("resources"):
        errors += _init_limits(spec)
    if _KNOWS_OCI_PROFILES.is_in(minor):
        for holder in (*containers(spec), spec):
            errors += _oci_profile(holder["securityContext"]["seccompProfile"])
    errors += _pod_network(spec)
    return errors + addresses.ip_errors(ip_addresses(spec), minor)


def node_label_values(selector: Field, minor: int = NEWEST_MINOR) -> Errors:
    """Check that a required node selector compares with values that a label can have."""
    errors: Errors = []
    if minor >= _NODE_LABEL_VALUES_SINCE_MINOR:
        for term in selector["nodeSelectorTerms"]:
            for requirement in term["matchExpressions"]:
                errors += requirement["values"].check(rules.each(rules.LABEL_VALUE))
    return errors


def images_without_reference(volumes: Field) -> Errors:
    """Report image volumes without a reference. A pod needs one in every release."""
    images = (volume["image"] for volume in volumes if volume["image"].is_set)
    return [error for image in images if not image["reference"] for error in image["reference"].required()]


def containers(spec: Field) -> list[Field]:
    if not spec.has_any("initContainers", "ephemeralContainers"):
        return list(spec["containers"])
    return [*spec["initContainers"], *spec["containers"], *spec["ephemeralContainers"]]


def ip_addresses(spec: Field) -> list[Field]:
    if not spec.has_any("dnsConfig", "hostAliases"):
        return []
    return [*spec["dnsConfig"]["nameservers"], *(alias["ip"] for alias in spec["hostAliases"])]


def _container(container: Field, spec: Field, minor: int) -> Errors:
    errors: Errors = []
    for variable in container["env"]:
        if variable.has_any("valueFrom") and (reference := variable["valueFrom"]["fileKeyRef"]).is_set:
            errors += _file_reference(reference, spec["volumes"])
    if minor < _RELAXED_VARIABLE_NAMES_SINCE_MINOR:
        errors += _strict_variable_names(container)
    if minor < _ZERO_SLEEP_SINCE_MINOR:
        errors += _zero_sleeps(container["lifecycle"], spec["terminationGracePeriodSeconds"].value, minor)
    has_own_users = spec["hostUsers"].value is False
    if minor >= _NO_DEVICES_WITHOUT_HOST_USERS_SINCE_MINOR and has_own_users and container["volumeDevices"]:
        errors += container["volumeDevices"].forbidden("when `hostUsers` is false")
    return errors


def _file_reference(reference: Field, volumes: Field) -> Errors:
    key = reference["key"]
    name = reference["volumeName"].otherwise("")
    path = reference["path"]
    errors = key.text(names.env_name) if key else key.required()
    errors += name.text(names.dns1123_label) if name else name.required()
    errors += path.check(volume_sources.no_backsteps) if path else path.required()
    volume = next((one for one in volumes if one["name"].value == name.value), None)
    if volume is None:
        errors.append(field_errors.not_found(name.path, name.value))
    elif not volume["emptyDir"].is_set:
        errors += name.invalid("referenced volume must be of type emptyDir")
    return errors


def _strict_variable_names(container: Field) -> Errors:
    given = [variable["name"] for variable in container["env"]]
    given += [source["prefix"] for source in container["envFrom"]]
    errors: Errors = []
    for name in given:
        if name and not re.fullmatch(_VARIABLE_NAME, name.value):
            errors += name.invalid(
                names.regex_error(_VARIABLE_NAME_TEXT, _VARIABLE_NAME, "my.env-name", "MY_ENV.NAME", "MyEnvName1")
            )
    return errors


def _zero_sleeps(lifecycle: Field, grace_period: int | None, minor: int) -> Errors:
    text = f"must be greater than 0 and less than terminationGracePeriodSeconds ({grace_period})"
    if minor == _ZERO_SLEEP_SINCE_MINOR - 1:
        text += ". Enable AllowPodLifecycleSleepActionZeroValue feature gate for zero sleep."
    errors: Errors = []
    for hook in ("postStart", "preStop"):
        sleep = lifecycle[hook]["sleep"]
        if sleep.is_set and not sleep["seconds"]:
            errors += sleep.showing(0).invalid(text)
    return errors


def _own_restart_policies(spec: Field) -> Errors:
    """Refuse the restart policy of every container that is no sidecar."""
    errors: Errors = []
    for container in spec["containers"]:
        if container["restartPolicy"].is_set:
            errors += container["restartPolicy"].forbidden("may not be set for non-init containers")
    for container in spec["initContainers"]:
        # Any other value is refused in every release.
        if container["restartPolicy"].value in ("Never", "OnFailure"):
            errors += container["restartPolicy"].not_supported(["Always"])
    return errors


def _restarts_on_resize(init_containers: Field) -> Errors:
    errors: Errors = []
    for container in init_containers:
        if container["restartPolicy"].value == "Always":
            continue
        for policy in container["resizePolicy"]:
            if policy["restartPolicy"].value == "RestartContainer":
                errors += policy["restartPolicy"].invalid(
                    "must not be set to 'RestartContainer' for non-sidecar initContainers"
                )
    return errors


def _strict_searches(searches: Field) -> Errors:
    """Refuse what later releases allow: a single dot and underscores."""
    errors: Errors = []
    for search in searches:
        if search.value == "." or "_" in search.value:
            errors += search.showing(search.value.removesuffix(".")).text(names.dns1123_subdomain)
    return errors


def _hostname_override(spec: Field) -> Errors:
    name = spec["hostnameOverride"]
    if not name.is_set:
        return []
    errors: Errors = []
    for other in ("setHostnameAsFQDN", "hostNetwork"):
        if spec[other]:
            errors += name.forbidden(f"may not be specified when {other} is true")
    if len(name.value) > _HOSTNAME_LENGTH_MAX:
        errors += name.too_long(_HOSTNAME_LENGTH_MAX)
    return errors + name.text(names.dns1123_subdomain)


def _init_limits(spec: Field) -> Errors:
    errors: Errors = []
    for container in spec["initContainers"]:
        limits = container["resources"]["limits"]
        for name, amount in (limits.value or {}).items():
            whole = spec["resources"]["limits"].entry(name).value
            if whole is not None and quantity.parse(amount) > quantity.parse(whole):
                errors += limits.entry(name).invalid(f"must be less than or equal to pod limits of {whole}")
    return errors


def _oci_profile(profile: Field) -> Errors:
    """Check that the type and the field `oci` come together. The type itself is refused, because its gate is off."""
    oci = profile["oci"]
    errors = oci["ref"].required() if oci.is_set and not oci["ref"] else []
    if oci.is_set == (profile["type"].value == "OCI"):
        return errors
    why = f'{"may only" if oci.is_set else "must"} be specified when `type` is "OCI"'
    return oci.showing("").invalid(why) + errors


def _pod_network(spec: Field) -> Errors:
    network = spec["podNetwork"]
    if not network.is_set:
        return []
    errors = network.forbidden("the NetworkIsolatedPods feature gate is disabled")
    if spec["hostNetwork"]:
        errors += network.forbidden("may not be set when hostNetwork is true")
    return errors + network.one_of("Default", "Isolated")
