"""Pure: makes a symptom of each kind of probe that has failed, and notes those that could not be tried."""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from kubette.stdx import shell_quoting
from kubette.tools.doctor import commands, failures, parts, reading, remedies, settings
from kubette.tools.doctor.commands import Ref, listed
from kubette.tools.doctor.facts import Facts, Need, Outcome, Probe
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import Remedy, Seen
from kubette.tools.doctor.parts import HOST, KUBECONFIGS, LISTS, LOOKUPS, PROGRESS, SERVICES, STREAMS, TRAFFIC, WRITES


def _failed(facts: Facts, need: Need, key: Callable[[Probe], str]) -> Iterable[list[Probe]]:
    return reading.grouped(facts.failed(need), key).values()


def _error_of(probe: Probe) -> str:
    """Return the webhook or the policy that has failed, or else the error without the request's URL."""
    gate = re.search(r"""calling webhook "[^"]+"|[Pp]olicy '[^']+'""", probe.detail)
    return gate[0] if gate else re.sub(r'"https://[^"]*"', "", probe.detail)


def _symptom(where: str, probe: Probe, why: str, remedy: Remedy | str = "") -> Seen:
    # A failed connection is an echo of something else, but an error such as "certificate has expired" is a cause.
    is_telling = probe.failure not in (*failures.OF_CONNECTION, Failure.OTHER)
    return Seen(where, probe.detail, why, remedy, names_cause=is_telling)


@KUBECONFIGS.symptom("client-refused", "a kubeconfig, kube-proxy or DNS cannot use the API server")
def client_refused(facts: Facts) -> Iterator[Seen]:
    for probe in facts.failed(Need.CLIENT):
        if probe.subject.startswith("pod/"):
            yield replace(_pod_refused(facts, probe), part=parts.POD_CREDENTIALS, on=(probe.machine,))
            continue
        why = f"a request to the API server with {probe.subject} has failed"
        request = shell_quoting.command("kubectl get --raw=/api", flags=[f"--kubeconfig={probe.subject}"])
        seen = _symptom(probe.machine, probe, why, f"on {probe.machine}: {request}")
        part = parts.REGISTRATION if "kubelet" in probe.subject else KUBECONFIGS
        yield replace(seen, what=f"{probe.subject}: {probe.detail}", part=part)


def _pod_refused(facts: Facts, probe: Probe) -> Seen:
    """Describe a pod's failed API request. The pod is not named, so that a workload's pods share one finding."""
    workload = "daemonset/kube-proxy" if probe.subject.startswith("pod/kube-proxy") else "deployment/coredns"
    why = "a request to the API server with the pod's credentials has failed"
    remedy: Remedy | str = shell_quoting.command("kubectl -n kube-system logs", workload)
    if probe.failure is Failure.UNAUTHORIZED:
        why = "the API server refuses the pod's token"
        remedy = remedies.restart_system_pods(facts, workload) or "new pods get new tokens"
    return _symptom(f"{workload} -n kube-system", probe, why, remedy)


@LISTS.symptom("list-failed", "the objects of a kind cannot be listed")
def list_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.LIST, _error_of):
        first = probes[0]
        group, _, version = first.subject.partition("/")
        service = Ref("apiservice", f"{version}.{group}" if version else first.subject.partition(".")[2])
        why = f"the API server cannot list {listed(probe.subject for probe in probes)}"
        remedy = shell_quoting.command("kubectl get", first.subject, flags=["--all-namespaces"])
        seen = _symptom("kube-apiserver", first, why, service.describe() if version else remedy)
        if version or first.failure is Failure.OF_WEBHOOK:  # Another server fails, and the other kinds do not need it.
            seen = replace(seen, part=parts.WORKLOAD, on=(str(service),), needs=(parts.AGGREGATED,))
        yield seen


@WRITES.symptom("write-failed", "a dry run of a write fails")
def write_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.WRITE, _error_of):
        why = f"a dry run has failed; it was meant for: {listed(probe.subject for probe in probes)}"
        yield _symptom("kube-apiserver", probes[0], why)


@PROGRESS.symptom("controller-behind", "a controller leaves its work undone")
def controller_behind(facts: Facts) -> Iterator[Seen]:
    for first, *others in _failed(facts, Need.CONTROLLERS, lambda probe: probe.subject):
        what = first.detail + (f", and {len(others)} more are waiting" if others else "")
        why = f"the {first.subject} controller has not done this work"
        yield Seen("kube-controller-manager", what, why, "look for its errors in the log of kube-controller-manager")


@STREAMS.symptom("logs-unavailable", "logs cannot be read from a node")
def logs_unavailable(facts: Facts) -> Iterator[Seen]:
    for probe in facts.failed(Need.LOGS):
        known = _why_no_logs(facts, probe)
        why, remedy = known or ("the API server cannot get logs from this node's kubelet", "")
        yield Seen(probe.machine, probe.detail, why, remedy, names_cause=bool(known))


