"""Pure: reports the probes that have failed, with their errors, and those that could not be tried.

Each finding lists the conditions that would explain it. It is shown only if none of them is found.
"""

import re
from collections.abc import Callable, Iterable, Iterator

from kubette.stdx import _shell
from kubette.tools.doctor import remedies
from kubette.tools.doctor._commands import Ref
from kubette.tools.doctor.conditions import control_plane, kubelet_access
from kubette.tools.doctor.facts import Facts, Need, Outcome, Probe
from kubette.tools.doctor.finding import ERROR, NOTE, Condition, Match, Seen

NAMED_MAX = 3
_WEBHOOK = re.compile(r'failed calling webhook "([^"]+)"')
_UNAUTHORIZED = re.compile(r"Unauthorized|logged in|provide credentials")
_NO_RESPONSE = re.compile(r"dial tcp|connection re|no response|[Tt]imeout|deadline|EOF")
_OF_STORAGE = Match("etcd-(unavailable|emptied|alarm)|administrator-forbidden|authorization-mode-wrong")
_OF_CERTIFICATES = "certificate-(expired|signer-wrong|not-trusted|key-mismatch)|apiserver-certificate-names"
_OF_RUNTIME = "container-runtime-not-running|runtime-(cri-disabled|plugin-failed)"
_OF_NODE = "node-not-(ready|joined)|kubelet-(not-running|config-invalid|flag-unknown)|" + _OF_RUNTIME
_OF_COMPONENTS = "static-pod-.*|component-(flag|file|volume|config)-.*|manifest-(missing|unparsable)|unit-not-running"


def _listed(names: Iterable[str]) -> str:
    unique = [name for name in dict.fromkeys(names) if name]
    more = f" and {len(unique) - NAMED_MAX} more" if len(unique) > NAMED_MAX else ""
    return ", ".join(unique[:NAMED_MAX]) + more


def _grouped(probes: Iterable[Probe], key: Callable[[Probe], str]) -> Iterable[list[Probe]]:
    groups: dict[str, list[Probe]] = {}
    for probe in probes:
        groups.setdefault(key(probe), []).append(probe)
    return groups.values()


def _places(facts: Facts, name: str) -> tuple[str, ...]:
    """Return the names under which findings speak of a machine."""
    return (name, *(f"node/{machine.node_name}" for machine in facts.machines if machine.name == name))


def _without_path(probe: Probe) -> str:
    return re.sub(r'"https://[^"]*"', "", probe.detail)


def _webhook_of(probe: Probe) -> str | None:
    """Return the webhook that has failed. It need not be the one that the dry run was meant for."""
    found = _WEBHOOK.search(probe.detail)
    return found[1] if found else None


def webhook_failing(facts: Facts) -> Iterator[Seen]:
    for probe, *_ in _grouped(filter(_webhook_of, facts.tried(Need.WRITE, Outcome.FAILED)), _webhook_key):
        name = _webhook_key(probe)
        for resource, configuration, hook in control_plane.webhooks(facts):
            if hook["name"] != name:
                continue
            where = f"{resource}/{configuration}"
            why = "a dry run shows that the API server cannot call it, and so it refuses every matching request"
            repair = "look at the log of the webhook's server"
            if "x509" in probe.detail:
                repair = "renew the webhook's certificate, or put its CA into caBundle"
            yield Seen(
                where,
                probe.detail,
                why,
                f"{repair}; {Ref(resource, configuration).describe()}",
                causes=(Match("webhook-unavailable", (where,), f'"{name}"'),),
                effects=control_plane.webhook_effects(facts, name),
            )


def _webhook_key(probe: Probe) -> str:
    return _webhook_of(probe) or ""


def write_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.WRITE, Outcome.FAILED), lambda p: _webhook_of(p) or _policy_or_error(p)):
        detail = probes[0].detail
        causes = [_OF_STORAGE]
        if name := _webhook_of(probes[0]):
            causes.append(Match("webhook-.*", words=f'"{name}"'))
        if "conversion webhook" in detail:
            causes.append(Match("list-failed", words="conversion webhook"))
        why = f"a dry run has failed, so real writes fail too; it was meant for: {_listed(p.subject for p in probes)}"
        remedy = "look at the API server's log, and at the webhooks and admission policies that match"
        yield Seen("kube-apiserver", detail, why, remedy, causes=tuple(causes))


def _policy_or_error(probe: Probe) -> str:
    found = re.search(r"[Pp]olicy '[^']+'", probe.detail)
    return found[0] if found else _without_path(probe)


