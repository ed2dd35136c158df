"""Pure: nodes as the API server knows them, and the addons every node relies on."""

from collections.abc import Iterator
from dataclasses import replace

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import go_booleans
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import parts, reading, remedies, settings
from kubette.tools.doctor.commands import Ref, ref, subject
from kubette.tools.doctor.facts import Facts, Machine, Need, names
from kubette.tools.doctor.finding import POWERED, Part, Role, Seen
from kubette.tools.doctor.parts import CONTROLLERS, DNS, NODE, OBJECTS, POD, POD_NETWORK, PROXY
from kubette.tools.doctor.pod_states import is_serving

_PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable")
_NO_REPORT = "no report of its kubelet arrives"
STARTING_S = 20.0  # the time that a new pod, DaemonSet or namespace gets to start


@NODE.symptom("node-missing", "a machine has joined, but has no Node", POWERED)
def missing(facts: Facts, machine: Machine) -> Iterator[Seen]:
    kubeconfigs = settings.kubelet_kubeconfigs(machine)
    if kubeconfigs and facts.knows("nodes") and not facts.find(resources.NODES, machine.node_name):
        is_refused = any("Unable to register" in line for line in machine.log("kubelet")[-20:])
        can_register = kubeconfigs & settings.working_kubeconfigs(facts, machine) and not is_refused
        why = "this machine has joined, but has no Node; a kubelet registers its node only when it starts"
        remedy = remedies.register_node(machine) if can_register else "journalctl -u kubelet -n 20"
        yield Seen(machine.name, f'nodes "{machine.node_name}" not found', why, remedy)


@NODE.symptom("node-not-ready", "a node is NotReady", resources.NODES)
def not_ready(facts: Facts, node: k8s.Node) -> Iterator[Seen]:
    name = meta.key(node)
    ready = reading.condition(node, "Ready")
    if ready.get("status") == "True":
        return
    message = ready.get("message", "the kubelet has not reported yet")
    what = f"NotReady: {ready.get('reason', 'no condition')}: {message}"
    machine = facts.machine_of(name)
    why = "its kubelet reports this itself" if ready.get("status") == "False" else _NO_REPORT
    remedy = ref("node", node).describe()
    if machine:
        remedy += f"; on {machine.name}: journalctl -u kubelet -n 20"
    elif state := meta.annotations(node).get(hollow_nodes.STATE_ANNOTATION):
        why = f"it has the annotation {hollow_nodes.STATE_ANNOTATION}={state}"
    elif facts.copy:
        why = "it was not Ready in the original, unless the unit hollow-nodes has stopped"
    elif hollow_nodes.LABEL not in meta.labels(node):
        why = "no machine has this node name"
    yield Seen(f"node/{name}", what, why, remedy, names_cause=why != _NO_REPORT)


@OBJECTS.warning("node-cordoned", "a node is cordoned", resources.NODES)
def cordoned(facts: Facts, node: k8s.Node) -> Iterator[Seen]:
    if get_in(node, "spec", "unschedulable"):
        name = meta.key(node)
        why = "it was cordoned or drained, so no new pods are scheduled on it"
        what = "Ready,SchedulingDisabled" if meta.is_condition_true(node, "Ready") else "SchedulingDisabled"
        remedy = remedies.uncordon(facts, name) or "uncordon it when its maintenance is over"
        yield Seen(f"node/{name}", what, why, remedy)


@POD.error("node-pressure", "a node is short of memory, disk, processes or network", resources.NODES)
def pressure(_: Facts, node: k8s.Node) -> Iterator[Seen]:
    for kind in _PRESSURES:
        condition = reading.condition(node, kind)
        if condition.get("status") == "True":
            where = ref("node", node)
            what = f"{kind}: {condition.get('reason')}: {condition.get('message')}"
            yield Seen(str(where), what, "the node reports this itself", where.describe())


@POD_NETWORK.outage("node-without-pod-cidr", "a node has no range of pod addresses")
def pod_cidr(facts: Facts) -> Iterator[Seen]:
    flags = [machine.flags("kube-controller-manager") for machine in facts.control_planes]
    allocates = any(go_booleans.of_flag(each.get("allocate-node-cidrs")) for each in flags)
    for node in facts.all(resources.NODES):
        machine = facts.machine_of(meta.name(node))
        has_pod_network = machine and facts.works(Need.POD_TRAFFIC, machine.name)
        if has_pod_network or (not allocates and (meta.is_condition_true(node, "Ready") or not facts.wants_cni)):
            continue  # Many network plugins manage the addresses themselves.
        if not get_in(node, "spec", "podCIDR") and reading.age_s(node, facts.now) > STARTING_S:
            why, remedy = _why_no_pod_cidr(facts, node, allocates)
            yield Seen(f"node/{meta.key(node)}", "spec.podCIDR is not set", why, remedy, needs=(CONTROLLERS,))


