"""Pure: the containers of a pod, with probes, hooks and ports (upstream's `validateContainers` and its siblings)."""

from collections.abc import Mapping
from typing import Any

from kubette.api.pod_spec import environment_validation, resource_validation, security_validation, volume_validation
from kubette.api.pod_spec.container_lists import ContainerList
from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, go_structs, k8s, names, repeated_parts
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx.mappings import get_in

_FOR_EPHEMERAL = frozenset(
    [
        "name",
        "image",
        "command",
        "args",
        "workingDir",
        "envFrom",
        "env",
        "targetContainerName",
        "volumeMounts",
        "volumeDevices",
        "terminationMessagePath",
        "terminationMessagePolicy",
        "imagePullPolicy",
        "securityContext",
        "stdin",
        "stdinOnce",
        "tty",
    ]
)
_ALWAYS = "may not be set for init containers without restartPolicy=Always"
_RESTART_ACTIONS = ("Restart", "RestartAllContainers")
_RESTART_ALL_SINCE_MINOR = 36
_RESTART_RULES_MAX = 20
_EXIT_CODES_MAX = 255
_SIGNALS_OF_WINDOWS = ("SIGKILL", "SIGTERM")
SIGNALS = tuple(
    sorted(
        [
            "SIGABRT",
            "SIGALRM",
            "SIGBUS",
            "SIGCHLD",
            "SIGCLD",
            "SIGCONT",
            "SIGFPE",
            "SIGHUP",
            "SIGILL",
            "SIGINT",
            "SIGIO",
            "SIGIOT",
            "SIGKILL",
            "SIGPIPE",
            "SIGPOLL",
            "SIGPROF",
            "SIGPWR",
            "SIGQUIT",
            "SIGSEGV",
            "SIGSTKFLT",
            "SIGSTOP",
            "SIGSYS",
            "SIGTERM",
            "SIGTRAP",
            "SIGTSTP",
            "SIGTTIN",
            "SIGTTOU",
            "SIGURG",
            "SIGUSR1",
            "SIGUSR2",
            "SIGVTALRM",
            "SIGWINCH",
            "SIGXCPU",
            "SIGXFSZ",
            "SIGRTMIN",
            "SIGRTMAX",
        ]
        + [f"SIGRTMIN+{number}" for number in range(1, 16)]
        + [f"SIGRTMAX-{number}" for number in range(1, 15)]
    )
)


def containers(spec: k8s.PodSpec, volumes: dict[str, k8s.Volume], path: str) -> Errors:
    """Check all three lists of containers. A name must be unique across them."""
    errors: Errors = []
    seen: set[str] = set()
    where = child(path, "containers")
    found = spec.get("containers") or []
    if not found:
        errors.append(field_errors.required(where))
    for index, container in enumerate(found):
        at = child(where, index)
        errors += _container(container, volumes, at, spec) + _unique(container, seen, at) + _life(container, at, spec)
        errors += _restart_policy(container, at)
    errors += _host_ports(found, where)
    where = child(path, "initContainers")
    for index, container in enumerate(spec.get("initContainers") or []):
        at = child(where, index)
        errors += (
            _container(container, volumes, at, spec) + _restart_policy(container, at) + _unique(container, seen, at)
        )
        errors += _host_ports([container], where)
        if container.get("restartPolicy") == "Always":
            errors += _life(container, at, spec)
        else:
            given = [
                name
                for name in ("lifecycle", "livenessProbe", "readinessProbe", "startupProbe")
                if container.get(name) is not None
            ]
            errors += [field_errors.forbidden(child(at, name), _ALWAYS) for name in given]
    where = child(path, "ephemeralContainers")
    regular = set(seen)
    for index, container in enumerate(spec.get("ephemeralContainers") or []):
        errors += _ephemeral_container(container, volumes, child(where, index), seen, regular, spec)
    return errors


def _unique(container: k8s.Container, seen: set[str], path: str) -> Errors:
    name = container.get("name") or ""
    if name in seen:
        return [field_errors.duplicate(child(path, "name"), name)]
    if name:
        seen.add(name)
    return []


