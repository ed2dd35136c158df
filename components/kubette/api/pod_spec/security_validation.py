"""Pure: validates the security contexts of pods and containers (upstream's `validatePodSpecSecurityContext`,
`ValidateSecurityContext`).
"""

import re

from kubette.api.pod_spec import volume_sources
from kubette.api.validation import field_checks
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx.mappings import get_in

_PROFILES = ("Localhost", "RuntimeDefault", "Unconfined")
_LOCAL_PROFILE_LENGTH_MAX = 4095
_SYSCTL_LENGTH_MAX = 253
_SYSCTL = r"^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$"
_GMSA_SPEC_LENGTH_MAX = 64 * 1024
# Namespaced sysctls. A pod may not set them in a namespace that it shares with the host.
_NAMESPACED_SYSCTLS = {
    "hostNetwork": r"net\..*",
    "hostIPC": r"fs\.mqueue\..*|kernel\.(sem|shm(all|max|mni|_rmid_forced)?|msg(max|mnb|mni)?)",
}
_NETBIOS_DOMAIN = r'(?!\.)[^\\/:*?"<>|]{1,15}'
_DOMAIN_LABEL = "(?!-)[a-zA-Z0-9-]{1,63}(?<!-)"


def pod_context(spec: k8s.PodSpec, path: str) -> Errors:
    context = spec.get("securityContext") or {}
    if not context and not spec.get("hostPID"):
        return []  # This is the usual case, and it saves building a path.
    where = child(path, "securityContext")
    errors: Errors = []
    for name in ("fsGroup", "runAsUser", "runAsGroup"):
        if context.get(name) is not None:
            errors += _identifier(context[name], child(where, name))
    for index, group in enumerate(context.get("supplementalGroups") or []):
        errors += _identifier(group, child(child(where, "supplementalGroups"), index))
    if spec.get("shareProcessNamespace") and spec.get("hostPID"):
        errors.append(
            field_errors.invalid(
                child(where, "shareProcessNamespace"), True, "ShareProcessNamespace and HostPID cannot both be enabled"
            )
        )
    errors += _sysctls(context.get("sysctls") or [], spec, child(where, "sysctls"))
    errors += _word(context, "fsGroupChangePolicy", ("Always", "OnRootMismatch"), where)
    errors += _seccomp(context.get("seccompProfile"), child(where, "seccompProfile"))
    errors += _windows(context.get("windowsOptions"), child(where, "windowsOptions"))
    errors += _app_armor(context.get("appArmorProfile"), child(where, "appArmorProfile"))
    errors += _word(context, "supplementalGroupsPolicy", ("Merge", "Strict"), where)
    return errors + _word(context, "seLinuxChangePolicy", ("MountOption", "Recursive"), where)


def container_context(context: k8s.SecurityContext, path: str, *, host_users: bool) -> Errors:
    if not context:
        return []
    errors: Errors = []
    for name in ("runAsUser", "runAsGroup"):
        if context.get(name) is not None:
            errors += _identifier(context[name], child(path, name))
    if context.get("procMount") is not None:
        errors += _word(context, "procMount", ("Default", "Unmasked"), path)
        if host_users and context["procMount"] == "Unmasked":
            errors.append(
                field_errors.invalid(
                    child(path, "procMount"), "Unmasked", "`hostUsers` must be false to use `Unmasked`"
                )
            )
    errors += _seccomp(context.get("seccompProfile"), child(path, "seccompProfile"))
    if context.get("allowPrivilegeEscalation") is False:
        if context.get("privileged"):
            errors.append(
                field_errors.invalid(
                    path, context, "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"
                )
            )
        added = get_in(context, "capabilities", "add") or []
        if "CAP_SYS_ADMIN" in added:
            text = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN"
            errors.append(field_errors.invalid(path, context, text))
    errors += _windows(context.get("windowsOptions"), child(path, "windowsOptions"))
    return errors + _app_armor(context.get("appArmorProfile"), child(path, "appArmorProfile"))


def _word(
    context: k8s.SecurityContext | k8s.PodSecurityContext, name: str, supported: tuple[str, ...], path: str
) -> Errors:
    value = context.get(name)
    return (
        [] if value is None or value in supported else [field_errors.not_supported(child(path, name), value, supported)]
    )


def _identifier(value: int, path: str) -> Errors:
    return (
        []
        if 0 <= value <= field_checks.INT32_MAX
        else [field_errors.invalid(path, value, names.between(0, field_checks.INT32_MAX))]
    )


