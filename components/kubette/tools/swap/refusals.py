"""Pure: the swaps that are refused before anything is stopped, because they would cost pods or data."""

from kubette.component_base.installation import foreign_program
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines import spec
from kubette.stdx.clock_setting import Setting


def of_component(cluster: spec.Cluster, component: str) -> str:
    """Return why this component cannot be swapped in this cluster, or an empty string."""
    if component not in foreign_program.COMPONENTS:
        return f"the components are {', '.join(foreign_program.COMPONENTS)}"
    if component in foreign_program.NODE and component not in cluster.upstream_programs:
        left = "restart the pods" if component == "kubelet" else "leave the packet rules"
        return (
            f"another {component} would {left} of kubette's; "
            "it can be swapped in a cluster that was created with --upstream and --runtime=containerd"
        )
    return ""


def of_clock(machine: str, clock: Setting) -> str:
    """Return why a foreign program cannot run by this machine's clock, or an empty string."""
    if clock.lead_s or clock.speed != 1 or clock.skew_s or clock.drift:
        return f"the clock of {machine} has been moved, which only kubette's own components can follow"
    return ""


def of_etcd(running_version: str, program: ForeignProgram, is_probed_at_livez: bool) -> str:
    """Return why this program cannot take over from an etcd of that version, or an empty string."""
    running = tuple(int(number) for number in running_version.split(".")[:2] if number.isdecimal())
    if program.release and program.release[:2] < running:
        return (
            f"etcd {program.version} cannot read the data of etcd {running_version}; "
            "to run it, create a cluster with --upstream"
        )
    if is_probed_at_livez and foreign_program.lacks_livez(program):
        return f"etcd {program.version} does not serve /livez, so the kubelet would keep killing it"
    return ""
