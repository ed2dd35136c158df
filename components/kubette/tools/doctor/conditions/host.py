"""Pure: trouble of the host or of kubette itself. It looks like a fault of the cluster, and explains many findings."""

from collections.abc import Iterator, Sequence

from kubette.tools.doctor import links, reading, remedies
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts, Need, Outcome
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import ERROR, NOTE, WARNING, Seen, rule
from kubette.tools.doctor.links import GATEWAY, link

BUSY = "host-busy"
# With this many runnable threads per CPU, healthy components miss the doctor's short timeouts.
BUSY_THREADS_PER_CPU = 4
_AFTERMATH = (*links.SYMPTOMS, "static-pod-crash-loop", "pod-crash-loop", "pod-unschedulable", "node-pressure")
# An injected fault breaks what runs. It edits no configuration, so findings about that keep their advice.
_OF_FAULTS = (
    *(*_AFTERMATH, "etcd-member-refused", "etcd-peer-unreachable", "unit-not-running", "kubelet-not-running"),
    *("process-stopped", "machine-off", "machine-disk-full", "machine-clock-wrong", "kube-proxy-crash-loop"),
    *("static-pod-not-started", "load-balancer-bypassed", "webhook-unavailable", "webhook-failing", "cni-broken"),
    *("pod-liveness-failing", "pod-volume-missing", "pod-stuck-terminating", "container-runtime-not-running"),
)
# These conditions rest on requests that the gateway forwards.
_OF_GATEWAY = link(
    *("apiserver-unreachable", "client-refused", "kubelet-not-registered"),
    *("load-balancer-broken", "load-balancer-bypassed"),
)
# A full disk can cause almost anything, and can even truncate a file that the user has just saved.
_UNRELATED = (
    *("operation-interrupted", "operation-under-way", "cluster-stopped", "machine-off"),
    *("host-inotify-exhausted", "process-stopped", "process-unresponsive", "fault-injected"),
)
_ALL_CONSEQUENCES = (link(sparing=_UNRELATED),)
_HELD_BACK = "other findings are left out until the disk has room"


@rule("fault-injected", NOTE, "a fault was injected")
def _fault_injected(facts: Facts) -> Iterator[Seen]:
    for command in facts.injected_faults:
        proof = facts.fault_proofs.get(command)
        what = f"this fault has not been healed: {command}"
        suspects = link(*_OF_FAULTS) if proof else None
        yield Seen("cluster", what, proof or "it has not hit yet", remedies.heal_faults(facts), suspects=suspects)
    if facts.ended_faults and not facts.fault_proofs:
        what = f"this fault has only just ended: {facts.ended_faults[-1]}"
        why = "the cluster may still be recovering from it"
        yield Seen("cluster", what, why, "wait a minute, and run kubette doctor again", suspects=link(*_AFTERMATH))


@rule("process-stopped", ERROR, "a signal has stopped a component, or a process of kubette")
def _stopped(facts: Facts) -> Iterator[Seen]:
    for where, pid in facts.stopped.items():
        why = "it has received a signal such as SIGSTOP"
        remedy = f"send SIGCONT to process {pid} on your computer"
        effects = (_OF_GATEWAY,) if where == GATEWAY else ()
        yield Seen(where, f"{where} is stopped, and responds to nothing", why, remedy, effects=effects)


@rule("process-unresponsive", ERROR, "the supervisor, the gateway or a PID 1 does not respond")
def _silent(facts: Facts) -> Iterator[Seen]:
    for where, seen in facts.silent.items():
        if where not in facts.stopped:
            why = "it hangs, or gets no CPU time"
            remedy = "read its log in the cluster's directory, and restart the cluster if it stays silent"
            effects = (_OF_GATEWAY,) if where == GATEWAY else ()
            yield Seen(where, f"{where} does not respond: {seen}", why, remedy, effects=effects)


@rule("installation-moved", ERROR, "kubette's checkout was moved while the cluster was running")
def moved(facts: Facts) -> Iterator[Seen]:
    if facts.moved_installation:
        what = f"{facts.moved_installation}: no such file or directory"
        why = "the cluster runs the kubette that was installed there, so programs can fail, and no machine can boot"
        yield Seen("host", what, why, "stop the cluster and start it again from the new place")


