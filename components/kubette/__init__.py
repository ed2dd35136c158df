"""kubette: a small Kubernetes that behaves like a big one.

    import kubette

    with kubette.Cluster.create(workers=1) as cluster:
        print(cluster.kubectl("get", "nodes"))

Every process of a cluster imports this package, so the public names are imported only when they are used.
"""

_EXPORTS = {
    "Cluster": "kubette.library.cluster",
    "ClusterConfig": "kubette.cluster.config",
    "Machine": "kubette.library.machine",
    "MachineConfig": "kubette.cluster.machine_config",
    "Checkpoint": "kubette.library.checkpoint",
    "Chaos": "kubette.tools.chaos.api",
    "Fault": "kubette.tools.chaos.api",
    "Loss": "kubette.tools.chaos.api",
    "Untested": "kubette.tools.chaos.api",
    "Clock": "kubette.cluster.clock.api",
    "Program": "kubette.library.programs",
    "Kubectl": "kubette.library.programs",
    "Started": "kubette.library.programs",
    "Events": "kubette.library.events",
    "Event": "kubette.library.events",
    "rehearse": "kubette.library.rehearsing",
    "Report": "kubette.rehearsal.report",
    "Finding": "kubette.rehearsal.findings",
    "KubetteError": "kubette.stdx.errors",
    "ClusterError": "kubette.cluster.errors",
    "ConfigError": "kubette.cluster.errors",
    "NotReadyError": "kubette.cluster.errors",
    "PhaseError": "kubette.cluster.errors",
    "ProgramError": "kubette.cluster.errors",
    "ChaosError": "kubette.tools.chaos.names",
    "ApiError": "kubette.apimachinery.status",
    "WaitTimeoutError": "kubette.library.timeouts",
    "ProgramTimeoutError": "kubette.library.timeouts",
}
__all__ = [
    "ApiError",
    "Chaos",
    "ChaosError",
    "Checkpoint",
    "Clock",
    "Cluster",
    "ClusterConfig",
    "ClusterError",
    "ConfigError",
    "Event",
    "Events",
    "Fault",
    "Finding",
    "Kubectl",
    "KubetteError",
    "Loss",
    "Machine",
    "MachineConfig",
    "NotReadyError",
    "PhaseError",
    "Program",
    "ProgramError",
    "ProgramTimeoutError",
    "Report",
    "Started",
    "Untested",
    "WaitTimeoutError",
    "rehearse",
]

TYPE_CHECKING = False  # Type checkers treat this name as true, and importing `typing` would slow every start.
if TYPE_CHECKING:
    from kubette.apimachinery.status import ApiError
    from kubette.cluster.clock.api import Clock
    from kubette.cluster.config import ClusterConfig
    from kubette.cluster.errors import ClusterError, ConfigError, NotReadyError, PhaseError, ProgramError
    from kubette.cluster.machine_config import MachineConfig
    from kubette.library.checkpoint import Checkpoint
    from kubette.library.cluster import Cluster
    from kubette.library.events import Event, Events
    from kubette.library.machine import Machine
    from kubette.library.programs import Kubectl, Program, Started
    from kubette.library.rehearsing import rehearse
    from kubette.library.timeouts import ProgramTimeoutError, WaitTimeoutError
    from kubette.rehearsal.findings import Finding
    from kubette.rehearsal.report import Report
    from kubette.stdx.errors import KubetteError
    from kubette.tools.chaos.api import Chaos, Fault, Loss, Untested
    from kubette.tools.chaos.names import ChaosError

    __version__: str
else:

    def __getattr__(name: str) -> object:
        if name == "__version__":
            from kubette.stdx import package

            return package.VERSION
        if name not in _EXPORTS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        import importlib

        return getattr(importlib.import_module(_EXPORTS[name]), name)

    def __dir__() -> list[str]:
        return sorted([*globals(), *_EXPORTS, "__version__"])
