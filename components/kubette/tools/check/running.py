"""Pure: what runs on the machines, held against itself (twins) and against the API's objects (orphans)."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.tools.check.sight import Sight, count


class Running(NamedTuple):
    """The first process of a container, or that of a component which is no container: then `name` is its command line,
    and it has no pod.
    """

    machine: str
    pid: int  # as the host numbers it
    started: int  # in ticks since the host's boot: with the pid, which process it is
    name: str
    pod: str = ""  # namespace/name
    uid: str = ""

    def __str__(self) -> str:
        return f"process {self.pid} on {self.machine}: " + (
            f"container {self.name} of pod {self.pod}, uid {self.uid}" if self.uid else self.name
        )


def twins(running: Sequence[Running]) -> Sight:
    """One container of one pod's name twice, wherever (a StatefulSet promises that too), or one component twice on a
    machine.
    """
    alike: dict[tuple[str, str], list[Running]] = {}
    for each in running:
        alike.setdefault((each.pod or each.machine, each.name), []).append(each)
    wrong = {f"{_title(same[0])} runs twice": [str(each) for each in same] for same in alike.values() if same[1:]}
    return Sight(count(len(running), "process", "processes"), wrong)


def orphans(objects: Mapping[tuple[str, str], Sequence[Object]], running: Iterable[Running]) -> Sight:
    """`objects` are by group and kind, all that there are of it; pods whole, of the others the metadata will do."""
    uids = {each["metadata"].get("uid") for listed in objects.values() for each in listed}
    sight = Sight(count(len(uids), "object"))
    for (_, kind), listed in objects.items():
        for metadata in (each["metadata"] for each in listed):
            owners = metadata.get("ownerReferences") or ()
            # The collector leaves alone what has an owner of a kind that it does not know, and has done its part with
            # what is being deleted.
            if (
                owners
                and not metadata.get("deletionTimestamp")
                and all(_kind(each) in objects and each["uid"] not in uids for each in owners)
            ):
                lines = [f"there is no {each['kind']} {each['name']} with the uid {each['uid']}" for each in owners]
                sight.wrong[f"{kind} {_name(metadata)} has outlived its owners"] = lines
    nodes = {each["metadata"]["uid"]: each.get("spec", {}).get("nodeName") for each in objects.get(("", "Pod"), ())}
    for each in running:
        # A static pod's uid is a hash of its file, and it runs whatever the API says.
        if "-" in each.uid and ("", "Pod") in objects and nodes.get(each.uid) != each.machine:
            sight.wrong[f"{_title(each)} runs on {each.machine}, where the API has no such pod"] = [str(each)]
    return sight


def _title(one: Running) -> str:
    return (
        f"container {one.name} of pod {one.pod}"
        if one.uid
        else f"{one.name.split()[0].rpartition('/')[2]} on {one.machine}"
    )


def _kind(owner: Object) -> tuple[str, str]:
    return owner["apiVersion"].rpartition("/")[0], owner["kind"]


def _name(metadata: Object) -> str:
    return "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
