"""Chooses who attaches a sandbox. As in containerd, the first file of /etc/cni/net.d by name decides.

The built-in network does the work of its own file without a process. Plugins that were appended to that file, as a
service mesh appends its own, are called after it. Any other file is left to its plugins.
"""

import asyncio
import dataclasses
import json
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.cri import api_pb2
from kubette.runtime import config
from kubette.runtime.errors import CriError
from kubette.runtime.network import host_ports, ipam, pod_network
from kubette.runtime.network.pod_network import PodNetwork
from kubette.runtime.pods import records
from kubette.stdx import input_files

if TYPE_CHECKING:
    from kubette.runtime.cni.attachment import Attachment
    from kubette.runtime.cni.protocol import Network

_BUILT_IN_PLUGINS = ("bridge", "portmap")


@dataclass(frozen=True, slots=True)
class _Choice:
    is_built_in: bool
    plugins: "Network | None" = None


class Networks:
    def __init__(self, built_in: PodNetwork, settings: config.Settings) -> None:
        self._built_in = built_in
        self._settings = settings

    def refusal(self) -> str:
        """Return why the node's network is not ready, or nothing if it is."""
        if pod_network.first_configuration(self._settings.cni_configuration) is None:
            return pod_network.NOT_READY
        try:
            self._choose()
        except CriError as error:
            return f"Network plugin returns error: {error}"
        return ""

    async def attach(self, sandbox: records.Sandbox) -> str:
        """Return the sandbox's address. After a CriError or an OSError, `detach` takes back what was done."""
        choice = self._choose()
        namespace = sandbox.status.network_namespace
        address = self._built_in.attach(sandbox.id, namespace, _ports(sandbox.config)) if choice.is_built_in else ""
        if choice.plugins is None:
            return address
        from kubette.runtime.cni.protocol import CniError

        if not choice.is_built_in:
            self._protect_built_in_addresses(choice.plugins)
        previous = self._built_in.result(sandbox.id, namespace, address) if choice.is_built_in else None
        try:
            return await self._attachment(sandbox).add(choice.plugins, previous)
        except CniError as error:
            raise CriError("UNKNOWN", str(error)) from error

    async def detach(self, sandbox: records.Sandbox) -> None:
        """Undo what `attach` did, whichever network is first by now. Raises CriError."""
        if self._record(sandbox).exists():
            from kubette.runtime.cni.protocol import CniError

            current = None if self.refusal() else self._choose().plugins
            try:
                await self._attachment(sandbox).delete(current)
            except CniError as error:
                raise CriError("UNKNOWN", f'failed to destroy network for sandbox "{sandbox.id}": {error}') from error
        # The kernel takes tens of milliseconds to delete an interface, but it can delete many in that time.
        await asyncio.to_thread(self._built_in.unplug, sandbox.id, _ports(sandbox.config))
        self._built_in.release(sandbox.id)

    def _protect_built_in_addresses(self, network: "Network") -> None:
        """Keep the addresses of older pods from a plugin that uses the node's range too.

        On a real server, no pod runs before the first plugin. Here CoreDNS does, and Flannel would reuse its address.
        """
        if directory := network.host_local_directory(str(self._settings.cni_state)):
            ipam.show_reservations(self._settings.cni_state / pod_network.NAME, Path(directory))

    def _choose(self) -> _Choice:
        """Read the first network file, and decide whether its plugins are needed.

        Raises CriError if no file can be used.
        """
        path = pod_network.first_configuration(self._settings.cni_configuration)
        if path is None:
            raise CriError("UNKNOWN", "cni plugin not initialized")
        is_built_in = path.name == pod_network.FILE_NAME and bool(self._built_in.pod_cidr())
        if is_built_in and not _has_appended_plugins(path):
            return _Choice(is_built_in)
        network = _read(path)
        if is_built_in:
            appended = tuple(plugin for plugin in network.plugins if plugin["type"] not in _BUILT_IN_PLUGINS)
            network = dataclasses.replace(network, plugins=appended)
        return _Choice(is_built_in, network)

    def _record(self, sandbox: records.Sandbox) -> Path:
        return self._settings.cri_root / "attachments" / f"{sandbox.id}.json"

    def _attachment(self, sandbox: records.Sandbox) -> "Attachment":
        from kubette.runtime.cni.attachment import Attachment

        own, *of_host = self._settings.cni_programs
        directories = [own, *filter(Path.is_dir, of_host)]
        namespace = sandbox.status.network_namespace
        return Attachment(sandbox.id, sandbox.config, namespace, directories, self._record(sandbox))


def _has_appended_plugins(path: Path) -> bool:
    try:
        plugins = json.loads(input_files.read(path))["plugins"]
        return any(plugin["type"] not in _BUILT_IN_PLUGINS for plugin in plugins)
    except (OSError, ValueError, LookupError, TypeError):
        return True  # The full parser says what is wrong.


def _read(path: Path) -> "Network":
    from kubette.runtime.cni import protocol

    try:
        return protocol.parse_network(input_files.read(path).decode(), is_list=path.suffix == ".conflist")
    except (OSError, ValueError, protocol.CniError) as error:
        raise CriError("UNKNOWN", f"cni plugin not initialized: failed to load {path}: {error}") from error


def _ports(sandbox_config: api_pb2.PodSandboxConfig) -> list[host_ports.Port]:
    return [
        {
            "protocol": api_pb2.Protocol.Name(port.protocol),
            "host_port": port.host_port,
            "container_port": port.container_port,
            "host_ip": port.host_ip,
        }
        for port in sandbox_config.port_mappings
        if port.host_port
    ]
