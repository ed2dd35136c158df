"""One sandbox's attachment to a network: ADD through the chain of plugins, and DEL in the reverse order."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.apimachinery.objects import Object
from kubette.component_base import error_text, logs
from kubette.cri import api_pb2
from kubette.runtime.cni import invoke, protocol
from kubette.runtime.cni.protocol import CniError, Network
from kubette.stdx import files

log = logs.logger(__name__)


@dataclass(frozen=True, slots=True)
class Attachment:
    """Attaches one sandbox, and detaches it.

    `record` is a file that keeps the network and its result, because DEL may come after any restart.
    """

    sandbox_id: str
    config: api_pb2.PodSandboxConfig
    namespace: str
    directories: Sequence[Path]
    record: Path

    async def add(self, network: Network, previous: Mapping[str, object] | None = None) -> str:
        """Return the pod's address. `previous` is the result of the built-in network. Raises CniError."""
        values = protocol.capability_values(self.config)
        self._save(network, None)
        result = previous
        address = ""
        for plugin in network.plugins:
            try:
                output = await self._call("ADD", plugin, protocol.plugin_input(network, plugin, values, result))
                result = protocol.parse_result(output)
                if plugin is network.plugins[-1]:
                    address = protocol.pod_address(result)
            except CniError as error:
                cause = protocol.with_advice(str(error))
                raise CniError(f"{protocol.described(plugin)} failed (add): {cause}") from error
        self._save(network, result)
        return address

    async def delete(self, current: Network | None) -> None:
        """Detach the sandbox.

        Raises CniError, unless the attachment was never complete or its network is no longer `current`.
        A plugin that has been uninstalled must not keep its pods from ever going away.
        """
        try:
            saved = json.loads(self.record.read_text())
            network = protocol.parse_network(json.dumps(saved["network"]), is_list=True)
            values = protocol.capability_values(self.config)
        except (OSError, ValueError, LookupError, TypeError, CniError) as error:
            log.warning(
                "Could not read the record of a network attachment",
                path=str(self.record),
                err=error_text.of_document(error),
            )
            self.record.unlink(missing_ok=True)
            return
        must_succeed = saved.get("result") is not None and network == current
        previous = protocol.result_for_deletion(network, saved.get("result"))
        for plugin in reversed(network.plugins):
            try:
                await self._call("DEL", plugin, protocol.plugin_input(network, plugin, values, previous))
            except CniError as error:
                message = f"{protocol.described(plugin)} failed (delete): {error}"
                if must_succeed:
                    raise CniError(message) from error
                log.warning("Failed to destroy network for sandbox", sandbox=self.sandbox_id, err=message)
        self.record.unlink(missing_ok=True)

    def _save(self, network: Network, result: Mapping[str, object] | None) -> None:
        self.record.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(self.record, json.dumps({"network": network.to_json(), "result": result}), 0o600)

    async def _call(self, command: str, plugin: Object, document: bytes) -> bytes:
        variables = {
            "CNI_COMMAND": command,
            "CNI_CONTAINERID": self.sandbox_id,
            "CNI_NETNS": self.namespace if Path(self.namespace).exists() else "",  # A reboot removes the namespace.
            "CNI_IFNAME": protocol.INTERFACE,
            "CNI_ARGS": protocol.arguments(self.sandbox_id, self.config),
            "CNI_PATH": ":".join(map(str, self.directories)),
        }
        return await invoke.run(invoke.find(plugin["type"], self.directories), variables, document)
