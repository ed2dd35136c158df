"""Pure: trouble on the host that looks like a fault of the cluster."""

from collections.abc import Iterator

from kubette.tools.doctor import _links, remedies
from kubette.tools.doctor._failures import Failure, classify
from kubette.tools.doctor._links import GATEWAY, link
from kubette.tools.doctor.facts import Facts, Need, Outcome
from kubette.tools.doctor.finding import ERROR, NOTE, Seen, _rule

BUSY = "host-busy"
# With this many runnable threads per CPU, healthy components miss the doctor's short timeouts.
BUSY_THREADS_PER_CPU = 4
_AFTERMATH = (*_links.SYMPTOMS, "static-pod-crash-loop", "pod-crash-loop", "pod-unschedulable")
# An injected fault breaks what runs. It edits no configuration, so findings about that keep their advice.
_OF_FAULTS = (
    *(*_AFTERMATH, *_links.ETCD_OUTAGES, "unit-not-running", "kubelet-not-running", "container-runtime-not-running"),
    *("process-stopped", "machine-off", "machine-disk-full", "machine-clock-wrong", "kube-proxy-crash-loop"),
    *("static-pod-not-started", "load-balancer-bypassed", "webhook-unavailable", "webhook-failing", "cni-broken"),
    *("pod-liveness-failing", "pod-volume-missing", "pod-stuck-terminating", "service-target-port-wrong"),
)
# These conditions rest on requests that the gateway forwards.
_OF_GATEWAY = link(
    *("apiserver-unreachable", "client-refused", "kubelet-not-registered"),
    *("load-balancer-broken", "load-balancer-bypassed"),
)


@_rule("process-stopped", ERROR, "a signal has stopped a component, or a process of kubette")
def _stopped(facts: Facts) -> Iterator[Seen]:
    for where, pid in facts.stopped.items():
        why = "it has received a signal such as SIGSTOP"
        remedy = f"send SIGCONT to process {pid} on your computer"
        effects = (_OF_GATEWAY,) if where == GATEWAY else ()
        yield Seen(where, f"{where} is stopped, and responds to nothing", why, remedy, effects=effects)


@_rule("process-unresponsive", ERROR, "the supervisor, the gateway or a PID 1 does not respond")
def _silent(facts: Facts) -> Iterator[Seen]:
    for where, seen in facts.silent.items():
        if where not in facts.stopped:
            why = "it hangs, or gets no CPU time"
            remedy = "read its log in the cluster's directory, and restart the cluster if it stays silent"
            effects = (_OF_GATEWAY,) if where == GATEWAY else ()
            yield Seen(where, f"{where} does not respond: {seen}", why, remedy, effects=effects)


@_rule("installation-moved", ERROR, "kubette's checkout was moved while the cluster was running")
def moved(facts: Facts) -> Iterator[Seen]:
    if facts.moved_installation:
        what = f"{facts.moved_installation}: no such file or directory"
        why = (
            "the cluster runs the kubette that was installed there, and that checkout or environment was moved or "
            "deleted; programs that start on the machines can fail, and no machine can boot"
        )
        yield Seen("host", what, why, "stop the cluster and start it again from the new place")


@_rule("fault-injected", NOTE, "a fault was injected")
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


@_rule("kubectl-misconfigured", NOTE, "your kubeconfig does not lead to this cluster")
def _kubectl_astray(facts: Facts) -> Iterator[Seen]:
    if facts.kubectl_complaint:
        remedy = "check $KUBECONFIG and the context, or take the cluster's own file; see kubette kubeconfig --help"
        why = "the kubeconfig that you use does not work for this cluster"
        yield Seen("kubectl", facts.kubectl_complaint, why, remedy, about=(classify(facts.kubectl_complaint),))


def is_busy(facts: Facts) -> bool:
    """Return whether the host's load excuses a timeout. During an injected fault, that is the likelier cause."""
    return facts.threads_per_cpu >= BUSY_THREADS_PER_CPU and not facts.fault_proofs


@_rule(BUSY, NOTE, "the computer is too busy to tell a timeout from a fault")
def busy(facts: Facts) -> Iterator[Seen]:
    """Say that the doctor cannot tell, in place of the findings that rest on its own timeouts."""
    if not is_busy(facts):
        return
    late = [subject for subject, error in _errors(facts) if classify(error) is Failure.TIMEOUT]
    if late:
        why = f"this computer is busy, with {facts.threads_per_cpu:.0f} threads for each processor"
        what = f"{why}, so these timeouts may be no fault: {', '.join(dict.fromkeys(late))}"
        # The lists have had a second, longer attempt.
        effects = (link(*_links.PROBED, about=Failure.TIMEOUT, sparing=("list-failed",)),)
        yield Seen("host", what, why, "run kubette doctor again when the computer has less to do", effects=effects)


def _errors(facts: Facts) -> Iterator[tuple[str, str]]:
    for machine in facts.powered:
        if etcd := machine.etcd:
            for error in (etcd.error, etcd.read_error, *etcd.unreached.values()):
                yield "etcd", error
    for probe in facts.probes:
        if probe.outcome is Outcome.FAILED and probe.need is not Need.LIST:
            yield probe.need, probe.detail
