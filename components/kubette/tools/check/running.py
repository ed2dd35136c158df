"""Pure: compares the machines' processes with each other to find twins, and with the API to find orphans."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.tools.check.sight import Sight, count


class Running(NamedTuple):
    """A container's first process, or a component outside any pod, whose `name` is then its command line."""

    machine: str
    pid: int  # in the host's PID namespace
    started: int  # Ticks since the host's boot. Together with the pid, this identifies the process.
    name: str
    pod: str = ""  # namespace/name
    uid: str = ""

    def __str__(self) -> str:
        return f"process {self.pid} on {self.machine}: " + (
            f"container {self.name} of pod {self.pod}, uid {self.uid}" if self.uid else self.name
        )


def twins(running: Sequence[Running]) -> Sight:
    """Find a container that runs twice under one pod name anywhere, or a component that runs twice on a machine."""
    alike: dict[tuple[str, str], list[Running]] = {}
    for each in running:
        alike.setdefault((each.pod or each.machine, each.name), []).append(each)
    wrong = {f"{_title(same[0])} runs twice": list(map(str, same)) for same in alike.values() if same[1:]}
    return Sight(count(len(running), "process", "processes"), wrong)


def orphans(objects: Mapping[tuple[str, str], Sequence[Object]], running: Iterable[Running]) -> Sight:
    """Find what has outlived its owner. `objects` has complete lists by group and kind; only pods need their spec."""
    uids = {each["metadata"].get("uid") for listed in objects.values() for each in listed}
    sight = Sight(count(len(uids), "object"))
    for (_, kind), listed in objects.items():
        for obj in listed:
            owners = meta.owner_references(obj)
            # The garbage collector ignores objects with an owner of an unknown kind, and is finished with objects that
            # are already being deleted.
            if (
                owners
                and not meta.is_being_deleted(obj)
                and all(_kind(each) in objects and each["uid"] not in uids for each in owners)
            ):
                lines = [f"there is no {each['kind']} {each['name']} with the uid {each['uid']}" for each in owners]
                sight.wrong[f"{kind} {meta.key(obj)} has outlived its owners"] = lines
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


def _kind(owner: k8s.OwnerReference) -> tuple[str, str]:
    return owner["apiVersion"].rpartition("/")[0], owner["kind"]
