"""What `kubette up` and `kubette fork` do last: say where kubectl points now, and what to try next."""

import os

from kubette.cli import kubectl_skew, next_steps
from kubette.cluster import status, surroundings
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.progress import Progress
from kubette.cluster.upstream import report
from kubette.component_base.installation import interpreter
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.machines.host import logout, official_kubectl, seccomp_listener
from kubette.machines.isolation import apparmor
from kubette.oci import network
from kubette.stdx import shell_quoting
from kubette.stdx.terminal import print_out


def users_kubeconfig() -> str:
    """Return the file that gets the context of a cluster."""
    return str(kubeconfig_file.default_path(dict(os.environ)).absolute())


def _is_set_up(cluster_dir: layout.Layout, cluster: spec.Cluster) -> bool:
    disks = (Disk(cluster_dir.machine_root(machine.name)) for machine in cluster.control_planes)
    return any(disk.definition("kube-apiserver") for disk in disks)


def describe(cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress, before: str) -> None:
    """Print the next steps. `before` was kubectl's context before the boot."""
    config = kubeconfig_file.default_path(dict(os.environ))
    programs = {
        "kubette": interpreter.installed_program("kubette", "kubette"),
        "kubectl": official_kubectl.location(),
    }
    typed = next_steps.Typed(programs, dict(os.environ))
    if cluster.foreign_programs:
        running = ", ".join(f"{name} ({program})" for name, program in cluster.foreign_programs.items())
        progress.say("", f"These components are not kubette's: {running}.")
    for note in report.notes(cluster):
        progress.say(f"note: {note}")
    complaints = (
        apparmor.complaint(),
        logout.complaint(),
        seccomp_listener.guard_complaint(),
        kubectl_skew.complaint(typed.found("kubectl"), programs["kubectl"], cluster.kubernetes_version),
    )
    for complaint in filter(None, complaints):
        progress.warn(complaint)
    if cluster.by_hand:
        progress.say(
            "",
            f'The machines of cluster "{cluster.name}" are up: {", ".join(m.name for m in cluster.machines)}.',
            "Try next:",
            "",
        )
        steps = next_steps.of_own_cluster if _is_set_up(cluster_dir, cluster) else next_steps.by_hand
        print_out(*steps(cluster, typed))
        return
    progress.say(
        "",
        f'Cluster "{cluster.name}" is up: https://127.0.0.1:{cluster.api_port}. kubectl context '
        f'"{cluster.context}" is in {config}.',
    )
    if before not in ("", cluster.context):
        back = shell_quoting.command(f"{typed('kubectl')} config use-context", before)
        progress.say(f'kubectl was switched to it from context "{before}"; to go back: {back}')
    if cluster.is_copy:
        progress.say(
            "It is a copy. Its pods are only simulated, and nothing in it reaches the original.", "Try next:", ""
        )
        print_out(*next_steps.of_copy(cluster, typed))
        return
    if notice := network.notice(cluster.offline):
        progress.say(notice)
    if not cluster.has_default_cni:
        progress.say(f"Nodes are NotReady until they have a CNI plugin. The pod network is {cluster.pod_network}.")
    progress.say("Try next:", "")
    print_out(*next_steps.of_cluster(cluster, typed))
    for complaint in surroundings.complaints(status.read(cluster_dir)):
        progress.say(f"warning: {complaint}")