def _sysctls(found: list[k8s.Sysctl], spec: k8s.PodSpec, path: str) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, one in enumerate(found):
        name = one.get("name") or ""
        where = child(child(path, index), "name")
        if not name:
            errors.append(field_errors.required(where))
        elif len(name) > _SYSCTL_LENGTH_MAX or not re.fullmatch(_SYSCTL, name):
            errors.append(
                field_errors.invalid(
                    where, name, f"must have at most {_SYSCTL_LENGTH_MAX} characters and match regex {_SYSCTL}"
                )
            )
        elif name in seen:
            errors.append(field_errors.duplicate(where, name))
        dotted = name.replace("/", ".")
        for field, pattern in _NAMESPACED_SYSCTLS.items():
            if spec.get(field) and re.fullmatch(pattern, dotted):
                errors.append(field_errors.invalid(where, name, f"may not be specified when '{field}' is true"))
        seen.add(name)
    return errors


def _seccomp(profile: k8s.SeccompProfile | None, path: str) -> Errors:
    if profile is None:
        return []
    kind = profile.get("type") or ""
    local = profile.get("localhostProfile")
    where = child(path, "localhostProfile")
    errors: Errors = []
    if not kind:
        errors.append(field_errors.required(child(path, "type"), "type is required when seccompProfile is set"))
    elif kind not in _PROFILES:
        errors.append(field_errors.not_supported(child(path, "type"), kind, _PROFILES))
    if kind != "Localhost":
        text = "can only be set when seccomp type is Localhost"
        return errors if local is None else [*errors, field_errors.invalid(where, profile, text)]
    if local is None:
        return [*errors, field_errors.required(where, "must be set when seccomp type is Localhost")]
    return errors + volume_sources.descending_path(local, where)


def _app_armor(profile: k8s.AppArmorProfile | None, path: str) -> Errors:
    if profile is None:
        return []
    kind = profile.get("type") or ""
    local = profile.get("localhostProfile")
    where = child(path, "localhostProfile")
    if not kind:
        return [field_errors.required(child(path, "type"), "type is required when appArmorProfile is set")]
    if kind not in _PROFILES:
        return [field_errors.not_supported(child(path, "type"), kind, _PROFILES)]
    if kind != "Localhost":
        return (
            []
            if local is None
            else [field_errors.invalid(where, local, "can only be set when AppArmor type is Localhost")]
        )
    if not local:
        return [field_errors.required(where, "must be set when AppArmor type is Localhost")]
    errors = (
        [field_errors.invalid(where, local, "must not be padded with whitespace")] if local != local.strip() else []
    )
    if len(local) > _LOCAL_PROFILE_LENGTH_MAX:
        errors.append(field_errors.too_long(where, _LOCAL_PROFILE_LENGTH_MAX))
    return errors


def _windows(options: k8s.WindowsSecurityContextOptions | None, path: str) -> Errors:
    """Validate the Windows options, even though no node here can run such a pod."""
    options = options or {}
    errors: Errors = []
    name = options.get("gmsaCredentialSpecName")
    spec = options.get("gmsaCredentialSpec")
    user = options.get("runAsUserName")
    if name is not None:
        errors += field_errors.malformed(child(path, "gmsaCredentialSpecName"), name, names.dns1123_subdomain)
    if spec == "":
        errors.append(
            field_errors.invalid(child(path, "gmsaCredentialSpec"), "", "gmsaCredentialSpec cannot be an empty string")
        )
    elif spec is not None and len(spec) > _GMSA_SPEC_LENGTH_MAX:
        errors.append(
            field_errors.invalid(
                child(path, "gmsaCredentialSpec"),
                spec,
                f"gmsaCredentialSpec size must be under {_GMSA_SPEC_LENGTH_MAX // 1024} KiB",
            )
        )
    if user is not None:
        errors += [
            field_errors.invalid(child(path, "runAsUserName"), user, f"runAsUserName{text}")
            for text in _user_problems(user)
        ]
    return errors


def _user_problems(name: str) -> list[str]:
    """Check a Windows user name, which may begin with a domain and a backslash."""
    if not name:
        return [" cannot be an empty string"]
    if re.search(r"[\x00-\x1f\x7f]", name):
        return [" cannot contain control characters"]
    if name.count("\\") > 1:
        return [" cannot contain more than one backslash"]
    domain, separator, user = name.rpartition("\\")
    odd = '"/\\:;|=,+*?<>@[]'
    problems = {
        "cannot be empty": not user,
        "length must not be longer than 104 characters": len(user) > 104,
        "cannot contain only periods or spaces": user and not user.strip(". "),
        f"cannot contain the following characters: {odd}": set(user) & set(odd),
    }
    found = _domain_problems(domain) if separator else []
    return found + [f"'s User {text}" for text, is_so in problems.items() if is_so]


def _domain_problems(domain: str) -> list[str]:
    problems = ["'s Domain length must be under 256 characters"] if len(domain) >= 256 else []
    is_dns_name = all(re.fullmatch(_DOMAIN_LABEL, label) for label in domain.split("."))
    if not is_dns_name and not re.fullmatch(_NETBIOS_DOMAIN, domain):
        problems.append("'s Domain doesn't match the NetBios nor the DNS format")
    return problems
