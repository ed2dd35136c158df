"""The files cpu_manager_state and memory_manager_state. Every kubelet has them, and so notices a changed policy."""

import json
from pathlib import Path

from kubette.apimachinery.objects import Object
from kubette.component_base import logs
from kubette.component_base.run import StartupError
from kubette.stdx import files, system_errors

log = logs.logger(__name__)

_WITHOUT_POLICY: dict[str, Object] = {
    "CPU": {"policyName": "none", "defaultCpuSet": "", "checksum": 1353318690},
    "memory": {"policyName": "None", "machineState": {}, "checksum": 4236770233},
}


class StateFile:
    """The state file of one manager. `manager` is `CPU` or `memory`."""

    def __init__(self, root_dir: str, manager: str) -> None:
        self._manager = manager
        self._path = Path(root_dir, f"{manager.lower()}_manager_state")
        self._written: Object = {}

    def read(self, policy: str) -> Object:
        """Return the state, which is empty on a new node. Raises StartupError."""
        try:
            # The file of a node without a policy is not synced, so a crash of the host may leave it empty.
            state: Object = json.loads(self._path.read_bytes() or "{}")
            stored = state.get("policyName", policy)
        except FileNotFoundError:
            return {}
        except OSError as error:
            raise self.unusable(system_errors.cause(error)) from None
        except (ValueError, AttributeError):
            raise self.unusable() from None
        if stored != policy:
            prefix = "[memorymanager] " if self._manager == "memory" else ""
            raise self.unusable(f'{prefix}configured policy "{policy}" differs from state checkpoint policy "{stored}"')
        return state

    def write(self, state: Object, durable: bool = True) -> None:
        """Write the state. As upstream, a kubelet whose disk is full keeps running without the file."""
        if state == self._written:
            return
        try:
            files.write_atomic(self._path, json.dumps(state, separators=(",", ":")), 0o600, durable)
        except OSError as error:
            log.error("Failed to store state to checkpoint", err=error)
        else:
            self._written = state

    def start_without_policy(self) -> None:
        """Record that this manager has no policy. Raises StartupError if the node has had a policy."""
        state = _WITHOUT_POLICY[self._manager]
        if not self.read(state["policyName"]):
            self.write(state, durable=False)

    def unusable(self, cause: str = "checkpoint is corrupted") -> StartupError:
        return self.failure(
            f"could not restore state from checkpoint: {cause}, please drain this node and delete the {self._manager} "
            f'manager checkpoint file "{self._path}" before restarting Kubelet'
        )

    def failure(self, cause: str) -> StartupError:
        return StartupError(f"Failed to start ContainerManager: start {self._manager.lower()} manager error: {cause}")
