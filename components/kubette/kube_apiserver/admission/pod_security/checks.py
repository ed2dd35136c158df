"""Pure: the checks of the Pod Security Standards, release by release, in upstream's words.

A check looks at a pod, or at the template of one, and says what is forbidden in it. A newer revision of a check holds
from its release on; a namespace may ask for the standards of an older one. The checks that 1.38 adds are left out,
because their fields are alpha and never stored.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import NamedTuple

from kubette.api.pod_containers import all_containers
from kubette.apimachinery import field_errors, k8s
from kubette.kube_apiserver.admission.pod_security.policy import BASELINE, PRIVILEGED, RESTRICTED, Standard
from kubette.stdx.mappings import get_in


class Violation(NamedTuple):
    """A failed check, with the reason and the parts of the pod that fail it."""

    reason: str
    detail: str

    def __str__(self) -> str:
        return f"{self.reason} ({self.detail})" if self.detail else self.reason


Check = Callable[[k8s.ObjectMeta, k8s.PodSpec], Violation | None]
_Context = k8s.PodSecurityContext | k8s.SecurityContext


class Revision(NamedTuple):
    """A check as it is from a minor release on. `overrides` are baseline checks that it makes needless."""

    since: int
    check: Check
    overrides: tuple[str, ...] = ()


def _context(owner: k8s.PodSpec | k8s.Container) -> _Context:
    """Return the security context of a pod's spec or of a container."""
    return owner.get("securityContext") or {}


def _quoted(items: Iterable[str]) -> str:
    return ", ".join(f'"{item}"' for item in items)


def _plural(noun: str, items: Iterable[str]) -> str:
    return noun if len(list(items)) == 1 else noun + "s"


def _named(noun: str, items: Iterable[str]) -> str:
    """Return a phrase such as `container "a"` or `containers "a", "b"`."""
    items = list(items)
    return f"{_plural(noun, items)} {_quoted(items)}"


def _bad_containers(spec: k8s.PodSpec, is_bad: Callable[[k8s.Container], bool]) -> list[str]:
    return [container["name"] for container in all_containers(spec) if is_bad(container)]


def _setters(spec: k8s.PodSpec, is_bad: Callable[[_Context], bool]) -> list[str]:
    """Name the owners of the bad security contexts, as in `pod` and `containers "a", "b"`."""
    names = _bad_containers(spec, lambda container: is_bad(_context(container)))
    return (["pod"] if is_bad(_context(spec)) else []) + ([_named("container", names)] if names else [])


def _contexts(spec: k8s.PodSpec) -> Iterator[_Context]:
    yield _context(spec)
    for container in all_containers(spec):
        yield _context(container)


def _is_windows(spec: k8s.PodSpec) -> bool:
    return get_in(spec, "os", "name") == "windows"


def _has_own_users(spec: k8s.PodSpec) -> bool:
    """Return whether the pod has a user namespace, whose root has no privileges on the host."""
    return spec.get("hostUsers") is False


def _unless(exempt: Callable[[k8s.PodSpec], bool], check: Check) -> Check:
    return lambda metadata, spec: None if exempt(spec) else check(metadata, spec)