def _why_no_logs(facts: Facts, probe: Probe) -> tuple[str, str] | None:
    """Return the cause and the advice, if the error shows them."""
    flags = [machine.flags("kube-apiserver") for machine in facts.control_planes]
    authority = next(filter(None, (each.get("kubelet-certificate-authority") for each in flags)), "")
    if probe.failure in failures.OF_CERTIFICATE and authority:
        return _not_verified(facts, probe, authority)
    if probe.failure is Failure.UNRESOLVED:
        advice = "let the control planes resolve it, or set --kubelet-preferred-address-types=InternalIP"
        return "kube-apiserver dials the node by its host name, which it cannot resolve", advice
    is_anonymous = probe.failure in (Failure.UNAUTHORIZED, Failure.ANONYMOUS)
    if is_anonymous and not any(each.get("kubelet-client-certificate") for each in flags):
        advice = "give kube-apiserver --kubelet-client-certificate and --kubelet-client-key"
        return "kube-apiserver shows the kubelet no client certificate", advice
    if user := re.search(r"Forbidden \(user=(?!system:anonymous)([^,]+),", probe.detail):
        advice = "bind the ClusterRole system:kubelet-api-admin to that user"
        return f'kube-apiserver\'s client certificate is for the user "{user[1]}", who may not use nodes/proxy', advice
    return None


def _not_verified(facts: Facts, probe: Probe, authority: str) -> tuple[str, str]:
    machine = next(each for each in facts.machines if each.name == probe.machine)
    verifies = f"kube-apiserver has --kubelet-certificate-authority={authority}"
    own = settings.of_kubelet(machine, "tls-cert-file", "tlsCertFile")
    is_requested = settings.of_kubelet(machine, "rotate-server-certificates", "serverTLSBootstrap")
    if not own and not is_requested:
        path = settings.kubelet_file(machine) or "the kubelet's configuration"
        advice = f"set serverTLSBootstrap: true in {path}, restart the kubelet, and approve its signing request"
        return f"{verifies}, but this kubelet has signed its own serving certificate", advice
    path = "/var/lib/kubelet/pki/kubelet-server-current.pem" if is_requested else own
    why = f"{verifies}, and {path} must be from that CA and have the address that the API server dials"
    return why, f"on {machine.name}: {commands.certificate(str(path))}"


@SERVICES.symptom("service-unreachable", "a node cannot reach a Service")
def service_unreachable(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.SERVICE, lambda probe: probe.machine):
        why = f"this node gets no good response from {listed(probe.subject for probe in probes)}"
        yield _symptom(probes[0].machine, probes[0], why)


@LOOKUPS.symptom("lookup-failed", "a node cannot resolve the name of a Service")
def lookup_failed(facts: Facts) -> Iterator[Seen]:
    for first, *_ in _failed(facts, Need.LOOKUP, lambda probe: probe.machine):
        why = "the DNS server that this node gives to its pods does not resolve the name of a Service"
        remedy = "kubectl -n kube-system logs -l k8s-app=kube-dns; kubectl -n kube-system get configmap coredns -o yaml"
        has_server_seen_it = first.failure not in failures.OF_CONNECTION
        yield _symptom(first.machine, first, why, remedy if has_server_seen_it else "")


def _lost_traffic(facts: Facts) -> list[Probe]:
    """Return what pods have failed to reach. What their node cannot reach either has a finding of its own."""
    known = {(probe.machine, probe.subject) for need in (Need.SERVICE, Need.LOOKUP) for probe in facts.failed(need)}
    return [probe for probe in facts.failed(Need.POD_TRAFFIC) if (probe.machine, probe.subject) not in known]


@TRAFFIC.error("pod-traffic-blocked", "a node does not forward the packets of its pods")
def _traffic_blocked(facts: Facts) -> Iterator[Seen]:
    for probe in {one.machine: one for one in _lost_traffic(facts) if one.failure is Failure.NOT_FORWARDED}.values():
        why = "a node must pass on the packets of its pods, and that setting may be what stops them"
        remedy = f"on {probe.machine}, change that setting, so that the node forwards the pod network's packets"
        what = f"a pod cannot reach {probe.subject}: {probe.detail}"
        yield Seen(probe.machine, what, why, remedy, explains=(SERVICES, LOOKUPS))


@TRAFFIC.symptom("pod-network-broken", "a pod cannot reach other pods or Services")
def _network_broken(facts: Facts) -> Iterator[Seen]:
    for probe in {one.machine: one for one in _lost_traffic(facts)}.values():
        what = f"a pod cannot reach {probe.subject}: {probe.detail}"
        yield Seen(probe.machine, what, "no NetworkPolicy of Kubernetes forbids it")


@HOST.note("probe-untried", "something that a user needs could not be tried")
def untried(facts: Facts) -> Iterator[Seen]:
    skipped = (probe for probe in facts.probes if probe.outcome is Outcome.UNTRIED)
    for probes in reading.grouped(skipped, lambda probe: probe.detail).values():
        needs = ", ".join(dict.fromkeys(probe.need for probe in probes))
        which = listed(probe.machine or probe.subject for probe in probes)
        what = f"{needs} ({which})" if which else needs
        yield Seen("not tried", f"{what}, because {probes[0].detail}", needs=(parts.DISK, parts.OWN_DATA))
    for machine in facts.powered:
        if not machine.knows_containers and (machine.runs("containerd") or not machine.units):
            yield Seen("not tried", f"the containers of {machine.name}, because its runtime has not listed them")
