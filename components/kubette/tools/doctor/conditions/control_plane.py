"""Pure: checks the API server's response, leader election, version skew, webhooks and signing requests."""

import re
from collections.abc import Iterator

from kubette.api import releases
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, links, reading, remedies
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import CONTROL_PLANES, ERROR, NOTE, WARNING, Seen, rule
from kubette.tools.doctor.links import Link, Webhook, link
from kubette.tools.doctor.probes import progress, writes

ELECTION_S = 25.0  # A lease lasts 15 s, and the API server needs some more to start.
# Upstream's first check of an aggregated API may come before kube-proxy's rules, and the next comes after 30 s.
AGGREGATION_S = 60.0
_MANAGER = "kube-controller-manager"
_SIGNING_S = 10.0


@rule("apiserver-unreachable", ERROR, "the API server does not respond")
def apiserver_down(facts: Facts) -> Iterator[Seen]:
    """Report the server once, in place of each request that it has failed, even if that began during the probes."""
    error = facts.api_error if facts.objects is None else _interruption(facts)
    if not facts.is_running or (facts.objects is not None and not error):
        return
    about = links.of_error(error)
    running = [machine.name for machine in facts.control_planes if machine.runs("kube-apiserver")]
    why = f"it was seen running on {', '.join(running) or 'no control plane'}"
    remedy = f"on a control plane: {commands.look_at(facts, 'kube-apiserver')}"
    if Failure.OVERLOADED in about:
        why = "it is overloaded, and refuses the requests that exceed its limits"
        remedy = "find the client that sends so many; the server never refuses the group system:masters"
    elif facts.restarted_servers:
        why = f"it has ended or started on {', '.join(facts.restarted_servers)} while the doctor was trying it"
    # Without its RBAC rules, a running API server refuses even the request for its version.
    causes = (link("etcd-emptied", "etcd-data-dir-not-mounted", "etcd-split"),) if Failure.FORBIDDEN in about else ()
    of_requests = (*links.PROBED, "administrator-forbidden", "controller-behind", "leader-lost")
    effects = (link(*of_requests, sparing=links.ETCD_OUTAGES),)
    yield Seen("kube-apiserver", error, why, remedy, causes=causes, effects=effects, about=about)


def _interruption(facts: Facts) -> str:
    """Return an error which shows that the server has stopped serving after it had told its version."""
    failed = [probe for probe in facts.probes if probe.outcome is Outcome.FAILED]
    for probe in failed:
        # The server's own errors may quote a failed connection too, such as that to a webhook.
        is_ours = probe.need in (Need.LIST, Need.WRITE) and re.match(r'\w+ "https://', probe.detail)
        if probe.failure is Failure.OVERLOADED or (is_ours and probe.failure in (Failure.REFUSED, Failure.CLOSED)):
            return probe.detail
    return failed[0].detail if failed and facts.restarted_servers else ""


@rule("administrator-forbidden", ERROR, "the administrator has no permissions")
def administrator_forbidden(facts: Facts) -> Iterator[Seen]:
    if facts.objects is not None and "is forbidden: User" in facts.api_error and not facts.is_emptied:
        why = "the API server knows the administrator, but its authorizers do not allow this request"
        remedy = remedies.bind_administrators(facts) or ""
        yield Seen("kube-apiserver", facts.api_error, why, remedy, about=(Failure.FORBIDDEN,))


@rule("leader-lost", ERROR, "no scheduler or no controller manager is active")
def leader_lost(facts: Facts) -> Iterator[Seen]:
    renewing = {probe.subject for probe in facts.tried(Need.CONTROLLERS, Outcome.WORKED)}
    for name in progress.elected(facts) if facts.knows("leases") else ():
        # After a boot, the new process must wait until the lease of the old one has run out.
        is_campaigning = any(m.uptime_s < ELECTION_S and m.runs(name) for m in facts.control_planes)
        if name in renewing or is_campaigning:
            continue
        spec = (facts.find(resources.LEASES, f"kube-system/{name}") or {}).get("spec") or {}
        holder = spec.get("holderIdentity")
        silent_s = facts.now - reading.moment(spec.get("renewTime"))
        if holder and silent_s <= 2 * (spec.get("leaseDurationSeconds") or 15):
            continue
        state = f"held by {holder}, not renewed for {int(silent_s)} s" if holder else "nobody holds it"
        told = reading.last_error(line for m in facts.powered for line in reading.recent(facts, m.log(name)))
        why = f"no {name} is active" + (f"; it says: {told}" if told else "")
        what = f"lease kube-system/{name}: {state}"
        yield Seen(name, what, why, commands.look_at(facts, name), about=links.of_error(told))


def _version(text: str) -> releases.Release | None:
    try:
        return releases.parse(text)
    except ValueError:
        return None