def _host_namespaces(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    shared = [f"{field}=true" for field in ("hostNetwork", "hostPID", "hostIPC") if spec.get(field)]
    return Violation("host namespaces", ", ".join(shared)) if shared else None


def _privileged(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    bad = _bad_containers(spec, lambda container: bool(get_in(container, "securityContext", "privileged")))
    return (
        Violation("privileged", f"{_named('container', bad)} must not set securityContext.privileged=true")
        if bad
        else None
    )


_CAPABILITIES = frozenset(
    {
        *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE"),
        *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
    }
)


def _added(container: k8s.Container, allowed: frozenset[str]) -> set[str]:
    """Return the capabilities that a container adds beyond the allowed ones."""
    return set(get_in(container, "securityContext", "capabilities", "add") or ()) - allowed


def _adding(spec: k8s.PodSpec, allowed: frozenset[str]) -> str:
    bad = _bad_containers(spec, lambda container: bool(_added(container, allowed)))
    if not bad:
        return ""
    names = sorted(set().union(*(_added(container, allowed) for container in all_containers(spec))))
    return f"{_named('container', bad)} must not include {_quoted(names)} in securityContext.capabilities.add"


def _capabilities(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    found = _adding(spec, _CAPABILITIES)
    return Violation("non-default capabilities", found) if found else None


def _host_path_volumes(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    bad = [volume["name"] for volume in spec.get("volumes") or () if volume.get("hostPath") is not None]
    return Violation("hostPath volumes", _named("volume", bad)) if bad else None


def _host_ports(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    def ports(container: k8s.Container) -> list[str]:
        return [str(port["hostPort"]) for port in container.get("ports") or () if port.get("hostPort")]

    bad = _bad_containers(spec, lambda container: bool(ports(container)))
    if not bad:
        return None
    found = sorted({port for container in all_containers(spec) for port in ports(container)})
    return Violation(
        "hostPort", f"{_named('container', bad)} {_uses(bad)} {_plural('hostPort', found)} {', '.join(found)}"
    )


def _uses(subjects: list[str]) -> str:
    return "uses" if len(subjects) == 1 else "use"


def _hosts(container: k8s.Container) -> set[str]:
    """Return the hosts that a container's probes and hooks call instead of its pod."""
    probes = [container.get("livenessProbe"), container.get("readinessProbe"), container.get("startupProbe")]
    handlers = probes + [get_in(container, "lifecycle", hook) for hook in ("postStart", "preStop")]
    found = {get_in(handler, way, "host") or "" for handler in handlers for way in ("httpGet", "tcpSocket")}
    return found - {""}


def _probe_hosts(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    bad = sorted(_bad_containers(spec, lambda container: bool(_hosts(container))))
    if not bad:
        return None
    hosts = sorted(set().union(*map(_hosts, all_containers(spec))))
    reason = "probe or lifecycle host"
    return Violation(reason, f"{_named('container', bad)} {_uses(bad)} {_named(reason, hosts)}")


_APPARMOR_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/"


def _apparmor_profile(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    def type_of(context: _Context) -> str | None:
        profile = context.get("appArmorProfile")
        return None if profile is None else profile.get("type") or ""

    def is_bad(context: _Context) -> bool:
        return type_of(context) not in (None, "RuntimeDefault", "Localhost")

    annotations = sorted(
        f"{key}={field_errors.show(value)}"
        for key, value in (metadata.get("annotations") or {}).items()
        if key.startswith(_APPARMOR_ANNOTATION)
        and value not in ("", "runtime/default")
        and not value.startswith("localhost/")
    )
    setters = _setters(spec, is_bad) + ([_plural("annotation", annotations)] if annotations else [])
    if not setters:
        return None
    values = sorted({type_of(context) or "" for context in _contexts(spec) if is_bad(context)}) + annotations
    return Violation(
        _plural("forbidden AppArmor profile", values),
        f"{' and '.join(setters)} must not set AppArmor profile type to {_quoted(values)}",
    )


_SELINUX_TYPES = frozenset({"", "container_t", "container_init_t", "container_kvm_t"})


def _selinux_options(types: frozenset[str]) -> Check:
    def check(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
        def options(context: _Context) -> k8s.SELinuxOptions:
            return context.get("seLinuxOptions") or {}

        def is_bad(context: _Context) -> bool:
            found = options(context)
            return (found.get("type") or "") not in types or bool(found.get("user") or found.get("role"))

        setters = _setters(spec, is_bad)
        if not setters:
            return None
        bad = sorted({options(context).get("type") or "" for context in _contexts(spec)} - types)
        data = [_named("type", bad)] if bad else []
        for field in ("user", "role"):
            is_set = any(options(context).get(field) for context in _contexts(spec))
            if is_set:
                data.append(f"{field} may not be set")
        return Violation(
            "seLinuxOptions", f"{' and '.join(setters)} set forbidden securityContext.seLinuxOptions: {'; '.join(data)}"
        )

    return check


def _proc_mount(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    def mount(container: k8s.Container) -> str:
        return get_in(container, "securityContext", "procMount") or "Default"

    bad = _bad_containers(spec, lambda container: mount(container) != "Default")
    if not bad:
        return None
    values = sorted({mount(container) for container in all_containers(spec)} - {"Default"})
    return Violation(
        "procMount", f"{_named('container', bad)} must not set securityContext.procMount to {_quoted(values)}"
    )


_SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_CONTAINER = "container.seccomp.security.alpha.kubernetes.io/"
_SECCOMP_TYPES = ("RuntimeDefault", "Localhost")


def _seccomp_annotations(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    """Check the seccomp annotations, which held the profile before v1.19."""
    annotations = metadata.get("annotations") or {}
    keys = {_SECCOMP_POD, *(_SECCOMP_CONTAINER + container["name"] for container in all_containers(spec))}
    bad = sorted(
        f"{key}={field_errors.show(annotations[key])}"
        for key in keys & annotations.keys()
        if annotations[key] not in ("runtime/default", "docker/default")
        and not annotations[key].startswith("localhost/")
    )
    return Violation("seccompProfile", f"forbidden {_plural('annotation', bad)} {', '.join(bad)}") if bad else None


def _seccomp_type(context: _Context) -> str | None:
    profile = context.get("seccompProfile")
    return None if profile is None else profile.get("type") or ""


def _seccomp_profile(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    def is_bad(context: _Context) -> bool:
        return _seccomp_type(context) not in (None, *_SECCOMP_TYPES)

    setters = _setters(spec, is_bad)
    if not setters:
        return None
    values = sorted({_seccomp_type(context) or "" for context in _contexts(spec) if is_bad(context)})
    return Violation(
        "seccompProfile",
        f"{' and '.join(setters)} must not set securityContext.seccompProfile.type to {_quoted(values)}",
    )


_SYSCTLS = frozenset(
    {
        *("kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.tcp_syncookies"),
        *("net.ipv4.ping_group_range", "net.ipv4.ip_unprivileged_port_start"),
    }
)
# The sysctls that became safe later, by release.
_SYSCTLS_SINCE: dict[int, frozenset[str]] = {
    27: frozenset({"net.ipv4.ip_local_reserved_ports"}),
    29: frozenset(
        f"net.ipv4.tcp_{name}" for name in ("keepalive_time", "fin_timeout", "keepalive_intvl", "keepalive_probes")
    ),
    32: frozenset({"net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"}),
    37: frozenset({"net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat"}),
}


def _sysctls(minor: int) -> Check:
    allowed = _SYSCTLS.union(*(names for since, names in _SYSCTLS_SINCE.items() if since <= minor))

    def check(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
        bad = [one["name"] for one in get_in(spec, "securityContext", "sysctls") or () if one["name"] not in allowed]
        return Violation("forbidden sysctls", ", ".join(bad)) if bad else None

    return check


def _windows_host_process(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    setters = _setters(spec, lambda context: bool(get_in(context, "windowsOptions", "hostProcess")))
    return (
        Violation(
            "hostProcess", f"{' and '.join(setters)} must not set securityContext.windowsOptions.hostProcess=true"
        )
        if setters
        else None
    )


def _privilege_escalation(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    bad = _bad_containers(
        spec, lambda container: get_in(container, "securityContext", "allowPrivilegeEscalation") is not False
    )
    detail = f"{_named('container', bad)} must set securityContext.allowPrivilegeEscalation=false"
    return Violation("allowPrivilegeEscalation != false", detail) if bad else None


def _drops_all(container: k8s.Container) -> bool:
    return "ALL" in (get_in(container, "securityContext", "capabilities", "drop") or ())


def _unrestricted_capabilities(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    keeping = _bad_containers(spec, lambda container: not _drops_all(container))
    details = [f'{_named("container", keeping)} must set securityContext.capabilities.drop=["ALL"]'] if keeping else []
    adding = _adding(spec, frozenset({"NET_BIND_SERVICE"}))
    details += [adding] if adding else []
    return Violation("unrestricted capabilities", "; ".join(details)) if details else None


_VOLUMES = frozenset(
    {
        "configMap",
        "csi",
        "downwardAPI",
        "emptyDir",
        "ephemeral",
        "image",
        "persistentVolumeClaim",
        "projected",
        "secret",
    }
)


def _volume_types(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    types = {}
    for volume in spec.get("volumes") or ():
        types[volume["name"]] = {field for field, value in volume.items() if field != "name" and value is not None}
    # without a source it is an emptyDir
    bad = {name: found for name, found in types.items() if found and not found & _VOLUMES}
    if not bad:
        return None
    values = sorted(set().union(*bad.values()))
    names = list(bad)
    return Violation(
        "restricted volume types",
        f"{_named('volume', names)} {_uses(names)} {_named('restricted volume type', values)}",
    )


def _implicit(spec: k8s.PodSpec, is_said: Callable[[_Context], bool]) -> list[str]:
    """Return the containers for which neither their own security context nor the pod's has the setting."""
    return [] if is_said(_context(spec)) else _bad_containers(spec, lambda container: not is_said(_context(container)))


def _run_as_non_root(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    reason = "runAsNonRoot != true"
    setters = _setters(spec, lambda context: context.get("runAsNonRoot") is False)
    if setters:
        return Violation(reason, f"{' and '.join(setters)} must not set securityContext.runAsNonRoot=false")
    silent = _implicit(spec, lambda context: context.get("runAsNonRoot") is True)
    return (
        Violation(reason, f"pod or {_named('container', silent)} must set securityContext.runAsNonRoot=true")
        if silent
        else None
    )


def _run_as_user(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    setters = _setters(spec, lambda context: context.get("runAsUser") == 0)
    return Violation("runAsUser=0", f"{' and '.join(setters)} must not set runAsUser=0") if setters else None


def _seccomp_is_set(metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> Violation | None:
    found = _seccomp_profile(metadata, spec)
    if found:
        return found
    silent = _implicit(spec, lambda context: _seccomp_type(context) in _SECCOMP_TYPES)
    wanted = 'must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"'
    return Violation("seccompProfile", f"pod or {_named('container', silent)} {wanted}") if silent else None


_CHECKS: dict[str, dict[str, tuple[Revision, ...]]] = {
    BASELINE: {
        "appArmorProfile": (Revision(0, _apparmor_profile),),
        "capabilities_baseline": (Revision(0, _capabilities),),
        "hostNamespaces": (Revision(0, _host_namespaces),),
        "hostPathVolumes": (Revision(0, _host_path_volumes),),
        "hostPorts": (Revision(0, _host_ports),),
        "hostProbesAndHostLifecycle": (Revision(34, _probe_hosts),),
        "privileged": (Revision(0, _privileged),),
        "procMount": (Revision(0, _proc_mount), Revision(35, _unless(_has_own_users, _proc_mount))),
        "seLinuxOptions": (
            Revision(0, _selinux_options(_SELINUX_TYPES)),
            Revision(31, _selinux_options(_SELINUX_TYPES | {"container_engine_t"})),
        ),
        "seccompProfile_baseline": (Revision(0, _seccomp_annotations), Revision(19, _seccomp_profile)),
        "sysctls": tuple(Revision(since, _sysctls(since)) for since in (0, *_SYSCTLS_SINCE)),
        "windowsHostProcess": (Revision(0, _windows_host_process),),
    },
    RESTRICTED: {
        "allowPrivilegeEscalation": (
            Revision(8, _privilege_escalation),
            Revision(25, _unless(_is_windows, _privilege_escalation)),
        ),
        "capabilities_restricted": (
            Revision(22, _unrestricted_capabilities, ("capabilities_baseline",)),
            Revision(25, _unless(_is_windows, _unrestricted_capabilities), ("capabilities_baseline",)),
        ),
        "procMount_restricted": (Revision(35, _proc_mount, ("procMount",)),),
        "restrictedVolumes": (Revision(0, _volume_types, ("hostPathVolumes",)),),
        "runAsNonRoot": (Revision(0, _run_as_non_root), Revision(35, _unless(_has_own_users, _run_as_non_root))),
        "runAsUser": (Revision(23, _run_as_user), Revision(35, _unless(_has_own_users, _run_as_user))),
        "seccompProfile_restricted": (
            Revision(19, _seccomp_is_set, ("seccompProfile_baseline",)),
            Revision(25, _unless(_is_windows, _seccomp_is_set), ("seccompProfile_baseline",)),
        ),
    },
}


@cache
def _checks(level: str, minor: int) -> tuple[Check, ...]:
    """Return a level's checks in the order of their messages: baseline first, then by name."""
    chosen: dict[str, Revision] = {}
    for each in (BASELINE, RESTRICTED) if level == RESTRICTED else (BASELINE,):
        for name, revisions in _CHECKS[each].items():
            valid = [revision for revision in revisions if revision.since <= minor]
            if valid:
                chosen[name] = valid[-1]
    overridden = {name for revision in chosen.values() for name in revision.overrides}
    return tuple(revision.check for name, revision in chosen.items() if name not in overridden)


def violations(standard: Standard, release_minor: int, metadata: k8s.ObjectMeta, spec: k8s.PodSpec) -> list[Violation]:
    """Return the pod's violations of a standard. A version later than the release counts as the release's own."""
    if standard.level == PRIVILEGED:
        return []
    minor = release_minor if standard.minor is None else min(standard.minor, release_minor)
    found = (check(metadata, spec) for check in _checks(standard.level, minor))
    return [one for one in found if one is not None]
