"""Pure: finds Services that lead nowhere."""

from collections.abc import Iterator
from dataclasses import replace

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import shell_quoting
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, reading, settings
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts, Need, Outcome
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import Role, Seen
from kubette.tools.doctor.parts import OBJECTS, WORKLOAD
from kubette.tools.doctor.probes import targets

_YOUNG_S = 5.0  # Its pods may be created just after it.


def _selecting(facts: Facts) -> Iterator[tuple[k8s.Service, list[k8s.Pod]]]:
    for service in facts.all(resources.SERVICES):
        if get_in(service, "spec", "type") == "ExternalName":
            continue  # It is only a name in DNS, and its selector is ignored.
        if get_in(service, "spec", "selector") and reading.age_s(service, facts.now) > _YOUNG_S:
            yield service, reading.pods_of(facts, service)


def _where(service: k8s.Service) -> str:
    return str(ref("service", service))


@OBJECTS.error("service-selects-nothing", "a Service's selector matches no pod", _selecting)
def selects_nothing(facts: Facts, service: k8s.Service, pods: list[k8s.Pod]) -> Iterator[Seen]:
    # The cluster's own DNS has a condition of its own.
    if pods or service is settings.dns_service(facts):
        return
    if found := _workload_of(facts, service):
        name, is_idle = found
        if is_idle:
            yield Seen(_where(service), f"it has no endpoints, because {name} is scaled to 0", is_note=True)
        else:
            why = f"it selects the pods of {name}, which has none"
            seen = Seen(_where(service), "Endpoints: <none>", why, name.describe())
            yield replace(seen, part=WORKLOAD, role=Role.SYMPTOM, on=(str(name),))
        return
    wanted = [f"{key}={value}" for key, value in service["spec"]["selector"].items()]
    inside = [pod for pod in facts.all(resources.PODS) if meta.namespace(pod) == meta.namespace(service)]
    labels = {f"{key}={value}" for pod in inside for key, value in meta.labels(pod).items()}
    why = f"no pod in namespace {meta.namespace(service)} has the labels {','.join(wanted)}"
    if absent := [label for label in wanted if label not in labels]:
        why += f"; none has {absent[0]}{reading.near(absent[0], labels)}"
    look = shell_quoting.command("kubectl get pods --show-labels", flags=commands.in_namespace(meta.namespace(service)))
    yield Seen(_where(service), "Endpoints: <none>", why, look)


def _workload_of(facts: Facts, service: k8s.Service) -> tuple[Ref, bool] | None:
    """Return a workload whose pods the Service would select, and whether it is scaled to 0."""
    for kind in ("deployment", "statefulset", "daemonset"):
        for workload in facts.listed(f"{kind}s"):
            labels = get_in(workload, "spec", "template", "metadata", "labels") or {}
            is_near = meta.namespace(workload) == meta.namespace(service)
            if is_near and service["spec"]["selector"].items() <= labels.items():
                return ref(kind, workload), workload["spec"].get("replicas") == 0
    return None


@OBJECTS.error("service-target-port-wrong", "a Service's pods do not listen on its targetPort", _selecting)
def target_port(facts: Facts, service: k8s.Service, pods: list[k8s.Pod]) -> Iterator[Seen]:
    declared = reading.declared_ports(pods)
    names = {port["name"] for port in declared if port.get("name")}
    remedy = f"compare the targetPort with the port of the pods' server: {ref('service', service).describe()}"
    for port in service["spec"].get("ports") or []:
        target = port.get("targetPort")
        if isinstance(target, str) and not target.isdigit() and pods and target not in names:
            why = f"no container port of its pods is named {target}{reading.near(target, names)}"
            yield Seen(_where(service), f"targetPort: {target}", why, remedy)
    yield from _closed_ports(facts, service, {port.get("containerPort") for port in declared}, remedy)