def list_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.LIST, Outcome.FAILED), _without_path):
        first = probes[0]
        group, _, version = first.subject.partition("/")
        service = f"{version}.{group}" if version else first.subject.partition(".")[2]
        causes = [_OF_STORAGE, Match("apiservice-unavailable", (f"apiservice/{service}",))]
        if re.search("transform|decrypt|no matching", first.detail):
            causes.append(Match("objects-undecryptable"))
        why = f"the API server cannot list {_listed(probe.subject for probe in probes)}"
        remedy = _shell.command("kubectl get", first.subject, flags=["--all-namespaces"])
        if version:
            remedy = Ref("apiservice", service).describe()
        elif "conversion webhook" in first.detail:
            why += ", because the conversion webhook of the definition fails"
            remedy = "repair the server that spec.conversion of the CustomResourceDefinition names"
        yield Seen("kube-apiserver", first.detail, why, remedy, causes=tuple(causes))


def client_refused(facts: Facts) -> Iterator[Seen]:
    for probe in facts.tried(Need.CLIENT, Outcome.FAILED):
        here = _places(facts, probe.machine)
        causes = [Match("apiserver-unreachable|service-account-key-mismatch"), _OF_STORAGE]
        causes += [Match(_OF_CERTIFICATES, here), Match("kubeconfig-.*", here, probe.subject)]
        if "x509" in probe.detail:
            causes.append(Match(_OF_CERTIFICATES))
        if _NO_RESPONSE.search(probe.detail):
            causes.append(Match(_OF_COMPONENTS, words="kube-apiserver"))
        if "kubelet" in probe.subject:
            causes.append(Match("kubelet-not-(running|registered)", here))
        if probe.subject.startswith("pod/"):
            yield _pod_refused(facts, probe, tuple(causes))
        else:
            why = f"a request to the API server with {probe.subject} has failed"
            request = _shell.command("kubectl get --raw=/api", flags=[f"--kubeconfig={probe.subject}"])
            remedy = f"on {probe.machine}: {request}"
            yield Seen(probe.machine, f"{probe.subject}: {probe.detail}", why, remedy, causes=tuple(causes))


def _pod_refused(facts: Facts, probe: Probe, causes: tuple[Match, ...]) -> Seen:
    """Describe a pod's failed API request. The pod is not named, so that a workload's pods share one finding."""
    is_proxy = probe.subject.startswith("pod/kube-proxy")
    workload = "daemonset/kube-proxy" if is_proxy else "deployment/coredns"
    effect = "new Services and endpoints do not work" if is_proxy else "the names of new Services are not found"
    if _UNAUTHORIZED.search(probe.detail):
        cause = "the API server refuses the pod's token, which has expired or was signed with an earlier key"
        remedy = remedies.restart_system_pods(facts, workload) or "new pods get new tokens"
    elif "forbidden" in probe.detail:
        cause = "its service account lacks a permission"
        remedy = "kubectl get clusterrolebindings -o wide"
    else:
        cause = "a request to the API server with the pod's credentials has failed"
        remedy = _shell.command("kubectl -n kube-system logs", workload)
        if is_proxy:
            remedy = f"{remedy}; check the server in: kubectl -n kube-system get configmap kube-proxy -o yaml"
    return Seen(f"{workload} -n kube-system", probe.detail, f"{cause}, so {effect}", remedy, causes=causes)


def _proxy_causes(facts: Facts, machine: str) -> list[Match]:
    here = _places(facts, machine)
    return [
        Match(f"{_OF_NODE}|kubelet-not-registered|kube-proxy-(missing|crash-loop)", (*here, "kube-system/kube-proxy")),
        Match("unit-not-running|kubeconfig-.*", here, "kube-proxy"),
        Match("client-refused|pod-.*", words="kube-proxy"),
        Match("service-account-key-mismatch"),
    ]


def service_unreachable(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.SERVICE, Outcome.FAILED), lambda probe: probe.machine):
        first = probes[0]
        services = _listed(probe.subject for probe in probes if probe.subject != "kube-proxy")
        reasons = [f"this node cannot reach {services}"] if services else []
        if any(probe.subject == "kube-proxy" for probe in probes):
            reasons.append("kube-proxy hangs, cannot write its rules, or has lost its health port to another program")
        why = "; ".join(reasons)
        remedy = f"on {first.machine}: journalctl -u kube-proxy -n 20"
        if facts.style == "kubeadm":
            remedy = "kubectl -n kube-system logs -l k8s-app=kube-proxy --prefix"
        yield Seen(first.machine, first.detail, why, remedy, causes=tuple(_proxy_causes(facts, first.machine)))


