"""`kubette status`: the machines of a cluster and the infrastructure around them."""

import json
from typing import Any

from kubette.cli import common_flags
from kubette.cluster import fault_journal, surroundings
from kubette.cluster.upstream import report
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.installation import foreign_program
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.machines.supervision import image_users
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import printable
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_exact, print_out


class Options(common_flags.ClusterOptions):
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = "Show the machines of a cluster."
    return common_flags.flag_set("status", description, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    opened = Cluster.open(options.name)
    cluster_dir = opened.cluster_dir
    cluster = cluster_dir.load()
    status = opened.status()
    if options.output == "json":
        print_exact(json.dumps(status, indent=2))
        return 0
    print_out(
        f'Cluster "{cluster.name}" {cluster.kubernetes_version} is {"running" if status["running"] else "stopped"}; '
        f"API https://127.0.0.1:{cluster.api_port}"
    )
    if cluster.is_copy:
        print_out(f"It is a copy of {', '.join(cluster.copied_from)}. Its nodes have no machines.")
    for operation in status["operations"]:
        print_out(f"{operation['message']}; {operation['remedy']}")
    rows = [("MACHINE", "ROLE", "ADDRESS", "STATE", "UPTIME", "REASON")]
    for machine in status["machines"]:
        uptime = age(SYSTEM_CLOCK.wall() - machine["startedAt"]) if machine["startedAt"] else "-"
        rows.append(
            (machine["name"], machine["role"], machine["address"], machine["state"], uptime, machine["reason"] or "-")
        )
    print_out(table(rows))
    for each in cluster.nodes:
        if each.found.is_reset:
            print_out(f"{each.name} was reset, and is not a node")
        elif each.node_name != each.name:
            print_out(f"{each.name} is the node {each.node_name}")
    print_out(_programs(status["programs"]))
    for note in report.notes(cluster):
        print_out(note)
    print_out(surroundings.network(cluster, status))
    for port in surroundings.ports(status):
        print_out(port)
    for complaint in surroundings.complaints(status):
        print_out(complaint)
    for line in _faults(cluster_dir):
        print_out(line)
    if refusal := next((user.no_overlay for user in image_users.of(cluster_dir) if user.no_overlay), ""):
        print_out(f"each container gets a copy of its image, which takes time and disk: {refusal}")
    return 0


def _faults(cluster_dir: layout.Layout) -> list[str]:
    faults = fault_journal.in_force(cluster_dir)
    if not faults:
        return []
    from kubette.tools.chaos import daemon_client

    lapses = daemon_client.lapses_if_prompt(cluster_dir)
    lines = []
    for fault in faults:
        if fault["event"] == fault_journal.LAPSED or str(fault["id"]) in (lapses or {}):
            state = "has lapsed"
        else:
            state = "may be in force, but the chaos daemon does not respond" if lapses is None else "is in force"
        lines.append(f"fault {fault['id']} {state}: {fault['command']}")
    return lines


def _programs(programs: list[dict[str, Any]]) -> str:
    if all(program["owner"] == foreign_program.KUBETTE for program in programs):
        return "programs: all components are kubette's"
    components = [program["component"] for program in programs]
    rows = [("COMPONENT", "PROGRAM", "VERSION", "FROM")]
    for program in programs:
        name = program["component"]
        if components.count(name) > 1:  # A swap is under way, or was interrupted.
            name += f" on {','.join(program['machines'])}"
        rows.append((name, program["owner"], program["version"] or "-", program["source"] or "-"))
    return printable("", table(rows), "")


def age(seconds: float) -> str:
    """kubectl's short ages: 42s, 5m, 3h, 2d."""
    for size, unit, until in ((1, "s", 120), (60, "m", 7200), (3600, "h", 172800)):
        if seconds < until:
            return f"{max(0, int(seconds // size))}{unit}"
    return f"{int(seconds // 86400)}d"
