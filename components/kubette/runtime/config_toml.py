"""Reads config.toml with the files that it imports, and turns their values into the runtime's settings."""

import glob
from pathlib import Path
from typing import Any

from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.containerd import document, known
from kubette.component_base.configuration.containerd.document import (
    HANDLERS,
    IMAGES,
    REGISTRY,
    RUNTIME,
    SERVER,
    Keys,
    Values,
)
from kubette.oci import credentials, errors, hosts
from kubette.runtime import config
from kubette.runtime.image.registries import Registries
from kubette.runtime.launch import launch_spec
from kubette.stdx import go_urls

PATH = "/etc/containerd/config.toml"
_SYSCTL_SWITCHES = {
    "net.ipv4.ip_unprivileged_port_start": "enable_unprivileged_ports",
    "net.ipv4.ping_group_range": "enable_unprivileged_icmp",
}


def read(path: Path) -> Values:
    """Return what the files set. A later file wins. Raises ValueError."""
    values: Values = {}
    queue = [path.resolve()]
    for file in queue:  # The loop also visits what it appends.
        try:
            own = document.parse(config_file.read_text(file))
        except (ValueError, config_file.ConfigFileError) as error:
            raise ValueError(f"failed to load TOML from {file}: {error}") from error
        values |= own
        queue += [other for other in _imported(file, own.get(("imports",))) if other not in queue]
    return values


def _imported(file: Path, patterns: object) -> list[Path]:
    found = []
    for pattern in patterns if isinstance(patterns, list) else ():
        path = str(file.parent / str(pattern))
        found += sorted(glob.glob(path)) if "*" in path else [path]
    return [Path(path).resolve() for path in found]


def settings(given: Values) -> config.Settings:
    """Return the settings that these values give. Raises ValueError for values that the runtime cannot honour."""
    known.check(given)
    values: dict[Keys, Any] = known.DEFAULTS | given
    state = Path(values["state",])
    default_handler = values[*RUNTIME, "containerd", "default_runtime_name"]
    handlers = {name: known.handler_refusal(values, name) for name in document.names_in(values, HANDLERS)}
    single_directory = values[*RUNTIME, "cni", "bin_dir"]
    cni_programs = [single_directory] if single_directory else values[*RUNTIME, "cni", "bin_dirs"]
    is_below_state = values[*RUNTIME, "netns_mounts_under_state_dir"]
    sysctls = [name for name, switch in _SYSCTL_SWITCHES.items() if values[*RUNTIME, switch]]
    port = values[*SERVER, "stream_server_port"] or "0"
    if not port.isdecimal() or int(port) > 65535:
        raise ValueError(f'invalid stream_server_port "{port}"')
    is_enabled = {IMAGES[1], RUNTIME[1], SERVER[1]}.isdisjoint(values["disabled_plugins",])
    return config.Settings(
        address=values["grpc", "address"].removeprefix("unix://"),
        state=state,
        cni_configuration=Path(values[*RUNTIME, "cni", "conf_dir"]),
        network_namespaces=state / SERVER[1] / "netns" if is_below_state else Path("/run/netns"),
        cni_programs=(*(Path(str(name)) for name in cni_programs), *config.CNI_PROGRAMS_OF_HOST),
        serves_cri=is_enabled and not known.plugin_failure(given),
        socket_owner=(values["grpc", "uid"], values["grpc", "gid"]),
        request_bytes_max=values["grpc", "max_recv_message_size"],
        response_bytes_max=values["grpc", "max_send_message_size"],
        oom_score=values["oom_score",],
        streaming_port=int(port),
        handlers={"": "", **handlers},
        uses_systemd_cgroups=values.get((*HANDLERS, default_handler, "options", "SystemdCgroup"), False),
        sandbox_image=str(given.get((*IMAGES, "pinned_images", "sandbox"), "")),
        pod_sysctls={name: launch_spec.POD_SYSCTLS[name] for name in sysctls},
        has_cdi=values[*RUNTIME, "enable_cdi"],
        cdi_directories=tuple(Path(str(name)) for name in values[*RUNTIME, "cdi_spec_dirs"]),
        registries=_registries(values),
    )


def _registries(values: dict[Keys, Any]) -> Registries:
    directories = tuple(Path(name) for name in values[*REGISTRY, "config_path"].split(":") if name)
    mirrors = {}
    for name in document.names_in(values, (*REGISTRY, "mirrors")):
        mirrors[name] = [str(url) for url in values.get((*REGISTRY, "mirrors", name, "endpoint"), ())]
    logins = {}
    for name in document.names_in(values, (*REGISTRY, "auths")):
        logins[go_urls.parse_or_empty(name).netloc or name] = _login(values, (*REGISTRY, "auths", name))
    for name in document.names_in(values, (*REGISTRY, "configs")):
        logins[name] = _login(values, (*REGISTRY, "configs", name, "auth"))
    return Registries(directories or hosts.FOLDERS, mirrors, logins)


def _login(values: Values, table: Keys) -> credentials.Credentials:
    entry = {keys[0]: value for keys, value in document.below(values, table).items()}
    try:
        return credentials.of_entry(entry)
    except errors.ImageError as error:
        raise ValueError(f"{document.dotted(table)}: {error}") from error
