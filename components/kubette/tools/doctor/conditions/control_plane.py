"""Pure: checks the API server's response, leader election, version skew, webhooks and signing requests."""

import contextlib
import itertools
import re
from collections.abc import Iterator
from dataclasses import replace

from kubette.api import releases, version_skew
from kubette.api.version_skew import API_SERVER, Running
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, evidence, failures, parts, reading, remedies
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome, names
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import CONTROL_PLANES, Role, Seen
from kubette.tools.doctor.parts import ADMINISTRATOR, AGGREGATED, API, CONTROLLERS, OBJECTS, WEBHOOKS
from kubette.tools.doctor.probes import progress, writes

ELECTION_S = 25.0  # A lease lasts 15 s, and the API server needs some more to start.
# Upstream's first check of an aggregated API may come before kube-proxy's rules, and the next comes after 30 s.
AGGREGATION_S = 60.0
_MANAGER = "kube-controller-manager"


@API.symptom("apiserver-unreachable", "the API server does not respond")
def apiserver_down(facts: Facts) -> Iterator[Seen]:
    """Report the server once, in place of each request that it has failed, even if that began during the probes."""
    error = facts.api_error if facts.objects is None else _interruption(facts)
    if not facts.is_running or (facts.objects is not None and not error):
        return
    is_overloaded = classify(error) is Failure.OVERLOADED
    running = [machine.name for machine in facts.control_planes if machine.runs("kube-apiserver")]
    why = f"it was seen running on {', '.join(running) or 'no control plane'}"
    remedy = f"on a control plane: {commands.look_at(facts, 'kube-apiserver')}"
    if is_overloaded:
        why = "it is overloaded, and refuses the requests that exceed its limits"
        remedy = "find the client that sends so many; the server never refuses the group system:masters"
    elif facts.restarted_servers:
        why = f"it has ended or started on {', '.join(facts.restarted_servers)} while the doctor was trying it"
    yield Seen("kube-apiserver", error, why, remedy, names_cause=is_overloaded, on=names(facts.control_planes))


def _interruption(facts: Facts) -> str:
    """Return an error which shows that the server has stopped serving after it had told its version."""
    failed = [probe for probe in facts.probes if probe.outcome is Outcome.FAILED]
    for probe in failed:
        # The server's own errors may quote a failed connection too, such as that to a webhook.
        is_ours = probe.need in (Need.LIST, Need.WRITE) and re.match(r'\w+ "https://', probe.detail)
        if probe.failure is Failure.OVERLOADED or (is_ours and probe.failure in (Failure.REFUSED, Failure.CLOSED)):
            return probe.detail
    return failed[0].detail if failed and facts.restarted_servers else ""


@ADMINISTRATOR.symptom("administrator-forbidden", "the administrator has no permissions")
def administrator_forbidden(facts: Facts) -> Iterator[Seen]:
    if facts.objects is not None and "is forbidden: User" in facts.api_error:
        why = "the API server knows the administrator, but its authorizers do not allow this request"
        remedy = remedies.bind_administrators(facts) or ""
        yield Seen("kube-apiserver", facts.api_error, why, remedy, names_cause=True)


@CONTROLLERS.symptom("leader-lost", "no scheduler or no controller manager is active")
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
        look = commands.look_at(facts, name)
        yield Seen(name, what, why, look, part=parts.OF_LEADER[name], on=names(facts.control_planes))


def _running(facts: Facts, component: str) -> Iterator[Running]:
    """Yield each instance of a component whose release is known. A pod has it in its image's tag."""
    if component == "kubelet":
        nodes = facts.all(resources.NODES)
        told = [(meta.name(node), get_in(node, "status", "nodeInfo", "kubeletVersion")) for node in nodes]
    else:
        pods = [pod for pod in reading.system_pods(facts, component) if pod["spec"].get("nodeName")]
        told = [(pod["spec"]["nodeName"], pod["spec"]["containers"][0].get("image")) for pod in pods]
    for node, text in told:
        with contextlib.suppress(ValueError):
            yield Running(component, node, releases.parse(str(text).rpartition(":")[2]))


def _skews(facts: Facts, *components: str) -> Iterator[Seen]:
    """Report what fits none of its API servers. Those differ during an upgrade, which is no fault."""
    servers = {each.node: each.release for each in _running(facts, API_SERVER)}
    asked = [releases.parse(facts.version)] if facts.version else []
    for one in (each for component in components for each in _running(facts, component)):
        if one.component in progress.LEADERS:  # It is sure to use only the server on its own machine.
            used = [servers[one.node]] if one.node in servers else []
        else:  # A copy's own server may have been given the release that its user wants to try.
            used = asked if facts.copy else [*servers.values(), *asked]
        violations = [list(version_skew.violations([server], [one])) for server in used]
        if violations and all(violations):
            what = f"{one.component} {one.release} beside kube-apiserver {used[0]}"
            remedy = "upgrade the older of the two first, one minor version at a time: kubeadm upgrade plan"
            yield Seen(one.node, what, violations[0][0].text, remedy)


@OBJECTS.error("component-version-skew", "a controller manager or scheduler is newer, or much older, than its server")
def component_skew(facts: Facts) -> Iterator[Seen]:
    return _skews(facts, *progress.LEADERS)


