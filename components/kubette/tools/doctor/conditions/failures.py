"""Pure: reports the probes that have failed, with their errors, and those that could not be tried.

Each finding lists the conditions that would explain it. It is shown only if none of them is found.
"""

import re
from collections.abc import Callable, Iterable, Iterator

from kubette.stdx import _shell
from kubette.tools.doctor import _failures, _links, remedies
from kubette.tools.doctor._commands import Ref, listed
from kubette.tools.doctor._failures import Failure
from kubette.tools.doctor._links import Component, FilePath, Link, Webhook, link
from kubette.tools.doctor.conditions import control_plane, kubelet_access
from kubette.tools.doctor.facts import Facts, Need, Outcome, Probe
from kubette.tools.doctor.finding import ERROR, NOTE, Remedy, Seen, _rule

_OF_STORAGE = link(
    "etcd-unavailable", "etcd-emptied", "etcd-alarm", "administrator-forbidden", "authorization-mode-wrong"
)
_OF_CERTIFICATES = (
    *("certificate-expired", "certificate-signer-wrong", "certificate-not-trusted", "certificate-key-mismatch"),
    "apiserver-certificate-names",
)
_OF_KUBECONFIGS = ("kubeconfig-server-wrong", "kubeconfig-ca-mismatch", "kubeconfig-client-unknown")
_OF_NODE = (
    *("node-not-ready", "node-not-joined", "kubelet-not-running", "kubelet-config-invalid", "kubelet-flag-unknown"),
    *("kubelet-not-registered", *_links.RUNTIME_OUTAGES),
)


def _grouped(probes: Iterable[Probe], key: Callable[[Probe], str]) -> Iterable[list[Probe]]:
    groups: dict[str, list[Probe]] = {}
    for probe in probes:
        groups.setdefault(key(probe), []).append(probe)
    return groups.values()


def _places(facts: Facts, name: str) -> tuple[str, ...]:
    return next((_links.places(machine) for machine in facts.machines if machine.name == name), (name,))


def _without_path(probe: Probe) -> str:
    return re.sub(r'"https://[^"]*"', "", probe.detail)


@_rule("client-refused", ERROR, "a kubeconfig, kube-proxy or DNS cannot use the API server")
def client_refused(facts: Facts) -> Iterator[Seen]:
    for probe in facts.tried(Need.CLIENT, Outcome.FAILED):
        here = _places(facts, probe.machine)
        causes = [link("apiserver-unreachable", "service-account-key-mismatch"), _OF_STORAGE]
        file = FilePath(probe.subject)
        causes += [link(*_OF_CERTIFICATES, at=here), link(*_OF_KUBECONFIGS, at=here, about=file)]
        if probe.failure in _failures.OF_CERTIFICATE:
            causes.append(link(*_OF_CERTIFICATES))
        if probe.failure in _failures.OF_CONNECTION:
            causes += [link(about=Component("kube-apiserver")), link("list-failed", about=probe.failure)]
        if "kubelet" in probe.subject:
            causes.append(link("kubelet-not-running", "kubelet-not-registered", at=here))
        if probe.subject.startswith("pod/"):
            yield _pod_refused(facts, probe, tuple(causes))
        else:
            why = f"a request to the API server with {probe.subject} has failed"
            request = _shell.command("kubectl get --raw=/api", flags=[f"--kubeconfig={probe.subject}"])
            what = f"{probe.subject}: {probe.detail}"
            about = (file, *_links.of_error(probe.detail))
            yield Seen(probe.machine, what, why, f"on {probe.machine}: {request}", causes=tuple(causes), about=about)