def _container(container: k8s.Container, volumes: dict[str, k8s.Volume], path: str, spec: k8s.PodSpec) -> Errors:
    """Check the fields that all containers have."""
    errors: Errors = []
    name = container.get("name") or ""
    errors += field_checks.required_name(name, child(path, "name"), names.dns1123_label)
    if not container.get("image"):
        errors.append(field_errors.required(child(path, "image")))
    errors += field_checks.one_of(
        container.get("terminationMessagePolicy"),
        child(path, "terminationMessagePolicy"),
        ("File", "FallbackToLogsOnError"),
    )
    if container.get("ports"):
        errors += _ports(container["ports"], child(path, "ports"))
    if container.get("env"):
        errors += environment_validation.variables(container["env"], child(path, "env"))
    if container.get("envFrom"):
        errors += environment_validation.sources(container["envFrom"], child(path, "envFrom"))
    errors += volume_validation.mounts(container, volumes, path)
    errors += field_checks.one_of(
        container.get("imagePullPolicy"), child(path, "imagePullPolicy"), ("Always", "IfNotPresent", "Never")
    )
    claims = {one.get("name") for one in spec.get("resourceClaims") or []}
    errors += resource_validation.of_container(container.get("resources") or {}, claims, child(path, "resources"))
    errors += _resize_policy(
        container.get("resizePolicy") or [], spec.get("restartPolicy"), child(path, "resizePolicy")
    )
    host_users = spec.get("hostUsers") is not False
    return errors + security_validation.container_context(
        container.get("securityContext") or {}, child(path, "securityContext"), host_users=host_users
    )


def untrimmed_images(spec: k8s.PodSpec, path: str) -> Errors:
    """Refuse image names with surrounding whitespace. Templates may have them, since some use them as placeholders."""
    errors: Errors = []
    field: ContainerList
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for index, container in enumerate(spec.get(field) or []):
            image = container.get("image") or ""
            if image != image.strip():
                where = child(child(child(path, field), index), "image")
                errors.append(field_errors.invalid(where, image, "must not have leading or trailing whitespace"))
    return errors


def _restart_policy(container: k8s.Container, path: str) -> Errors:
    """Check a container's own restart policy, and its rules by exit code."""
    policy = container.get("restartPolicy")
    rules = container.get("restartPolicyRules") or []
    supported = ("Always", "Never", "OnFailure")
    errors: Errors = []
    if policy is None:
        if not rules:
            return []
        errors.append(
            field_errors.required(
                child(path, "restartPolicy"), "must specify restartPolicy when restart rules are used"
            )
        )
    elif policy not in supported:
        errors.append(field_errors.not_supported(child(path, "restartPolicy"), policy, supported))
    where = child(path, "restartPolicyRules")
    if len(rules) > _RESTART_RULES_MAX:
        errors.append(field_errors.too_many(where, len(rules), _RESTART_RULES_MAX))
    for index, rule in enumerate(rules):
        at = child(where, index)
        codes = rule.get("exitCodes")
        if rule.get("action") not in _RESTART_ACTIONS:
            errors.append(field_errors.not_supported(child(at, "action"), rule.get("action") or "", _RESTART_ACTIONS))
        if codes is None:
            errors.append(field_errors.required(child(at, "exitCodes"), "must be specified"))
            continue
        if codes.get("operator") not in ("In", "NotIn"):
            errors.append(
                field_errors.not_supported(
                    child(at, "exitCodes.operator"), codes.get("operator") or "", ("In", "NotIn")
                )
            )
        if len(codes.get("values") or []) > _EXIT_CODES_MAX:
            errors.append(field_errors.too_many(child(at, "exitCodes.values"), len(codes["values"]), _EXIT_CODES_MAX))
    return errors


def newer_restart_rules(spec: Field, minor: int) -> Errors:
    """Refuse the rules that came with RestartAllContainers in the releases before it."""
    if minor >= _RESTART_ALL_SINCE_MINOR:
        return []
    errors: Errors = []
    for name in ("containers", "initContainers"):
        for container in spec[name]:
            restart_rules = container["restartPolicyRules"]
            if restart_rules and name == "initContainers" and container["restartPolicy"].value == "Always":
                errors += restart_rules.forbidden(
                    "restartPolicyRules are not allowed for init containers with restart policy Always"
                )
                continue
            for rule in restart_rules:
                if rule["action"].value == "RestartAllContainers":
                    errors += rule["action"].not_supported(["Restart"])
    return errors


