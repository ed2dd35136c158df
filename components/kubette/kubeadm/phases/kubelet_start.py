"""Phase kubelet-start: the kubelet's configuration, and its unit started by systemctl."""

import asyncio
import json
import socket
from pathlib import Path

from kubette.component_base import version
from kubette.kubeadm.configuration import kubelet_config
from kubette.kubeadm.host import helper_programs
from kubette.kubeadm.phases import kubeconfig
from kubette.kubeadm.phases.context import Context, PhaseError, write_yaml
from kubette.stdx import files, go_yaml, input_files

FLAGS = "kubeadm-flags.env"
INSTANCE = "instance-config.yaml"
_SYSTEMCTL_TIMEOUT_S = 30.0


def write(context: Context) -> None:
    """Write config.yaml and kubeadm-flags.env."""
    directory = context.kubelet_dir
    directory.mkdir(parents=True, exist_ok=True)
    minor = version.minor()
    flags = kubelet_config.kubeadm_flags_env(
        context.cluster,
        context.local,
        minor,
        hostname=socket.gethostname().lower(),
        control_plane=context.control_plane,
    )
    write_flags(context, flags)
    if context.has_instance_config:
        write_instance(context)
    write_config(context)


def write_config(context: Context) -> None:
    path = context.kubelet_dir / "config.yaml"
    document = context.machines_kubelet_document()
    context.say(f'[kubelet-start] Writing kubelet configuration to file "{path}"')
    write_yaml(path, document, mode=0o644)


def read_flags(directory: Path) -> str:
    """Return kubeadm-flags.env, or an empty string if it is missing, which the kubelet's unit allows."""
    path = directory / FLAGS
    return path.read_text() if path.exists() else ""


def write_flags(context: Context, environment: str) -> None:
    path = context.kubelet_dir / FLAGS
    context.say(f'[kubelet-start] Writing kubelet environment file with flags to file "{path}"')
    files.write_atomic(path, environment, durable=True)


def write_instance(context: Context) -> None:
    path = context.kubelet_dir / INSTANCE
    context.say(f'[kubelet-start] Writing kubelet configuration to file "{path}"')
    fields = kubelet_config.instance(context.local)
    files.write_atomic(path, "".join(f"{name}: {json.dumps(value)}\n" for name, value in fields.items()), durable=True)


async def systemctl(verb: str, unit: str) -> None:
    """Run systemctl. A failure raises PhaseError with its output."""
    async with asyncio.timeout(_SYSTEMCTL_TIMEOUT_S):
        code, output = await helper_programs.run("systemctl", verb, unit)
    if code:
        raise PhaseError("kubelet-start", f"couldn't {verb} the {unit} service: {output.strip()}")


async def move_to_its_server(context: Context) -> None:
    """Point a control plane's kubelet at its own API server, if it should use that and still uses the shared one."""
    path = context.kubernetes_dir / "kubelet.conf"
    document = go_yaml.load(input_files.read(path))
    found = document["clusters"][0]["cluster"]
    wanted = kubeconfig.server_of(context, path.name)
    if found["server"] != wanted and found["server"] == f"https://{context.local.endpoint(context.cluster)}":
        found["server"] = wanted
        write_yaml(path, document)
        await systemctl("restart", "kubelet")


async def run(context: Context) -> None:
    """Write the kubelet's configuration, and restart the kubelet that has been waiting for it."""
    write(context)
    if context.dry_run:
        return
    context.say("[kubelet-start] Starting the kubelet")
    await systemctl("restart", "kubelet")