def _pod_refused(facts: Facts, probe: Probe, causes: tuple[Link, ...]) -> Seen:
    """Describe a pod's failed API request. The pod is not named, so that a workload's pods share one finding."""
    where = _links.PROXY if probe.subject.startswith("pod/kube-proxy") else _links.DNS
    workload = f"{where.kind}/{where.name}"
    why = "a request to the API server with the pod's credentials has failed"
    remedy: Remedy | str = _shell.command("kubectl -n kube-system logs", workload)
    if probe.failure is Failure.UNAUTHORIZED:
        why = "the API server refuses the pod's token"
        remedy = remedies.restart_system_pods(facts, workload) or "new pods get new tokens"
    return Seen(str(where), probe.detail, why, remedy, causes=causes, about=_links.of_error(probe.detail))


@_rule("list-failed", ERROR, "the objects of a kind cannot be listed")
def list_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.LIST, Outcome.FAILED), _without_path):
        first = probes[0]
        group, _, version = first.subject.partition("/")
        service = Ref("apiservice", f"{version}.{group}" if version else first.subject.partition(".")[2])
        causes = [_OF_STORAGE, link("apiservice-unavailable", at=(str(service),))]
        if first.failure is Failure.UNDECRYPTABLE:
            causes.append(link("objects-undecryptable"))
        why = f"the API server cannot list {listed(probe.subject for probe in probes)}"
        remedy = _shell.command("kubectl get", first.subject, flags=["--all-namespaces"])
        remedy = service.describe() if version else remedy
        about = (service, *_links.of_error(first.detail))
        yield Seen("kube-apiserver", first.detail, why, remedy, causes=tuple(causes), about=about)


@_rule("webhook-failing", ERROR, "a dry run fails because a webhook cannot be called")
def webhook_failing(facts: Facts) -> Iterator[Seen]:
    # The webhook that has failed need not be the one that the dry run was meant for.
    failed = {_links.webhook_in(probe.detail): probe for probe in reversed(facts.tried(Need.WRITE, Outcome.FAILED))}
    for resource, configuration, hook in control_plane.webhooks(facts):
        webhook = Webhook(hook["name"])
        if webhook not in failed:
            continue
        where = Ref(resource, configuration)
        why = "a dry run shows that the API server cannot call it, and so it refuses every matching request"
        causes = (link("webhook-unavailable", at=(str(where),), about=webhook),)
        effects = control_plane.webhook_effects(facts, webhook.name)
        yield Seen(str(where), failed[webhook].detail, why, where.describe(), causes=causes, effects=effects)


@_rule("write-failed", ERROR, "a dry run of a write fails")
def write_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.WRITE, Outcome.FAILED), _gate_or_error):
        detail = probes[0].detail
        alike = () if probes[0].failure is Failure.OTHER else (link("list-failed", about=probes[0].failure),)
        causes = (_OF_STORAGE, *alike)
        why = f"a dry run has failed; it was meant for: {listed(p.subject for p in probes)}"
        yield Seen("kube-apiserver", detail, why, causes=causes, about=_links.of_error(detail))


def _gate_or_error(probe: Probe) -> str:
    found = re.search(r"""calling webhook "[^"]+"|[Pp]olicy '[^']+'""", probe.detail)
    return found[0] if found else _without_path(probe)


@_rule("controller-behind", ERROR, "a controller leaves its work undone")
def controller_behind(facts: Facts) -> Iterator[Seen]:
    causes = (
        link("leader-lost", at=("kube-controller-manager",)),
        link(about=Component("kube-controller-manager")),
        link("controllers-disabled", "webhook-unavailable", "webhook-failing", "write-failed"),
        _OF_STORAGE,
    )
    for first, *others in _grouped(facts.tried(Need.CONTROLLERS, Outcome.FAILED), lambda probe: probe.subject):
        what = first.detail + (f", and {len(others)} more are waiting" if others else "")
        why = f"the {first.subject} controller has not done this work"
        remedy = "look for its errors in the log of kube-controller-manager"
        yield Seen("kube-controller-manager", what, why, remedy, causes=causes, about=(Component(first.subject),))