def _resize_policy(policies: list[k8s.ContainerResizePolicy], restart_policy: str | None, path: str) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, policy in enumerate(policies):
        resource = policy.get("resourceName") or ""
        restart = policy.get("restartPolicy") or ""
        if resource in seen:
            errors.append(field_errors.duplicate(child(path, index), resource))
        seen.add(resource)
        errors += field_checks.one_of(resource, path, ("cpu", "memory"))
        errors += field_checks.one_of(restart, path, ("NotRequired", "RestartContainer"))
        if restart_policy == "Never" and restart != "NotRequired":
            errors.append(
                field_errors.invalid(path, restart, "must be 'NotRequired' when pod `restartPolicy` is 'Never'")
            )
    return errors


def _ephemeral_container(
    container: k8s.EphemeralContainer,
    volumes: dict[str, k8s.Volume],
    path: str,
    seen: set[str],
    regular: set[str],
    spec: k8s.PodSpec,
) -> Errors:
    errors = _container(container, volumes, path, spec) + _unique(container, seen, path)
    target = container.get("targetContainerName")
    if target and target not in regular:
        errors.append(field_errors.not_found(child(path, "targetContainerName"), target))
    text = "cannot be set for an Ephemeral Container"
    errors += [
        field_errors.forbidden(child(path, name), text)
        for name, value in container.items()
        if name not in _FOR_EPHEMERAL and (value or name != "resources")
    ]
    for index, mount in enumerate(container.get("volumeMounts") or []):
        where = child(child(path, "volumeMounts"), index)
        errors += [
            field_errors.forbidden(child(where, name), text) for name in ("subPath", "subPathExpr") if mount.get(name)
        ]
    return errors


def ephemeral_containers(pod: k8s.Pod, old: k8s.Pod) -> Errors:
    """Check an update of the ephemeralcontainers subresource, which may only add containers."""
    spec = Field(pod)["spec"].otherwise({})
    listed = spec["ephemeralContainers"]
    errors: Errors = []
    new = {one["name"].value: one.value for one in listed}
    for container in get_in(old, "spec", "ephemeralContainers") or []:
        found = new.get(container.get("name"))
        if found is None:
            text = f'existing ephemeral containers "{container.get("name")}" may not be removed\n'
            errors += listed.forbidden(text)
        elif not go_structs.same(found, container, "core.EphemeralContainer"):
            text = f'existing ephemeral containers "{container.get("name")}" may not be changed\n'
            errors += listed.forbidden(text)
    return errors


def _life(container: k8s.Container, path: str, spec: k8s.PodSpec) -> Errors:
    """Check the hooks and probes of a container that runs as long as its pod."""
    errors: Errors = []
    grace = spec.get("terminationGracePeriodSeconds")
    lifecycle = container.get("lifecycle") or {}
    for hook in ("postStart", "preStop"):
        if lifecycle.get(hook) is not None:
            errors += _handler(lifecycle[hook], child(path, f"lifecycle.{hook}"), grace)
    if lifecycle.get("stopSignal") is not None:
        errors += _stop_signal(lifecycle["stopSignal"], get_in(spec, "os", "name"), child(path, "lifecycle.stopSignal"))
    for name in ("livenessProbe", "readinessProbe", "startupProbe"):
        if container.get(name) is None:
            continue
        probe = container[name]
        where = child(path, name)
        errors += _probe(probe, where, grace)
        if name == "readinessProbe":
            given = probe.get("terminationGracePeriodSeconds")
            if given is not None:
                errors.append(
                    field_errors.invalid(
                        child(where, "terminationGracePeriodSeconds"), given, "must not be set for readinessProbes"
                    )
                )
        elif probe.get("successThreshold", 1) != 1:
            errors.append(
                field_errors.invalid(child(where, "successThreshold"), probe["successThreshold"], "must be 1")
            )
    return errors


def _stop_signal(signal: str, system: str | None, path: str) -> Errors:
    if system is None:
        return [field_errors.forbidden(path, "may not be set for containers with empty `spec.os.name`")]
    if system not in ("linux", "windows"):  # The name has its own error.
        return []
    supported = _SIGNALS_OF_WINDOWS if system == "windows" else SIGNALS
    return [] if signal in supported else [field_errors.not_supported(path, signal, supported)]


def _probe(probe: k8s.Probe, path: str, grace: int | None) -> Errors:
    errors = _handler(probe, path, grace)
    for name in ("initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"):
        errors += field_checks.not_negative(probe.get(name), child(path, name))
    own = probe.get("terminationGracePeriodSeconds")
    if own is not None and own <= 0:
        errors.append(field_errors.invalid(child(path, "terminationGracePeriodSeconds"), own, "must be greater than 0"))
    return errors