def lookup_failed(facts: Facts) -> Iterator[Seen]:
    for first, *_ in _grouped(facts.tried(Need.LOOKUP, Outcome.FAILED), lambda probe: probe.machine):
        causes = [
            *_proxy_causes(facts, first.machine),
            Match("service-unreachable|kubelet-cluster-dns-wrong", (first.machine,)),
            # The DNS pods may be on any node.
            Match("dns-down|corefile-invalid|cni-broken|machine-off|node-not-ready"),
            Match("client-refused|pod-.*", words="coredns"),
            Match("leader-lost", ("kube-controller-manager",)),  # Nobody updates the endpoints of DNS.
            Match("service-.*", words="kube-dns"),
        ]
        why = "the DNS server that this node gives to its pods does not resolve the name of a Service"
        remedy = "kubectl -n kube-system logs -l k8s-app=kube-dns; kubectl -n kube-system get configmap coredns -o yaml"
        yield Seen(first.machine, first.detail, why, remedy, causes=tuple(causes))


def logs_unavailable(facts: Facts) -> Iterator[Seen]:
    of_kubelet = "kubelet-(not-registered|certificate-pending|client-ca-wrong|server-closed|node-ip-wrong)"
    for probe in facts.tried(Need.LOGS, Outcome.FAILED):
        causes = (
            Match(
                f"{_OF_NODE}|{of_kubelet}|{_OF_CERTIFICATES}|kubeconfig-.*", _places(facts, probe.machine), "kubelet"
            ),
            Match(f"{_OF_NODE}|{of_kubelet}", _places(facts, probe.machine)),
            Match(_OF_CERTIFICATES, words="apiserver-kubelet-client"),
            _OF_STORAGE,
        )
        cause = "the API server cannot get logs from this node's kubelet"
        remedy = f"on {probe.machine}: journalctl -u kubelet -n 20"
        cause, remedy = kubelet_access.explain(facts, probe) or (cause, remedy)
        why = f"{cause}, so kubectl logs and kubectl exec fail there"
        yield Seen(probe.machine, probe.detail, why, remedy, causes=causes)


def controller_behind(facts: Facts) -> Iterator[Seen]:
    causes = (
        Match("leader-lost", ("kube-controller-manager",)),
        Match(f"{_OF_COMPONENTS}|kubeconfig-.*|client-refused|certificate-expired", words="controller-manager"),
        Match("controllers-disabled|webhook-.*|write-failed"),
        _OF_STORAGE,
    )
    for first, *others in _grouped(facts.tried(Need.CONTROLLERS, Outcome.FAILED), lambda probe: probe.subject):
        what = first.detail + (f", and {len(others)} more are waiting" if others else "")
        why = f"the {first.subject} controller has not done this work: it is stuck, or its writes are refused"
        remedy = "look for its errors in the log of kube-controller-manager"
        yield Seen("kube-controller-manager", what, why, remedy, causes=causes)


def untried(facts: Facts) -> Iterator[Seen]:
    skipped = (probe for probe in facts.probes if probe.outcome is Outcome.UNTRIED)
    for probes in _grouped(skipped, lambda probe: probe.detail):
        needs = ", ".join(dict.fromkeys(probe.need for probe in probes))
        which = _listed(probe.machine or probe.subject for probe in probes)
        what = f"{needs} ({which})" if which else needs
        why = probes[0].detail
        yield Seen("not tried", f"{what}, because {why}", why, "run kubette doctor again when that has changed")


CONDITIONS = (
    Condition("client-refused", ERROR, "a kubeconfig, kube-proxy or DNS cannot use the API server", client_refused),
    Condition("list-failed", ERROR, "the objects of a kind cannot be listed", list_failed),
    Condition("webhook-failing", ERROR, "a dry run fails because a webhook cannot be called", webhook_failing),
    Condition("write-failed", ERROR, "a dry run of a write fails", write_failed),
    Condition("controller-behind", ERROR, "a controller leaves its work undone", controller_behind),
    Condition("logs-unavailable", ERROR, "logs cannot be read from a node", logs_unavailable),
    Condition("service-unreachable", ERROR, "a node cannot reach a Service", service_unreachable),
    Condition("lookup-failed", ERROR, "a node cannot resolve the name of a Service", lookup_failed),
    Condition("probe-untried", NOTE, "something that a user needs could not be tried", untried),
)
