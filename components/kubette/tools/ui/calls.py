"""Carries out the page's actions that are not kubectl's, with the same functions that the commands call.

Each action gets a process, because entering a machine needs a single thread, and a closed page must end its shell.
The arguments are the cluster's name, the action's name and its values as JSON. An action imports what it needs.
"""

import json
import sys
from collections.abc import Mapping

from kubette.cluster import failure
from kubette.cluster.errors import CommandError
from kubette.machines import client, layout
from kubette.stdx.printable import prefixed, printable
from kubette.stdx.terminal import print_err, print_exact, print_out

TAIL_LINES = 200
Values = Mapping[str, str]


def _number(values: Values, name: str) -> int:
    if not values[name].isdecimal() or len(values[name]) > 18:
        raise CommandError(f'invalid {name} "{values[name]}": expected a number')
    return int(values[name])


def _chaos(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.cluster import fault_journal
    from kubette.tools.chaos.api import Chaos

    chaos = Chaos(cluster_dir)
    if action == "heal":
        records = chaos.heal([_number(values, "id")] if "id" in values else None)
    elif action == "partition":
        records = [chaos.partition(values["machine"], values.get("peers")).record]
    else:
        inject = chaos.kill if action == "kill" else chaos.pause
        records = [inject(values["target"], machine=values.get("machine")).record]
    print_out(printable(*map(fault_journal.summary, records)) or "Nothing to heal.")
    return 0


def _power(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.cluster import machine_power

    machine_power.switch(cluster_dir, action, values["machine"])
    print_out(f'machine "{values["machine"]}" {machine_power.SWITCHES[action].done}')
    return 0


def _on_machine(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.cluster.access import journal, on_machines
    from kubette.machines.isolation import enter

    if action == "journal":
        return journal.show(cluster_dir, values["machine"], values.get("unit", ""), TAIL_LINES, follow=True)
    command = [] if action == "ssh" else ["crictl", "logs", "-f", f"--tail={TAIL_LINES}", values["id"]]
    return enter.run(on_machines.init_pid(cluster_dir.root.name, values["machine"]), command)


def _get_at(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    import asyncio

    from kubette.tools.at import kubectl

    client.Control(cluster_dir).close()  # It raises if the cluster is stopped.
    namespace = ["-n", values["namespace"]] if "namespace" in values else []
    words = ["get", f"{values['kind']}/{values['name']}", *namespace, "-o", "yaml"]
    return asyncio.run(kubectl.run(cluster_dir, _number(values, "revision"), words))


def _edit(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    """The input is a JSON list of the text as it was loaded, and as it is now."""
    from kubette.tools.ui import editing

    client.Control(cluster_dir).close()
    original, edited = json.load(sys.stdin)
    print_out(editing.save(cluster_dir, original, edited, is_dry_run=action == "check-edit"))
    return 0


def _why(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.tools import why

    client.Control(cluster_dir).close()
    print_exact(json.dumps(why.explain(cluster_dir, values["namespace"], values["name"]), indent=2))
    return 0


def _doctor(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.cluster.operations import report as operations
    from kubette.tools.doctor import examination
    from kubette.tools.lab import exam_record

    exam_record.refuse_diagnosis(cluster_dir)
    examined = examination.run(cluster_dir, operations.load(cluster_dir), is_asked="asked" in values)
    print_exact(json.dumps(examined.document(), indent=2))
    return 1 if examined.has_failure else 0


def _lab(cluster_dir: layout.Layout, action: str, values: Values) -> int:
    from kubette.tools.lab import verbs

    if action == "exam":
        return verbs.run(
            cluster_dir, "exam", "", tasks=_number(values, "tasks"), duration_s=60 * _number(values, "minutes")
        )
    return verbs.run(cluster_dir, values["verb"], values.get("exercise", ""))


CALLS = {
    **dict.fromkeys(("kill", "pause", "partition", "heal"), _chaos),
    **dict.fromkeys(("start", "resume"), _power),
    **dict.fromkeys(("journal", "container-logs", "ssh"), _on_machine),
    "get-at": _get_at,
    **dict.fromkeys(("edit", "check-edit"), _edit),
    "why": _why,
    "doctor": _doctor,
    **dict.fromkeys(("lab", "exam"), _lab),
}


def main(cluster: str, action: str, values: str) -> int:
    try:
        return CALLS[action](layout.of(cluster), action, json.loads(values))
    except Exception as error:
        print_err(prefixed("error: ", str(failure.explained(error, cluster))))
        return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