@_rule("logs-unavailable", ERROR, "logs cannot be read from a node")
def logs_unavailable(facts: Facts) -> Iterator[Seen]:
    shown = [machine.flags("kube-apiserver").get("kubelet-client-certificate", "") for machine in facts.control_planes]
    for probe in facts.tried(Need.LOGS, Outcome.FAILED):
        here = _places(facts, probe.machine)
        causes = (
            link(*_OF_NODE, "kubelet-node-ip-wrong", at=here),
            link("kubelet-certificate-pending", "kubelet-client-ca-wrong", "kubelet-server-closed", at=here),
            link(*_OF_CERTIFICATES, *_OF_KUBECONFIGS, at=here, about=Component("kubelet")),
            *(link(*_OF_CERTIFICATES, about=FilePath(path)) for path in shown),
            _OF_STORAGE,
        )
        known = kubelet_access.explain(facts, probe)
        why, remedy = known or ("the API server cannot get logs from this node's kubelet", "")
        about = _links.of_error(probe.detail)
        yield Seen(probe.machine, probe.detail, why, remedy, causes=causes, about=about, names_cause=bool(known))


def _proxy_causes(facts: Facts, machine: str) -> list[Link]:
    here = _places(facts, machine)
    return [
        link(*_OF_NODE, "kube-proxy-missing", "kube-proxy-crash-loop", at=(*here, "kube-system/kube-proxy")),
        link(at=here, about=Component("kube-proxy")),
        link(at=_links.addon_places(facts, _links.PROXY)),
        link("service-account-key-mismatch"),
    ]


@_rule("service-unreachable", ERROR, "a node cannot reach a Service")
def service_unreachable(facts: Facts) -> Iterator[Seen]:
    for probes in _grouped(facts.tried(Need.SERVICE, Outcome.FAILED), lambda probe: probe.machine):
        first = probes[0]
        why = f"this node gets no good response from {listed(probe.subject for probe in probes)}"
        causes = tuple(_proxy_causes(facts, first.machine))
        yield Seen(first.machine, first.detail, why, causes=causes, about=_links.of_error(first.detail))


@_rule("lookup-failed", ERROR, "a node cannot resolve the name of a Service")
def lookup_failed(facts: Facts) -> Iterator[Seen]:
    for first, *_ in _grouped(facts.tried(Need.LOOKUP, Outcome.FAILED), lambda probe: probe.machine):
        causes = [
            *_proxy_causes(facts, first.machine),
            link("service-unreachable", "kubelet-cluster-dns-wrong", at=(first.machine,)),
            # The DNS pods may be on any node.
            link("dns-down", "corefile-invalid", "cni-broken", "machine-off", "node-not-ready"),
            link(at=_links.addon_places(facts, _links.DNS)),
            link("leader-lost", at=("kube-controller-manager",)),  # Nobody updates the endpoints of DNS.
        ]
        why = "the DNS server that this node gives to its pods does not resolve the name of a Service"
        remedy = "kubectl -n kube-system logs -l k8s-app=kube-dns; kubectl -n kube-system get configmap coredns -o yaml"
        if first.failure in _failures.OF_CONNECTION:  # No server has seen the query.
            remedy = ""
        yield Seen(first.machine, first.detail, why, remedy, causes=tuple(causes), about=_links.of_error(first.detail))


@_rule("probe-untried", NOTE, "something that a user needs could not be tried")
def untried(facts: Facts) -> Iterator[Seen]:
    skipped = (probe for probe in facts.probes if probe.outcome is Outcome.UNTRIED)
    for probes in _grouped(skipped, lambda probe: probe.detail):
        needs = ", ".join(dict.fromkeys(probe.need for probe in probes))
        which = listed(probe.machine or probe.subject for probe in probes)
        what = f"{needs} ({which})" if which else needs
        yield Seen("not tried", f"{what}, because {probes[0].detail}", probes[0].detail, about=(probes[0].failure,))
    for machine in facts.powered:
        if not machine.knows_containers and (machine.runs("containerd") or not machine.units):
            why = "its runtime has not listed them"
            yield Seen("not tried", f"the containers of {machine.name}, because {why}", why)