def _closed_ports(facts: Facts, service: k8s.Service, declared: set[int | None], remedy: str) -> Iterator[Seen]:
    ports = {targets.port_subject(service, port): port for port in service["spec"].get("ports") or ()}
    has_open_port = any(probe.subject in ports for probe in facts.tried(Need.POD_PORT, Outcome.WORKED))
    # Charts often list an optional port, and the port of a headless Service may be only a placeholder.
    may_be_unused = has_open_port or service["spec"].get("clusterIP") == "None"
    for probe in facts.tried(Need.POD_PORT, Outcome.FAILED):
        port = ports.get(probe.subject)
        if port is None:
            continue
        what = f"targetPort {port['targetPort']}: {probe.detail}"
        why = "a pod of this Service accepts no connection on that port"
        if probe.failure is Failure.ONLY_ON_LOOPBACK:
            yield Seen(_where(service), what, why, "make the pod's server listen on all addresses, such as 0.0.0.0")
            continue
        is_doubtful = may_be_unused or probe.failure is Failure.NOT_LISTENING
        is_note = is_doubtful and (
            not declared or isinstance(port["targetPort"], str) or port["targetPort"] in declared
        )
        is_serverless = is_note and probe.failure is Failure.NOT_LISTENING  # No other port would work either.
        yield Seen(_where(service), what, why, "" if is_serverless else remedy, is_note=is_note)


def _limit(facts: Facts, service: k8s.Service, slices: list[k8s.EndpointSlice]) -> tuple[str, str] | None:
    """Return why a Service does not work everywhere, which may be intended, and what would change that."""
    spec = service["spec"]
    endpoints = reading.ready_endpoints(slices)
    if spec.get("type") == "ExternalName":
        is_address = spec.get("externalName", "").replace(".", "").isdecimal()
        return ("DNS takes its externalName for a name", "use an EndpointSlice for an address") if is_address else None
    if not spec.get("selector") and not endpoints:
        return "it has no selector and no endpoints", "give it a selector, or an EndpointSlice of its own"
    named = {port.get("name") or "" for each in slices for port in each.get("ports") or ()}
    if not spec.get("selector") and any((port.get("name") or "") not in named for port in spec.get("ports") or ()):
        return "its ports have other names than those of its endpoints", "give the ports the same names"
    nodes = sorted({each.get("nodeName", "") for each in endpoints})
    for field in ("internalTrafficPolicy", *(["externalTrafficPolicy"] if spec.get("type") == "NodePort" else [])):
        if spec.get(field) == "Local" and 0 < len(nodes) < len(facts.all(resources.NODES)):
            return f"its {field} is Local, so it works only on {', '.join(nodes)}", "set that to Cluster"
    return None


@OBJECTS.note("service-limited", "a Service's settings keep it from working everywhere")
def _limited(facts: Facts) -> Iterator[Seen]:
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    for service in facts.all(resources.SERVICES) if facts.knows("endpointslices") else ():
        limit = _limit(facts, service, slices.get(meta.key(service), []))
        if limit and reading.age_s(service, facts.now) > _YOUNG_S:
            what, remedy = limit
            yield Seen(_where(service), what, remedy=f"if that is not intended, {remedy}")


@OBJECTS.warning("service-address-pending", "a LoadBalancer Service has no address", resources.SERVICES)
def _load_balancer_pending(facts: Facts, service: k8s.Service) -> Iterator[Seen]:
    is_due = service["spec"].get("type") == "LoadBalancer" and reading.age_s(service, facts.now) > 2 * _YOUNG_S
    if is_due and not get_in(service, "status", "loadBalancer", "ingress"):
        owner = service["spec"].get("loadBalancerClass")
        why = "nothing has given it an address" + (f"; it has the loadBalancerClass {owner}" if owner else "")
        told = reading.event_messages(facts, service, "SyncLoadBalancerFailed", "AllocationFailed")
        where = ref("service", service)
        yield Seen(str(where), "EXTERNAL-IP: <pending>", told[0] if told else why, where.describe())
