"""Pure: all that the page can do. Each action has a command line, which the page shows for copying.

A line of kubectl is run as it is, unless it needs an editor. `calls` carries out the others.
`{name}` is a value that the page gives; a part in brackets is left out when its value is empty.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubette.cluster.errors import CommandError
from kubette.machines.spec import DEFAULT_NAME

# Values have no flags, spaces or shell metacharacters, so the line means the same when it is pasted.
_VALUE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:,-]{0,1000}")
_BLANK = re.compile(r"\{(\w+)\}")
_OPTIONAL = re.compile(r"\[([^]]*)\]")
_OBJECT = "{kind}/{name}[ -n {namespace}]"
_CONTAINER = "{name} -n {namespace}[ -c {container}]"


@dataclass(frozen=True, slots=True)
class Action:
    """One action of the page. With `only_shows`, it stops when nobody is watching. Any other is one of the `runs`."""

    line: str
    only_shows: bool = False
    has_terminal: bool = False


TABLE = {
    "kill": Action("kubette chaos kill {target}[ {machine}]"),
    "pause": Action("kubette chaos pause {target}[ {machine}]"),
    "partition": Action("kubette chaos partition {machine}[ / {peers}]"),
    "heal": Action("kubette chaos heal[ {id}]"),
    "start": Action("kubette machine start {machine}"),
    "resume": Action("kubette machine resume {machine}"),
    "journal": Action("kubette logs {machine}[ {unit}] -f --tail=200", only_shows=True),
    "container-logs": Action("kubette ssh {machine} -- crictl logs -f --tail=200 {id}", only_shows=True),
    "ssh": Action("kubette ssh {machine}", only_shows=True, has_terminal=True),
    "drain": Action("kubectl drain {name} --ignore-daemonsets --delete-emptydir-data --timeout=2m"),
    "uncordon": Action("kubectl uncordon {name}"),
    "scale": Action(f"kubectl scale {_OBJECT} --replicas={{replicas}}"),
    "restart": Action(f"kubectl rollout restart {_OBJECT}"),
    "delete": Action(f"kubectl delete {_OBJECT} --wait=false"),
    "exec": Action(f"kubectl exec -it {_CONTAINER} -- sh", only_shows=True, has_terminal=True),
    "logs": Action(f"kubectl logs {_CONTAINER} -f --tail=200", only_shows=True),
    "get": Action(f"kubectl get {_OBJECT} -o yaml", only_shows=True),
    "get-at": Action(f"kubette at {{revision}} get {_OBJECT} -o yaml", only_shows=True),
    "edit": Action(f"kubectl edit {_OBJECT}"),
    "check-edit": Action(f"kubectl edit {_OBJECT}", only_shows=True),
    "apply": Action("kubectl apply -f -"),
    "check-apply": Action("kubectl apply -f - --dry-run=server", only_shows=True),
    "why": Action("kubette why pod/{name} -n {namespace} -o json", only_shows=True),
    "doctor": Action("kubette doctor -o json", only_shows=True),
    "lab": Action("kubette lab {verb}[ {exercise}]"),
    "exam": Action("kubette lab exam --tasks={tasks} --time={minutes}m"),
    "example-service": Action("kubectl create service clusterip web --tcp=80"),
    "example-create": Action("kubectl create deployment web --image=nginx"),
    "example-scale": Action("kubectl scale deployment web --replicas=3"),
    "example-restart": Action("kubectl rollout restart deployment web"),
    "example-delete": Action("kubectl delete deployment web"),
}


def lines(cluster: str, context: str) -> dict[str, str]:
    """Return each action's command for a cluster. `context` is given if the user's kubectl points elsewhere."""
    name_flag = [] if cluster == DEFAULT_NAME else [f"--name={cluster}"]
    found = {}
    for name, action in TABLE.items():
        program, verb, *rest = action.line.split(" ")
        where = [verb, *name_flag] if program == "kubette" else [*([f"--context={context}"] if context else []), verb]
        found[name] = " ".join([program, *where, *rest])
    return found


def words(line: str, values: Mapping[str, object]) -> Sequence[str]:
    """Fill the blanks of an action's command line.

    Raises CommandError for a value that is missing, or could be more than a name.
    """

    def value(blank: re.Match[str]) -> str:
        given = values.get(blank[1])
        text = "" if given is None else str(given)
        if not _VALUE.fullmatch(text):
            raise CommandError(
                f'invalid {blank[1]} "{text[:100]}": expected letters, digits and . _ : , -, with a '
                "letter or digit first"
            )
        return text

    wanted = _OPTIONAL.sub(
        lambda part: part[1] if all(values.get(name, "") != "" for name in _BLANK.findall(part[1])) else "", line
    )
    return _BLANK.sub(value, wanted).split(" ")
