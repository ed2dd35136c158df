"""Pure: finds full disks and exhausted limits of the host. They break components whose configuration is right."""

from collections.abc import Iterator, Sequence

from kubette.tools.doctor import reading
from kubette.tools.doctor._failures import Failure, classify
from kubette.tools.doctor._links import link
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts
from kubette.tools.doctor.finding import ERROR, WARNING, Seen, _rule

# A full disk can cause almost anything, and can even truncate a file that the user has just saved.
_UNRELATED = (
    *("operation-interrupted", "operation-under-way", "cluster-stopped", "machine-off"),
    *("host-inotify-exhausted", "process-stopped", "process-unresponsive", "fault-injected"),
)
_ALL_CONSEQUENCES = (link(sparing=_UNRELATED),)
_HELD_BACK = "other findings are left out until the disk has room"


@_rule("host-disk-unwritable", ERROR, "the disk of the host is full or read-only")
def host_disk(facts: Facts) -> Iterator[Seen]:
    if facts.disk_fault:
        why = "the disks of all machines are in this directory, so etcd and the other components cannot write"
        yield Seen("host", facts.disk_fault, f"{why}; {_HELD_BACK}", facts.disk_remedy, effects=_ALL_CONSEQUENCES)


@_rule("machine-disk-full", ERROR, "a component has exited because its disk is full")
def machine_disk(facts: Facts) -> Iterator[Seen]:
    """Report a component that has exited for lack of space, although the host's disk has some."""
    for machine in () if facts.disk_fault else facts.powered:
        for component in filter(machine.has_ended, ("kubelet", "containerd", *CONTROL_PLANE)):
            log = reading.last_run(machine.log(component))
            told = reading.last_error(log) or "".join(log[-1:])
            if classify(told) is Failure.NO_SPACE:
                why = f"{component} has exited because its disk was full; {_HELD_BACK}"
                remedy = f"on {machine.name}: df -h; free some space, and {component} starts again by itself"
                yield Seen(machine.name, f"{component}: {told}", why, remedy, effects=_ALL_CONSEQUENCES)


@_rule("host-inotify-exhausted", WARNING, "the host has no inotify instances or watches left")
def inotify(facts: Facts) -> Iterator[Seen]:
    """Report that no file can be watched now, or that a program has exited for that reason."""
    errors = [machine.inotify_error for machine in facts.powered if machine.inotify_error]
    for machine in facts.powered:
        logs: list[Sequence[str]] = [c.log for c in machine.containers if c.state == "CONTAINER_EXITED"]
        logs += [reading.last_run(machine.log(unit)) for unit in machine.units if machine.has_ended(unit)]
        for log in logs:
            told = reading.last_error(log)
            if classify(told) is Failure.NO_INOTIFY:
                errors.append(told)
    if errors:
        sysctl = "max_user_watches" if "no space left" in errors[0].lower() else "max_user_instances"
        why = f"all programs of this user share the limit fs.inotify.{sysctl}, and one of them has reached it"
        remedy = f"stop other clusters, or raise the limit fs.inotify.{sysctl}"
        crashes = link("static-pod-crash-loop", "kube-proxy-crash-loop", about=Failure.NO_INOTIFY)
        yield Seen("host", f"inotify: {errors[0].partition('; ')[0]}", why, remedy, effects=(crashes,))
