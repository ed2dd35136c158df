"""Pure: reports the probes that have failed, with their errors, and those that could not be tried.

Each finding lists the conditions that would explain it. It is shown only if none of them is found.
"""

import re
from collections.abc import Callable, Iterable, Iterator

from kubette.stdx import shell_quoting
from kubette.tools.doctor import commands, failures, links, reading, remedies, settings
from kubette.tools.doctor.commands import Ref, listed
from kubette.tools.doctor.conditions import control_plane
from kubette.tools.doctor.facts import Facts, Need, Outcome, Probe
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import ERROR, NOTE, Remedy, Seen, rule
from kubette.tools.doctor.links import Component, FilePath, Link, Webhook, link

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
    *("kubelet-not-registered", *links.RUNTIME_OUTAGES),
)


def _failed(facts: Facts, need: Need, key: Callable[[Probe], str]) -> Iterable[list[Probe]]:
    return reading.grouped(facts.tried(need, Outcome.FAILED), key).values()


def _places(facts: Facts, name: str) -> tuple[str, ...]:
    return next((links.places(machine) for machine in facts.machines if machine.name == name), (name,))


def _error_of(probe: Probe) -> str:
    """Return the webhook or the policy that has failed, or else the error without the request's URL."""
    gate = re.search(r"""calling webhook "[^"]+"|[Pp]olicy '[^']+'""", probe.detail)
    return gate[0] if gate else re.sub(r'"https://[^"]*"', "", probe.detail)


@rule("client-refused", ERROR, "a kubeconfig, kube-proxy or DNS cannot use the API server")
def client_refused(facts: Facts) -> Iterator[Seen]:
    for probe in facts.tried(Need.CLIENT, Outcome.FAILED):
        here = _places(facts, probe.machine)
        file = FilePath(probe.subject)
        causes = [link("service-account-key-mismatch"), _OF_STORAGE, link(*_OF_KUBECONFIGS, at=here, about=file)]
        causes.append(link(*_OF_CERTIFICATES, at=() if probe.failure in failures.OF_CERTIFICATE else here))
        if probe.failure in failures.OF_CONNECTION:
            causes += [link(about=Component("kube-apiserver")), link("list-failed", about=probe.failure)]
        if "kubelet" in probe.subject:
            causes.append(link("kubelet-not-running", "kubelet-not-registered", at=here))
        if probe.subject.startswith("pod/"):
            yield _pod_refused(facts, probe, tuple(causes))
        else:
            why = f"a request to the API server with {probe.subject} has failed"
            request = shell_quoting.command("kubectl get --raw=/api", flags=[f"--kubeconfig={probe.subject}"])
            what = f"{probe.subject}: {probe.detail}"
            about = (file, *links.of_error(probe.detail))
            yield Seen(probe.machine, what, why, f"on {probe.machine}: {request}", causes=tuple(causes), about=about)


def _pod_refused(facts: Facts, probe: Probe, causes: tuple[Link, ...]) -> Seen:
    """Describe a pod's failed API request. The pod is not named, so that a workload's pods share one finding."""
    where = links.PROXY if probe.subject.startswith("pod/kube-proxy") else links.DNS
    workload = f"{where.kind}/{where.name}"
    why = "a request to the API server with the pod's credentials has failed"
    remedy: Remedy | str = shell_quoting.command("kubectl -n kube-system logs", workload)
    if probe.failure is Failure.UNAUTHORIZED:
        why = "the API server refuses the pod's token"
        remedy = remedies.restart_system_pods(facts, workload) or "new pods get new tokens"
    return Seen(str(where), probe.detail, why, remedy, causes=causes, about=links.of_error(probe.detail))