def _why_no_pod_cidr(facts: Facts, node: k8s.Node, allocates: bool) -> tuple[str, str]:
    stored = ", and as networking.podSubnet in the ConfigMap kubeadm-config" if settings.of_kubeadm(facts) else ""
    if not allocates:
        why = "kube-controller-manager lacks --allocate-node-cidrs, so no node gets a range of pod addresses"
        return why, f"add that flag and set a network as --cluster-cidr{stored}; or use a plugin that assigns addresses"
    events = facts.all(resources.EVENTS)
    if any(each.get("reason") == "CIDRNotAvailable" and subject(each).name == meta.name(node) for each in events):
        why = "CIDRNotAvailable: the other nodes have taken all ranges of kube-controller-manager's --cluster-cidr"
        return why, f"set a larger network that contains the present one as --cluster-cidr{stored}"
    return "kube-controller-manager has not given it a range of pod addresses", ""


@DNS.symptom("dns-down", "the cluster's DNS is missing, scaled to 0 or not available")
def dns_down(facts: Facts) -> Iterator[Seen]:
    is_disabled = settings.field(settings.of_kubeadm(facts), "dns", "disabled")
    if is_disabled or not (facts.knows("services") and facts.knows("deployments")) or facts.works(Need.LOOKUP):
        return
    where = "kube-system/coredns"
    deployment = facts.find(resources.DEPLOYMENTS, where)
    service = settings.dns_service(facts)
    look = "kubectl -n kube-system describe deployment coredns"
    if service is None or deployment is None:
        what = 'deployments.apps "coredns" not found' if service else 'services "kube-dns" not found'
        why = "the cluster's DNS needs both a Service and the pods behind it"
        remedy = remedies.install_dns(facts) or "create it; see kubeadm init phase addon coredns --help"
        yield _missing_addon(DNS, Seen(where, what, why, remedy))
    elif get_in(deployment, "spec", "replicas", default=1) == 0:
        yield _missing_addon(DNS, Seen(where, "coredns 0/0", "it was scaled to 0", remedies.scale_dns(facts) or look))
    elif get_in(deployment, "status", "availableReplicas") or reading.age_s(deployment, facts.now) <= STARTING_S:
        return
    elif not facts.wants_proxy and not facts.works(Need.SERVICE):
        what = "the proxy mode is none, so DNS waits until something replaces kube-proxy"
        seen = Seen(where, what, remedy="install a Service proxy", is_note=True)
        yield replace(seen, part=PROXY, role=Role.OUTAGE, on=names(facts.machines))
    else:
        what = f"coredns 0/{deployment['spec'].get('replicas', 1)} available"
        yield Seen(where, what, "its pods do not become Ready", look)


def _missing_addon(part: Part, seen: Seen) -> Seen:
    """Make a case one about an object, which can be judged even while the add-on's prerequisites are broken."""
    return replace(seen, part=OBJECTS, role=Role.OUTAGE, explains=(part,))


@PROXY.symptom("kube-proxy-missing", "no kube-proxy runs on a node")
def proxy_missing(facts: Facts) -> Iterator[Seen]:
    if not facts.knows("daemonsets") or facts.style != "kubeadm" or not facts.wants_proxy:
        return
    if not facts.find(resources.DAEMONSETS, "kube-system/kube-proxy"):
        if _has_own_proxy(facts) or settings.field(settings.of_kubeadm(facts), "proxy", "disabled"):
            return
        why = "nothing was found that keeps the nodes' rules for Services up to date"
        remedy = remedies.install_proxy(facts) or "install it; see kubeadm init phase addon kube-proxy --help"
        what = 'daemonsets.apps "kube-proxy" not found'
        yield _missing_addon(PROXY, Seen("kube-system/kube-proxy", what, why, remedy))
        return
    pods = reading.system_pods(facts, "kube-proxy")
    running = {get_in(pod, "spec", "nodeName") for pod in pods if get_in(pod, "status", "phase") == "Running"}
    lacking = {machine.node_name for machine in facts.powered} - running
    for node in facts.all(resources.NODES):
        name = meta.key(node)
        is_old = reading.age_s(node, facts.now) > STARTING_S
        if name in lacking and is_old and meta.is_condition_true(node, "Ready"):
            why = "this node's rules do not follow the Services"
            look = Ref("daemonset", "kube-proxy", "kube-system").describe()
            yield Seen(f"node/{name}", "kube-proxy: no running pod", why, look, needs=(CONTROLLERS, parts.SCHEDULING))


def _has_own_proxy(facts: Facts) -> bool:
    """Return whether Services work, and something runs that can keep their rules current. Old rules work too."""
    on_hosts = [pod for pod in facts.all(resources.PODS) if pod["spec"].get("hostNetwork") and is_serving(pod)]
    owners = [meta.controller_of(pod) for pod in on_hosts if meta.labels(pod).get("tier") != "control-plane"]
    has_daemon = any(owner and owner["kind"] in ("DaemonSet", "Node") for owner in owners)
    return facts.works(Need.SERVICE) and (has_daemon or any(machine.runs("kube-proxy") for machine in facts.powered))
