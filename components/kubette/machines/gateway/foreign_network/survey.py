"""Reads which network plugin a machine has, and which kernel modules the host lacks."""

import contextlib
import json
import os
from pathlib import Path

from kubette.machines.commands import kmod
from kubette.machines.disk.outside_view import Disk
from kubette.machines.gateway.foreign_network.plan import Installation
from kubette.machines.spec import Machine
from kubette.stdx import ip_family, shell_quoting

_CONFIGURATIONS = "/etc/cni/net.d"
_BUILT_IN = "kubette"


def read_installation(machine: Machine, root: Path, init_pid: int | None) -> Installation | None:
    """Return the machine's plugin, or None if it has the built-in network or no usable one."""
    disk = Disk(root)
    plugin = _first_plugin(disk)
    if not plugin:
        return None
    reserved = _names_in(disk, f"/var/lib/cni/networks/{_BUILT_IN}")
    if init_pid:  # With the real containerd, the addresses are not kept on the disk.
        reserved += _names_in(Disk(Path(f"/proc/{init_pid}/root")), f"/run/cni/{_BUILT_IN}")
    return Installation(machine, plugin, frozenset(filter(ip_family.is_address, reserved)))


def _first_plugin(disk: Disk) -> str:
    for name in _names_in(disk, _CONFIGURATIONS):
        if not name.endswith((".conf", ".conflist", ".json")):
            continue
        try:
            network = json.loads(disk.text(f"{_CONFIGURATIONS}/{name}"))
            plugin = str(network.get("plugins", [network])[0]["type"])
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            return ""  # The runtime says what is wrong with the file.
        if not plugin.startswith("multus"):  # Multus leaves a pod's first interface to the next file.
            return "" if network.get("name") == _BUILT_IN else plugin
    return ""


def _names_in(disk: Disk, directory: str) -> list[str]:
    with contextlib.suppress(OSError):
        return sorted(os.listdir(disk.path(directory)))
    return []


def advice_on_module(module: str, root: Path = Path("/")) -> str:
    """Return what the user must do so that machines have a kernel module, or an empty string."""
    if kmod.has_feature(module, root):
        return ""
    load = shell_quoting.command("sudo modprobe", module)
    if module not in kmod.listed(root, "modules.dep"):
        return f"The host's kernel lacks the module {module}. Install a kernel that has it, and run `{load}` there"
    if module != "br_netfilter":
        return ""  # The kernel loads the others by itself when they are first used.
    return f"The host's kernel has not loaded the module {module}, and a machine cannot. Run `{load}` on the host"
