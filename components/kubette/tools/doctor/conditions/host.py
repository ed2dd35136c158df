"""Pure: trouble of the host or of kubette itself. It looks like a fault of the cluster, and explains many findings."""

from collections.abc import Iterator

from kubette.tools.doctor import etcd_view, parts, reading, remedies
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts, Need, Outcome
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import Case, Role, Seen
from kubette.tools.doctor.parts import DISK, FILES, HOST, OBJECTS, PROCESSES

BUSY = "host-busy"
THE_GATEWAY = "the gateway"
_HELD_BACK = "other findings are left out until the disk has room"


def _may_linger(case: Case) -> bool:
    return case.part in (parts.POD, parts.PLACEMENT) or (case.role is Role.SYMPTOM and not case.finding.cure)


@HOST.note("fault-injected", "a fault was injected")
def _fault_injected(facts: Facts) -> Iterator[Seen]:
    for command, proof in facts.injected_faults.items():
        what = f"this fault has not been healed: {command}"
        # A fault breaks what runs. It edits no configuration, so findings about that keep their advice.
        suspects = (lambda case: case.part.is_live) if proof else None
        yield Seen("cluster", what, proof or "it has not hit yet", remedies.heal_faults(facts), suspects=suspects)
    if facts.ended_faults and not any(facts.injected_faults.values()):
        what = f"this fault has only just ended: {facts.ended_faults[-1]}"
        why = "the cluster may still be recovering from it"
        yield Seen("cluster", what, why, "wait a minute, and run kubette doctor again", suspects=_may_linger)


@PROCESSES.error("process-stopped", "a signal has stopped a component, or a process of kubette")
def _stopped(facts: Facts) -> Iterator[Seen]:
    for where, pid in facts.stopped.items():
        why = "it has received a signal such as SIGSTOP"
        remedy = f"send SIGCONT to process {pid} on your computer"
        program, _, machine = where.partition(" on ")
        explains = (parts.GATEWAY,) if where == THE_GATEWAY else parts.spoilt_by(program)
        yield Seen(where, f"{where} is stopped, and responds to nothing", why, remedy, on=(machine,), explains=explains)


@PROCESSES.error("process-unresponsive", "the supervisor, the gateway or a PID 1 does not respond")
def _silent(facts: Facts) -> Iterator[Seen]:
    for where, seen in facts.silent.items():
        if where not in facts.stopped:
            why = "it hangs, or gets no CPU time"
            remedy = "read its log in the cluster's directory, and restart the cluster if it stays silent"
            explains = (parts.GATEWAY,) if where == THE_GATEWAY else ()
            yield Seen(where, f"{where} does not respond: {seen}", why, remedy, names_cause=False, explains=explains)


@HOST.error("installation-moved", "kubette's checkout was moved while the cluster was running")
def moved(facts: Facts) -> Iterator[Seen]:
    if facts.moved_installation:
        what = f"{facts.moved_installation}: no such file or directory"
        why = "the cluster runs the kubette that was installed there, so programs can fail, and no machine can boot"
        yield Seen("host", what, why, "stop the cluster and start it again from the new place")


@OBJECTS.note("kubectl-misconfigured", "your kubeconfig does not lead to this cluster")
def _kubectl_astray(facts: Facts) -> Iterator[Seen]:
    if facts.kubectl_complaint:
        remedy = "check $KUBECONFIG and the context, or take the cluster's own file; see kubette kubeconfig --help"
        yield Seen("kubectl", facts.kubectl_complaint, remedy=remedy)


@HOST.note(BUSY, "the computer is too busy to tell a timeout from a fault")
def busy(facts: Facts) -> Iterator[Seen]:
    """Say that the doctor cannot tell. The other rules pass over these timeouts."""
    if late := [subject for subject, error in _errors(facts) if facts.excuses(error)]:
        why = f"this computer is busy, with {facts.threads_per_cpu:.0f} threads for each processor"
        what = f"{why}, so these timeouts may be no fault: {', '.join(dict.fromkeys(late))}"
        yield Seen("host", what, why, "run kubette doctor again when the computer has less to do")


def _errors(facts: Facts) -> Iterator[tuple[str, str]]:
    for _, etcd in etcd_view.answers(facts):
        yield from (("etcd", error) for error in (etcd.error, etcd.read_error, *etcd.unreached.values()))
    for probe in facts.probes:
        if probe.outcome is Outcome.FAILED and probe.need is not Need.LIST:
            yield probe.need, probe.detail


@HOST.error("operation-interrupted", "a command of kubette was cut short")
def interrupted(facts: Facts) -> Iterator[Seen]:
    for operation in facts.operations:
        if operation["interrupted"]:
            why = "the command was killed or has failed, so parts of the cluster may be stopped or half made"
            yield Seen("cluster", operation["message"], why, "kubette status says how to finish it or give it up")


@HOST.note("operation-under-way", "a command of kubette is working on the cluster")
def under_way(facts: Facts) -> Iterator[Seen]:
    for operation in facts.operations:
        if not operation["interrupted"]:
            yield Seen("cluster", operation["message"], "another command is at work", operation["remedy"])


@FILES.warning("kubette-fault", "a program of kubette crashed or had an internal error")
def logged(facts: Facts) -> Iterator[Seen]:
    """Report the faults in the logs. A program that fails in a loop gets one finding, for its latest fault."""
    by_age = sorted(facts.own_faults, key=lambda fault: fault.time)
    for fault in {(fault.program, fault.place): fault for fault in by_age}.values():
        why = "this is a fault in kubette, and not in what you did"
        remedy = "kubette logs --export DIRECTORY; then send that directory with a bug report"
        yield Seen(f"{fault.program} on {fault.place}", f"it {fault.kind}: {fault.text}", why, remedy)


@DISK.outage("host-disk-unwritable", "the disk of the host is full or read-only")
def host_disk(facts: Facts) -> Iterator[Seen]:
    if facts.disk_fault:
        why = "the disks of all machines are in this directory, so etcd and the other components cannot write"
        yield Seen("host", facts.disk_fault, f"{why}; {_HELD_BACK}", facts.disk_remedy)


@DISK.outage("machine-disk-full", "a component has exited because its disk is full")
def machine_disk(facts: Facts) -> Iterator[Seen]:
    for machine in () if facts.disk_fault else facts.powered:
        for component in filter(machine.has_ended, ("kubelet", "containerd", *CONTROL_PLANE)):
            log = reading.last_run(machine.log(component))
            told = reading.last_error(log) or "".join(log[-1:])
            if classify(told) is Failure.NO_SPACE:
                why = f"{component} has exited because its disk was full; {_HELD_BACK}"
                remedy = f"on {machine.name}: df -h; free some space, and {component} starts again by itself"
                yield Seen(machine.name, f"{component}: {told}", why, remedy)


@HOST.warning("host-inotify-exhausted", "the host has no inotify instances or watches left")
def inotify(facts: Facts) -> Iterator[Seen]:
    if errors := [machine.inotify_error for machine in facts.powered if machine.inotify_error]:
        sysctl = "max_user_watches" if "no space left" in errors[0].lower() else "max_user_instances"
        why = f"all programs of this user share the limit fs.inotify.{sysctl}, and one of them has reached it"
        remedy = f"stop other clusters, or raise the limit fs.inotify.{sysctl}"
        yield Seen("host", f"inotify: {errors[0].partition('; ')[0]}", why, remedy)