def _handler(handler: Mapping[str, Any], path: str, grace: int | None) -> Errors:
    kinds = [name for name in ("exec", "httpGet", "tcpSocket", "grpc", "sleep") if handler.get(name) is not None]
    if not kinds:
        return [field_errors.required(path, "must specify a handler type")]
    errors: Errors = []
    action = handler[kinds[0]]
    where = child(path, kinds[0])
    match kinds[0]:
        case "exec":
            if not action.get("command"):
                errors.append(field_errors.required(child(where, "command")))
        case "httpGet":
            if not action.get("path"):
                errors.append(field_errors.required(child(where, "path")))
            errors += field_checks.port_or_name(action.get("port"), child(where, "port"))
            if action.get("scheme") not in ("HTTP", "HTTPS"):
                errors.append(
                    field_errors.not_supported(child(where, "scheme"), action.get("scheme"), ("HTTP", "HTTPS"))
                )
            for header in action.get("httpHeaders") or []:
                problems = names.http_header_name(header.get("name") or "")
                errors += [
                    field_errors.invalid(child(where, "httpHeaders"), header.get("name") or "", text)
                    for text in problems
                ]
            errors += _http_protocol(Field(action, where))
        case "tcpSocket":
            errors += field_checks.port_or_name(action.get("port"), child(where, "port"))
        case "grpc":
            problems = names.port_number(action.get("port") or 0)
            errors += [field_errors.invalid(child(where, "port"), action.get("port") or 0, text) for text in problems]
            errors += Field(action, where)["mode"].if_set_one_of("Plaintext", "TLS")
        case "sleep":
            seconds = action.get("seconds") or 0
            if grace is not None and not 0 <= seconds <= grace:
                text = f"must be non-negative and less than terminationGracePeriodSeconds ({grace})"
                errors.append(field_errors.invalid(where, seconds, text))
    return errors + [
        field_errors.forbidden(child(path, name), "may not specify more than 1 handler type") for name in kinds[1:]
    ]


def _http_protocol(action: Field) -> Errors:
    protocol = action["protocol"]
    if protocol.value != "HTTP2":
        return protocol.if_set_one_of("HTTP1", "HTTP2")
    if action["scheme"].value != "HTTP":
        return protocol.invalid("is only supported with HTTP (H2C)")
    return action["host"].invalid('must be empty when `protocol` is "HTTP2"') if action["host"] else []


@repeated_parts.skips_known_valid
def _ports(ports: list[k8s.ContainerPort], path: str) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, port in enumerate(ports):
        where = child(path, index)
        name = port.get("name")
        if name:
            problems = names.port_name(name)
            errors += [field_errors.invalid(child(where, "name"), name, text) for text in problems]
            if not problems and name in seen:
                errors.append(field_errors.duplicate(child(where, "name"), name))
            seen.add(name)
        number = port.get("containerPort") or 0
        if not number:
            errors.append(field_errors.required(child(where, "containerPort")))
        else:
            errors += field_errors.malformed(child(where, "containerPort"), number, names.port_number)
        host_port = port.get("hostPort") or 0
        if host_port:
            errors += field_errors.malformed(child(where, "hostPort"), host_port, names.port_number)
        errors += field_checks.one_of(port.get("protocol"), child(where, "protocol"), field_checks.PROTOCOLS)
    return errors


def ports_on_the_host(spec: k8s.PodSpec, path: str) -> Errors:
    """Check that `hostPort` equals `containerPort` in the host's network.

    A template may omit `hostPort`, and its pods get it as a default.
    """
    errors: Errors = []
    for index, container in enumerate(spec.get("containers") or [] if spec.get("hostNetwork") else []):
        for number, port in enumerate(container.get("ports") or []):
            if port.get("hostPort") and port["hostPort"] != port.get("containerPort"):
                where = f"{child(child(path, 'containers'), index)}.ports[{number}].hostPort"
                text = "must match `containerPort` when `hostNetwork` is true"
                errors.append(field_errors.invalid(where, port["hostPort"], text))
    return errors


def _host_ports(found: list[k8s.Container], path: str) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, container in enumerate(found):
        for number, port in enumerate(container.get("ports") or []):
            if not port.get("hostPort"):
                continue
            text = f"{port.get('protocol')}/{port.get('hostIP') or ''}/{port['hostPort']}"
            if text in seen:
                errors += Field(found, path)[index]["ports"][number]["hostPort"].showing(text).duplicate()
            seen.add(text)
    return errors