def _versions(facts: Facts, label: str, *names: str) -> Iterator[tuple[k8s.Pod, str, releases.Release]]:
    """Yield each pod whose label has one of these values, with its node and the release in its image's tag."""
    for pod in facts.all(resources.PODS):
        containers = get_in(pod, "spec", "containers") or [{}]
        tag = str(containers[0].get("image", "")).rpartition(":")[2]
        if meta.labels(pod).get(label) in names and (version := _version(tag)):
            yield pod, get_in(pod, "spec", "nodeName") or "?", version


def _servers(facts: Facts) -> dict[str, releases.Release]:
    """Return the API servers' releases by their nodes. They differ during an upgrade, and any of them may respond."""
    return {node: version for _, node, version in _versions(facts, "component", "kube-apiserver")}


@rule("component-version-skew", ERROR, "the API server does not support a controller manager's or scheduler's version")
def component_skew(facts: Facts) -> Iterator[Seen]:
    for pod, node, version in _versions(facts, "component", *progress.LEADERS):
        # The server on its own machine is the only one that it is sure to use.
        server = _servers(facts).get(node)
        if server and meta.namespace(pod) == "kube-system" and (against := releases.component_skew(version, server)):
            component = meta.labels(pod)["component"]
            what = f"{component} {version} beside kube-apiserver {server}"
            yield Seen(node, what, f"{component} {against}", "kubeadm upgrade plan")


@rule("apiserver-version-skew", ERROR, "API servers are more than one minor version apart")
def apiservers_skew(facts: Facts) -> Iterator[Seen]:
    versions = {version: node for node, version in _servers(facts).items()}
    if versions and max(versions).minor - min(versions).minor > 1:
        oldest = min(versions)
        newest = max(versions)
        what = f"kube-apiserver {oldest} on {versions[oldest]}, {newest} on {versions[newest]}"
        why = "the newest and the oldest kube-apiserver must be within one minor version"
        yield Seen(versions[oldest], what, why, "upgrade the oldest control plane, one minor version at a time")


def _node_skew(facts: Facts, node: str, component: str, version: releases.Release) -> Iterator[Seen]:
    servers = sorted(filter(None, (*_servers(facts).values(), _version(facts.version))))
    if servers and releases.is_newer_line(version, servers[-1]):
        what = f"{component} {version} beside kube-apiserver {servers[-1]}"
        yield Seen(node, what, f"{component} must not be newer than kube-apiserver", "upgrade the control plane first")
    elif servers and releases.is_newer_line(releases.oldest_kubelet(servers[0]), version):
        what = f"{component} {version} beside kube-apiserver {servers[0]}"
        why = f"{component} may be at most {releases.KUBELET_LINES_BEHIND} minor versions older than kube-apiserver"
        yield Seen(node, what, why, f"upgrade it to at most {servers[0]}")


@rule("kubelet-version-skew", ERROR, "a kubelet is newer, or much older, than the API server", resources.NODES)
def kubelet_skew(facts: Facts, node: k8s.Node) -> Iterator[Seen]:
    if version := _version(str(get_in(node, "status", "nodeInfo", "kubeletVersion") or "")):
        yield from _node_skew(facts, meta.name(node), "kubelet", version)


@rule("kube-proxy-version-skew", ERROR, "a kube-proxy is newer, or much older, than the API server")
def proxy_skew(facts: Facts) -> Iterator[Seen]:
    for _, node, version in _versions(facts, "k8s-app", "kube-proxy"):
        yield from _node_skew(facts, node, "kube-proxy", version)


@rule("apiservice-unavailable", ERROR, "an aggregated API cannot be reached", resources.APISERVICES)
def apiservice_unavailable(facts: Facts, service: k8s.APIService) -> Iterator[Seen]:
    condition = reading.condition(service, "Available")
    if condition.get("status") != "False":
        return
    name = ref("apiservice", service)
    what = f"{condition.get('reason')}: {condition.get('message')}"
    is_booting = any(machine.uptime_s < AGGREGATION_S for machine in facts.control_planes)
    if is_booting and condition.get("reason") == "FailedDiscoveryCheck":
        effects = (link("list-failed", about=name),)
        yield Seen(str(name), f"it is not available yet: {what}", is_note=True, effects=effects)
    else:
        yield Seen(str(name), what, "the API server cannot use this aggregated API", name.describe())


def webhooks(facts: Facts) -> Iterator[tuple[str, str, Object]]:
    """Yield each admission webhook with the resource and the name of its configuration."""
    for resource in writes.WEBHOOK_RESOURCES:
        for configuration in facts.listed(resource):
            for webhook in configuration.get("webhooks") or []:
                yield resource, meta.key(configuration), webhook


