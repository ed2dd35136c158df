"""Pure: nodes as the API server knows them, and the addons every node relies on."""

from collections.abc import Iterator

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import go_booleans
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import links, reading, remedies, settings
from kubette.tools.doctor.commands import ref, subject
from kubette.tools.doctor.facts import Facts, Machine, Need
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import ERROR, POWERED, WARNING, Remedy, Seen, rule
from kubette.tools.doctor.links import Topic, link

_PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable")
_NO_REPORT = "no report of its kubelet arrives"
STARTING_S = 20.0  # the time that a new pod, DaemonSet or namespace gets to start


@rule("node-missing", ERROR, "a machine has joined, but has no Node")
def missing(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered if facts.knows("nodes") else ():
        own = machine.flags("kubelet").get("kubeconfig")
        kubeconfigs = {own} if own else {settings.KUBELET_KUBECONFIG, "/var/lib/kubelet/kubeconfig"}
        if kubeconfigs & machine.files.keys() and not facts.find(resources.NODES, machine.node_name):
            is_refused = any("Unable to register" in line for line in machine.log("kubelet")[-20:])
            can_register = kubeconfigs & settings.working_kubeconfigs(facts, machine) and not is_refused
            why = "this machine has joined, but has no Node; a kubelet registers its node only when it starts"
            remedy = remedies.register_node(machine) if can_register else "journalctl -u kubelet -n 20"
            yield Seen(machine.name, f'nodes "{machine.node_name}" not found', why, remedy)


@rule("node-not-ready", ERROR, "a node is NotReady", resources.NODES)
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
    if machine and machine.state == "running":
        remedy += f"; on {machine.name}: journalctl -u kubelet -n 20"
    elif machine:
        why = f"its machine is {machine.state}"
    elif state := meta.annotations(node).get(hollow_nodes.STATE_ANNOTATION):
        why = f"it has the annotation {hollow_nodes.STATE_ANNOTATION}={state}"
    elif facts.copy:
        why = "it was not Ready in the original, unless the unit hollow-nodes has stopped"
    elif hollow_nodes.LABEL not in meta.labels(node):
        why = "no machine has this node name"
    yield Seen(f"node/{name}", what, why, remedy, about=(classify(message),), names_cause=why != _NO_REPORT)


@rule("node-cordoned", WARNING, "a node is cordoned", resources.NODES)
def cordoned(facts: Facts, node: k8s.Node) -> Iterator[Seen]:
    if get_in(node, "spec", "unschedulable"):
        name = meta.key(node)
        why = "it was cordoned or drained, so no new pods are scheduled on it"
        what = "Ready,SchedulingDisabled" if meta.is_condition_true(node, "Ready") else "SchedulingDisabled"
        remedy = remedies.uncordon(facts, name) or "uncordon it when its maintenance is over"
        yield Seen(f"node/{name}", what, why, remedy)


@rule("node-pressure", ERROR, "a node is short of memory, disk, processes or network", resources.NODES)
def pressure(_: Facts, node: k8s.Node) -> Iterator[Seen]:
    for kind in _PRESSURES:
        condition = reading.condition(node, kind)
        if condition.get("status") == "True":
            where = ref("node", node)
            what = f"{kind}: {condition.get('reason')}: {condition.get('message')}"
            yield Seen(str(where), what, "the node reports this itself", where.describe())


@rule("node-without-pod-cidr", ERROR, "a node has no range of pod addresses")
def pod_cidr(facts: Facts) -> Iterator[Seen]:
    flags = [machine.flags("kube-controller-manager") for machine in facts.control_planes]
    allocates = any(go_booleans.of_flag(each.get("allocate-node-cidrs")) for each in flags)
    for node in facts.all(resources.NODES):
        machine = facts.machine_of(meta.name(node))
        has_pod_network = machine and facts.works(Need.POD_TRAFFIC, machine.name)
        if has_pod_network or (not allocates and (meta.is_condition_true(node, "Ready") or not facts.wants_cni)):
            continue  # Many network plugins manage the addresses themselves.
        if not get_in(node, "spec", "podCIDR") and reading.age_s(node, facts.now) > STARTING_S:
            where = f"node/{meta.key(node)}"
            effects = [link("node-not-ready", at=(where,), about=Failure.NO_NETWORK_PLUGIN)]
            if not any(get_in(each, "spec", "podCIDR") for each in facts.all(resources.NODES)):
                effects += [link("dns-down", about=links.DNS), link("pod-unschedulable", about=Failure.TAINTED)]
            why, remedy = _why_no_pod_cidr(facts, node, allocates)
            yield Seen(where, "spec.podCIDR is not set", why, remedy, effects=tuple(effects))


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


@rule("dns-down", ERROR, "the cluster's DNS is missing, scaled to 0 or not available")
def dns_down(facts: Facts) -> Iterator[Seen]:
    if not (facts.knows("services") and facts.knows("deployments")) or facts.works(Need.LOOKUP):
        return
    if settings.field(settings.of_kubeadm(facts), "dns", "disabled"):
        return
    what = ""
    why = ""
    about: tuple[Topic, ...] = ()
    deployment = facts.find(resources.DEPLOYMENTS, "kube-system/coredns")
    service = settings.dns_service(facts)
    remedy: Remedy | str = "kubectl -n kube-system describe deployment coredns"
    if service is None or deployment is None:
        what = 'deployments.apps "coredns" not found' if service else 'services "kube-dns" not found'
        why = "the cluster's DNS needs both a Service and the pods behind it"
        remedy = remedies.install_dns(facts) or "apply the manifest of the cluster's DNS"
    elif get_in(deployment, "spec", "replicas", default=1) == 0:
        what = "coredns 0/0"
        why = "it was scaled to 0"
        remedy = remedies.scale_dns(facts) or remedy
    elif not get_in(deployment, "status", "availableReplicas") and reading.age_s(deployment, facts.now) > STARTING_S:
        what = f"coredns 0/{deployment['spec'].get('replicas', 1)} available"
        why = "its pods do not become Ready"
        about = (links.DNS,)  # Only this case can follow from another fault.
    is_installed = service is not None and deployment is not None
    if what and is_installed and not facts.wants_proxy and not facts.works(Need.SERVICE):
        what = "the proxy mode is none, so DNS waits until something replaces kube-proxy"
        effects = (link("pod-not-ready", "rollout-stuck", at=links.addon_places(facts, links.DNS)),)
        yield Seen("kube-system/coredns", what, why, "install a Service proxy", is_note=True, effects=effects)
    elif what:
        yield Seen("kube-system/coredns", what, why, remedy, about=about, names_cause=not about)


@rule("kube-proxy-crash-loop", ERROR, "kube-proxy exits at each start", POWERED)
def proxy_crashing(_: Facts, machine: Machine) -> Iterator[Seen]:
    container = machine.container("kube-proxy")
    if container and container.state == "CONTAINER_EXITED":
        # A first run also ends when its pod is deleted, and its last error may then be an old one.
        is_crash = container.attempt or "command failed" in "".join(container.log[-1:])
        if is_crash and (told := reading.last_error(container.log[-2:])):
            why = "kube-proxy has exited with this error, so the rules of this node no longer follow the Services"
            remedy = "kubectl -n kube-system get configmap/kube-proxy daemonset/kube-proxy -o yaml"
            yield Seen(machine.name, told, why, remedy, about=(classify(told),))


@rule("kube-proxy-missing", ERROR, "no kube-proxy runs on a node")
def proxy_missing(facts: Facts) -> Iterator[Seen]:
    if not facts.knows("daemonsets") or facts.style != "kubeadm" or not facts.wants_proxy:
        return
    if not facts.find(resources.DAEMONSETS, "kube-system/kube-proxy"):
        if _has_own_proxy(facts) or settings.field(settings.of_kubeadm(facts), "proxy", "disabled"):
            return
        why = "nothing was found that keeps the nodes' rules for Services up to date"
        remedy = remedies.install_proxy(facts) or "install it; see kubeadm init phase addon kube-proxy --help"
        yield Seen("kube-system/kube-proxy", 'daemonsets.apps "kube-proxy" not found', why, remedy, names_cause=True)
        return
    pods = reading.system_pods(facts, "kube-proxy")
    running = {get_in(pod, "spec", "nodeName") for pod in pods if get_in(pod, "status", "phase") == "Running"}
    lacking = {machine.node_name for machine in facts.powered} - running
    for node in facts.all(resources.NODES):
        name = meta.key(node)
        is_old = reading.age_s(node, facts.now) > STARTING_S
        if name in lacking and is_old and meta.is_condition_true(node, "Ready"):
            why = "this node's rules do not follow the Services"
            yield Seen(f"node/{name}", "kube-proxy: no running pod", why, links.PROXY.describe())


def _has_own_proxy(facts: Facts) -> bool:
    """Return whether Services work, and something runs that can keep their rules current. Old rules work too."""
    if not facts.works(Need.SERVICE):
        return False
    if any(machine.runs("kube-proxy") for machine in facts.powered):
        return True
    for pod in facts.all(resources.PODS):
        is_daemon = any(owner["kind"] in ("DaemonSet", "Node") for owner in meta.owner_references(pod))
        is_on_host = get_in(pod, "spec", "hostNetwork") and meta.labels(pod).get("tier") != "control-plane"
        if is_daemon and is_on_host and meta.is_condition_true(pod, "Ready") and not meta.is_being_deleted(pod):
            return True
    return False