@OBJECTS.error("apiserver-version-skew", "API servers are more than one minor version apart")
def apiservers_skew(facts: Facts) -> Iterator[Seen]:
    nodes = {each.release: each.node for each in _running(facts, API_SERVER)}
    for oldest, text in version_skew.violations(list(nodes), []) if nodes else ():
        remedy = "upgrade the oldest control plane, one minor version at a time"
        yield Seen(nodes[oldest.release], f"kube-apiserver {oldest.release}", text, remedy)


@OBJECTS.error("kubelet-version-skew", "a kubelet is newer, or much older, than the API server")
def kubelet_skew(facts: Facts) -> Iterator[Seen]:
    return _skews(facts, "kubelet")


@OBJECTS.error("kube-proxy-version-skew", "a kube-proxy is newer, or much older, than the API server")
def proxy_skew(facts: Facts) -> Iterator[Seen]:
    return _skews(facts, "kube-proxy")


@AGGREGATED.outage("apiservice-unavailable", "an aggregated API cannot be reached", resources.APISERVICES)
def apiservice_unavailable(facts: Facts, service: k8s.APIService) -> Iterator[Seen]:
    condition = reading.condition(service, "Available")
    if condition.get("status") != "False":
        return
    name = ref("apiservice", service)
    what = f"{condition.get('reason')}: {condition.get('message')}"
    is_booting = any(machine.uptime_s < AGGREGATION_S for machine in facts.control_planes)
    if is_booting and condition.get("reason") == "FailedDiscoveryCheck":
        yield Seen(str(name), f"it is not available yet: {what}", is_note=True, role=Role.OUTAGE)
        return
    proof = evidence.missing_service(facts, str(name), dict(get_in(service, "spec", "service") or {}))
    remedy = f"if it was uninstalled, delete {proof.thing}" if proof else name.describe()
    yield Seen(str(name), what, "the API server cannot use this aggregated API", remedy)


def _with_victims(facts: Facts, hook: Object, seen: Seen) -> Seen:
    """Add what a webhook breaks. Components log its name when it refuses their leases and their status."""
    victims = {"kubelet": (parts.NODE, parts.PROXY), **{name: parts.spoilt_by(name) for name in progress.LEADERS}}
    logs = itertools.product(victims, facts.powered)
    refused = {name for name, machine in logs if hook["name"] in map(failures.webhook_in, machine.log(name))}
    return replace(seen, explains=tuple(part for name in refused for part in victims[name]))


@WEBHOOKS.outage("webhook-unavailable", "a webhook has no server, so requests are refused", writes.webhooks)
def webhook_down(facts: Facts, configuration: Ref, hook: Object) -> Iterator[Seen]:
    if writes.has_server(facts, hook) or not writes.fails_closed(hook):
        return
    service = hook["clientConfig"]["service"]
    told = f'no endpoints available for service "{service.get("name")}"'
    remedy = "bring its pods up; if it keeps them from starting, set its failurePolicy to Ignore until they run"
    if proof := evidence.missing_service(facts, str(configuration), service):
        told = proof.observation
        remedy = f"create its Service again; if it was uninstalled, delete {proof.thing}"
    why = "its failurePolicy is Fail, so every matching request is refused while the webhook does not respond"
    yield _with_victims(facts, hook, Seen(str(configuration), f'webhook "{hook["name"]}": {told}', why, remedy))


@WEBHOOKS.outage("webhook-failing", "a dry run fails because a webhook cannot be called", writes.webhooks)
def _webhook_failing(facts: Facts, configuration: Ref, hook: Object) -> Iterator[Seen]:
    # The webhook that has failed need not be the one that the dry run was meant for.
    failed = facts.tried(Need.WRITE, Outcome.FAILED)
    errors = [probe.detail for probe in failed if failures.webhook_in(probe.detail) == hook["name"]]
    if errors and writes.has_server(facts, hook):
        why = "a dry run shows that the API server cannot call it, and so it refuses every matching request"
        yield _with_victims(facts, hook, Seen(str(configuration), errors[0], why, configuration.describe()))


@OBJECTS.warning("csr-pending", "a signing request waits for approval", resources.CERTIFICATESIGNINGREQUESTS)
def csr_pending(facts: Facts, csr: k8s.CertificateSigningRequest) -> Iterator[Seen]:
    # If anything approves a request automatically, it does so at once.
    if not get_in(csr, "status", "conditions") and reading.age_s(csr, facts.now) > 30:
        request = ref("csr", csr)
        why = f"nobody has approved or denied this request of {get_in(csr, 'spec', 'username')}"
        remedy = f"see what it asks for before you approve it: {request.describe()}"
        yield Seen(str(request), "Pending", why, remedy)


@OBJECTS.error("csr-signer-off", "kube-controller-manager has no CA to sign requests with", CONTROL_PLANES)
def signer_off(facts: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags(_MANAGER)
    has_ca = not flags or flags.get("cluster-signing-cert-file") or any(map(flags.get, progress.SIGNER_FLAGS.values()))
    waiting = [probe.detail for probe in facts.failed(Need.CONTROLLERS) if probe.subject == progress.SIGNER]
    if waiting and not has_ca:
        why = f"{_MANAGER} has been given no CA, so it signs nothing"
        path = machine.file_to_edit(_MANAGER, "ExecStart")
        remedy = f"set --cluster-signing-cert-file and --cluster-signing-key-file in {path}, or sign it yourself"
        yield Seen(machine.name, waiting[0], why, remedy, explains=(parts.PROGRESS,))