def webhook_effects(facts: Facts, name: str) -> tuple[Link, ...]:
    """Return what a broken webhook causes. Components log its name when it refuses their leases and their status."""
    webhook = Webhook(name)
    effects = [link(about=webhook, sparing=("webhook-unavailable", "webhook-failing"))]
    for machine in facts.powered:
        if webhook in map(links.webhook_in, machine.log("kubelet")):
            effects.append(link("node-not-ready", "kube-proxy-missing", at=(f"node/{machine.node_name}",)))
            # Pods that cannot report their new addresses leave the Services with old endpoints.
            effects.append(link("lookup-failed", "dns-down"))
        for leader in progress.LEADERS:
            if webhook in map(links.webhook_in, machine.log(leader)):
                effects.append(link("leader-lost", at=(leader,)))
                effects.append(link(*links.EXITS, at=(machine.name,), about=Failure.LOST_LEASE))
    return tuple(effects)


@rule("webhook-unavailable", ERROR, "requests are refused because a webhook does not respond")
def webhook_down(facts: Facts) -> Iterator[Seen]:
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    for resource, configuration, webhook in webhooks(facts) if facts.knows("services") else ():
        service = get_in(webhook, "clientConfig", "service")
        if service is None or webhook.get("failurePolicy", "Fail") != "Fail":
            continue
        key = f"{service.get('namespace')}/{service.get('name')}"
        found = facts.find(resources.SERVICES, key)
        if found is None:
            told = f'service "{service.get("name")}" not found'
        elif reading.ready_endpoints(slices.get(key, ())) or get_in(found, "spec", "type") == "ExternalName":
            continue
        else:
            told = f'no endpoints available for service "{service.get("name")}"'
        what = f'webhook "{webhook.get("name")}": {told}'
        why = "its failurePolicy is Fail, so every matching request is refused while the webhook does not respond"
        remedy = "bring its pods up; if it keeps them from starting or was uninstalled, take this configuration out"
        effects = webhook_effects(facts, webhook["name"])
        yield Seen(f"{resource}/{configuration}", what, why, remedy, effects=effects, about=(Webhook(webhook["name"]),))


@rule("csr-pending", WARNING, "a certificate signing request waits for approval", resources.CERTIFICATESIGNINGREQUESTS)
def csr_pending(facts: Facts, csr: k8s.CertificateSigningRequest) -> Iterator[Seen]:
    conditions = get_in(csr, "status", "conditions") or []
    # If anything approves a request automatically, it does so at once.
    if not conditions and reading.age_s(csr, facts.now) > 30:
        request = ref("csr", csr)
        why = f"nobody has approved or denied this request of {get_in(csr, 'spec', 'username')}"
        remedy = f"see what it asks for before you approve it: {request.describe()}"
        yield Seen(str(request), "Pending", why, remedy)


@rule("bootstrap-token-expired", WARNING, "a bootstrap token has expired")
def token_expired(facts: Facts) -> Iterator[Seen]:
    for token in reading.bootstrap_tokens(facts.all(resources.SECRETS)):
        if token.expires <= facts.now:
            what = f"bootstrap token {token.id} has expired"
            why = f'a join with the token ID "{token.id}" fails'
            yield Seen(f"secret/bootstrap-token-{token.id}", what, why, "join with another token: kubeadm token list")


def _unsigned(facts: Facts) -> Iterator[k8s.CertificateSigningRequest]:
    for request in facts.all(resources.CERTIFICATESIGNINGREQUESTS):
        if meta.is_condition_true(request, "Approved") and not get_in(request, "status", "certificate"):
            yield request


@rule("csr-signer-off", ERROR, "kube-controller-manager has no CA to sign requests with", CONTROL_PLANES)
def signer_off(facts: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags(_MANAGER)
    if not flags or flags.get("cluster-signing-cert-file"):
        return
    signers = [signer for signer, flag in progress.SIGNER_FLAGS.items() if not flags.get(flag)]
    waiting = [each for each in _unsigned(facts) if each["spec"].get("signerName") in signers]
    if waiting:
        what = f"csr/{meta.name(waiting[0])} is approved, but has no certificate"
        why = f"{_MANAGER} has been given no CA, so it signs nothing"
        path = machine.file_to_edit(_MANAGER, "ExecStart")
        remedy = f"set --cluster-signing-cert-file and --cluster-signing-key-file in {path}, or sign it yourself"
        effects = (link("controller-behind", about=links.SIGNER),)
        yield Seen(machine.name, what, why, remedy, effects=effects)


@rule("csr-not-issued", NOTE, "an approved request has got no certificate", _unsigned)
def not_issued(facts: Facts, request: k8s.CertificateSigningRequest) -> Iterator[Seen]:
    where = f"csr/{meta.name(request)}"
    signer = request["spec"].get("signerName")
    if failed := reading.condition(request, "Failed"):
        what = f"Approved,Failed, because the signer {signer} refuses it: {failed.get('message')}"
        yield Seen(where, what, remedy="send a new request that fits the signer's rules")
    elif signer not in progress.SIGNER_FLAGS and reading.age_s(request, facts.now) > _SIGNING_S:
        what = f"it is approved but not issued, and {signer} is not a signer of {_MANAGER}"
        yield Seen(where, what, remedy="sign it yourself, or run that signer")