@rule("kubectl-misconfigured", NOTE, "your kubeconfig does not lead to this cluster")
def _kubectl_astray(facts: Facts) -> Iterator[Seen]:
    if facts.kubectl_complaint:
        remedy = "check $KUBECONFIG and the context, or take the cluster's own file; see kubette kubeconfig --help"
        yield Seen("kubectl", facts.kubectl_complaint, remedy=remedy, about=(classify(facts.kubectl_complaint),))


def is_busy(facts: Facts) -> bool:
    """Return whether the host's load excuses a timeout. During an injected fault, that is the likelier cause."""
    return facts.threads_per_cpu >= BUSY_THREADS_PER_CPU and not facts.fault_proofs


@rule(BUSY, NOTE, "the computer is too busy to tell a timeout from a fault")
def busy(facts: Facts) -> Iterator[Seen]:
    """Say that the doctor cannot tell, in place of the findings that rest on its own timeouts."""
    late = [subject for subject, error in _errors(facts) if classify(error) is Failure.TIMEOUT]
    if late and is_busy(facts):
        why = f"this computer is busy, with {facts.threads_per_cpu:.0f} threads for each processor"
        what = f"{why}, so these timeouts may be no fault: {', '.join(dict.fromkeys(late))}"
        # The lists have had a second, longer attempt.
        effects = (link(*links.PROBED, about=Failure.TIMEOUT, sparing=("list-failed",)),)
        yield Seen("host", what, why, "run kubette doctor again when the computer has less to do", effects=effects)


def _errors(facts: Facts) -> Iterator[tuple[str, str]]:
    for machine in facts.powered:
        if etcd := machine.etcd:
            for error in (etcd.error, etcd.read_error, *etcd.unreached.values()):
                yield "etcd", error
    for probe in facts.probes:
        if probe.outcome is Outcome.FAILED and probe.need is not Need.LIST:
            yield probe.need, probe.detail


@rule("operation-interrupted", ERROR, "a command of kubette was cut short")
def interrupted(facts: Facts) -> Iterator[Seen]:
    for operation in facts.operations:
        if operation["interrupted"]:
            why = "the command was killed or has failed, so parts of the cluster may be stopped or half made"
            yield Seen("cluster", operation["message"], why, "kubette status says how to finish it or give it up")


@rule("operation-under-way", NOTE, "a command of kubette is working on the cluster")
def under_way(facts: Facts) -> Iterator[Seen]:
    for operation in facts.operations:
        if not operation["interrupted"]:
            yield Seen("cluster", operation["message"], "another command is at work", operation["remedy"])


@rule("kubette-fault", WARNING, "a program of kubette crashed or had an internal error")
def logged(facts: Facts) -> Iterator[Seen]:
    """Report the faults in the logs. A program that fails in a loop gets one finding, for its latest fault."""
    by_age = sorted(facts.own_faults, key=lambda fault: fault.time)
    for fault in {(fault.program, fault.place): fault for fault in by_age}.values():
        why = "this is a fault in kubette, and not in what you did"
        remedy = "kubette logs --export DIRECTORY; then send that directory with a bug report"
        yield Seen(f"{fault.program} on {fault.place}", f"it {fault.kind}: {fault.text}", why, remedy)


@rule("host-disk-unwritable", ERROR, "the disk of the host is full or read-only")
def host_disk(facts: Facts) -> Iterator[Seen]:
    if facts.disk_fault:
        why = "the disks of all machines are in this directory, so etcd and the other components cannot write"
        yield Seen("host", facts.disk_fault, f"{why}; {_HELD_BACK}", facts.disk_remedy, effects=_ALL_CONSEQUENCES)


@rule("machine-disk-full", ERROR, "a component has exited because its disk is full")
def machine_disk(facts: Facts) -> Iterator[Seen]:
    for machine in () if facts.disk_fault else facts.powered:
        for component in filter(machine.has_ended, ("kubelet", "containerd", *CONTROL_PLANE)):
            log = reading.last_run(machine.log(component))
            told = reading.last_error(log) or "".join(log[-1:])
            if classify(told) is Failure.NO_SPACE:
                why = f"{component} has exited because its disk was full; {_HELD_BACK}"
                remedy = f"on {machine.name}: df -h; free some space, and {component} starts again by itself"
                yield Seen(machine.name, f"{component}: {told}", why, remedy, effects=_ALL_CONSEQUENCES)


@rule("host-inotify-exhausted", WARNING, "the host has no inotify instances or watches left")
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