@rule("list-failed", ERROR, "the objects of a kind cannot be listed")
def list_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.LIST, _error_of):
        first = probes[0]
        group, _, version = first.subject.partition("/")
        service = Ref("apiservice", f"{version}.{group}" if version else first.subject.partition(".")[2])
        causes = [_OF_STORAGE, link("apiservice-unavailable", at=(str(service),))]
        if first.failure is Failure.UNDECRYPTABLE:
            causes.append(link("objects-undecryptable"))
        why = f"the API server cannot list {listed(probe.subject for probe in probes)}"
        remedy = shell_quoting.command("kubectl get", first.subject, flags=["--all-namespaces"])
        remedy = service.describe() if version else remedy
        about = (service, *links.of_error(first.detail))
        yield Seen("kube-apiserver", first.detail, why, remedy, causes=tuple(causes), about=about)


@rule("webhook-failing", ERROR, "a dry run fails because a webhook cannot be called")
def webhook_failing(facts: Facts) -> Iterator[Seen]:
    # The webhook that has failed need not be the one that the dry run was meant for.
    failed = {links.webhook_in(probe.detail): probe for probe in reversed(facts.tried(Need.WRITE, Outcome.FAILED))}
    for resource, configuration, hook in control_plane.webhooks(facts):
        webhook = Webhook(hook["name"])
        if webhook not in failed:
            continue
        where = Ref(resource, configuration)
        why = "a dry run shows that the API server cannot call it, and so it refuses every matching request"
        causes = (link("webhook-unavailable", at=(str(where),), about=webhook),)
        effects = control_plane.webhook_effects(facts, webhook.name)
        yield Seen(str(where), failed[webhook].detail, why, where.describe(), causes=causes, effects=effects)


@rule("write-failed", ERROR, "a dry run of a write fails")
def write_failed(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.WRITE, _error_of):
        first = probes[0]
        alike = () if first.failure is Failure.OTHER else (link("list-failed", about=first.failure),)
        why = f"a dry run has failed; it was meant for: {listed(p.subject for p in probes)}"
        about = links.of_error(first.detail)
        yield Seen("kube-apiserver", first.detail, why, causes=(_OF_STORAGE, *alike), about=about)


@rule("controller-behind", ERROR, "a controller leaves its work undone")
def controller_behind(facts: Facts) -> Iterator[Seen]:
    causes = (
        link("leader-lost", at=("kube-controller-manager",)),
        link(about=Component("kube-controller-manager")),
        link("controllers-disabled", "webhook-unavailable", "webhook-failing", "write-failed"),
        _OF_STORAGE,
    )
    for first, *others in _failed(facts, Need.CONTROLLERS, lambda probe: probe.subject):
        what = first.detail + (f", and {len(others)} more are waiting" if others else "")
        why = f"the {first.subject} controller has not done this work"
        remedy = "look for its errors in the log of kube-controller-manager"
        yield Seen("kube-controller-manager", what, why, remedy, causes=causes, about=(Component(first.subject),))


@rule("logs-unavailable", ERROR, "logs cannot be read from a node")
def logs_unavailable(facts: Facts) -> Iterator[Seen]:
    shown = [machine.flags("kube-apiserver").get("kubelet-client-certificate", "") for machine in facts.control_planes]
    for probe in facts.tried(Need.LOGS, Outcome.FAILED):
        here = _places(facts, probe.machine)
        causes = (
            link(*_OF_NODE, "kubelet-node-ip-wrong", "node-address-wrong", at=here),
            link("kubelet-certificate-pending", "kubelet-client-ca-wrong", "kubelet-server-closed", at=here),
            link(*_OF_CERTIFICATES, *_OF_KUBECONFIGS, at=here, about=Component("kubelet")),
            *(link(*_OF_CERTIFICATES, about=FilePath(path)) for path in shown),
            _OF_STORAGE,
        )
        known = explain(facts, probe)
        why, remedy = known or ("the API server cannot get logs from this node's kubelet", "")
        about = links.of_error(probe.detail)
        yield Seen(probe.machine, probe.detail, why, remedy, causes=causes, about=about, names_cause=bool(known))


def _proxy_causes(facts: Facts, machine: str) -> tuple[Link, ...]:
    here = _places(facts, machine)
    return (
        link(*_OF_NODE, "kube-proxy-missing", "kube-proxy-crash-loop", at=(*here, "kube-system/kube-proxy")),
        link(at=here, about=Component("kube-proxy")),
        link(at=links.addon_places(facts, links.PROXY)),
        link("service-account-key-mismatch"),
    )


@rule("service-unreachable", ERROR, "a node cannot reach a Service")
def service_unreachable(facts: Facts) -> Iterator[Seen]:
    for probes in _failed(facts, Need.SERVICE, lambda probe: probe.machine):
        first = probes[0]
        why = f"this node gets no good response from {listed(probe.subject for probe in probes)}"
        causes = _proxy_causes(facts, first.machine)
        yield Seen(first.machine, first.detail, why, causes=causes, about=links.of_error(first.detail))


@rule("lookup-failed", ERROR, "a node cannot resolve the name of a Service")
def lookup_failed(facts: Facts) -> Iterator[Seen]:
    for first, *_ in _failed(facts, Need.LOOKUP, lambda probe: probe.machine):
        causes = [
            *_proxy_causes(facts, first.machine),
            link("service-unreachable", "kubelet-cluster-dns-wrong", at=(first.machine,)),
            # The DNS pods may be on any node.
            link("dns-down", "corefile-invalid", "cni-broken", "machine-off", "node-not-ready"),
            link(at=links.addon_places(facts, links.DNS)),
            link("leader-lost", at=("kube-controller-manager",)),  # Nobody updates the endpoints of DNS.
        ]
        why = "the DNS server that this node gives to its pods does not resolve the name of a Service"
        remedy = "kubectl -n kube-system logs -l k8s-app=kube-dns; kubectl -n kube-system get configmap coredns -o yaml"
        if first.failure in failures.OF_CONNECTION:  # No server has seen the query.
            remedy = ""
        yield Seen(first.machine, first.detail, why, remedy, causes=tuple(causes), about=links.of_error(first.detail))


@rule("probe-untried", NOTE, "something that a user needs could not be tried")
def untried(facts: Facts) -> Iterator[Seen]:
    skipped = (probe for probe in facts.probes if probe.outcome is Outcome.UNTRIED)
    for probes in reading.grouped(skipped, lambda probe: probe.detail).values():
        needs = ", ".join(dict.fromkeys(probe.need for probe in probes))
        which = listed(probe.machine or probe.subject for probe in probes)
        what = f"{needs} ({which})" if which else needs
        yield Seen("not tried", f"{what}, because {probes[0].detail}", about=(probes[0].failure,))
    for machine in facts.powered:
        if not machine.knows_containers and (machine.runs("containerd") or not machine.units):
            yield Seen("not tried", f"the containers of {machine.name}, because its runtime has not listed them")


def explain(facts: Facts, probe: Probe) -> tuple[str, str] | None:
    """Return the cause and the advice, if the error shows them."""
    authority = _server_flag(facts, "kubelet-certificate-authority")
    if probe.failure in failures.OF_CERTIFICATE and authority:
        return _not_verified(facts, probe, authority)
    if probe.failure is Failure.UNRESOLVED:
        advice = "let the control planes resolve it, or set --kubelet-preferred-address-types=InternalIP"
        return "kube-apiserver dials the node by its host name, which it cannot resolve", advice
    is_anonymous = probe.failure in (Failure.UNAUTHORIZED, Failure.ANONYMOUS)
    if is_anonymous and not _server_flag(facts, "kubelet-client-certificate"):
        advice = "give kube-apiserver --kubelet-client-certificate and --kubelet-client-key"
        return "kube-apiserver shows the kubelet no client certificate", advice
    if user := re.search(r"Forbidden \(user=(?!system:anonymous)([^,]+),", probe.detail):
        advice = "bind the ClusterRole system:kubelet-api-admin to that user"
        return f'kube-apiserver\'s client certificate is for the user "{user[1]}", who may not use nodes/proxy', advice
    return None


def _server_flag(facts: Facts, flag: str) -> str:
    values = (machine.flags("kube-apiserver").get(flag) for machine in facts.control_planes)
    return next(filter(None, values), "")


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
