"""Pure: what breaks the pods' network: the Corefile, CNI plugins, firewalls, network policies and the host.

A policy without any rule is meant to allow nothing, so it gets only a note.
"""

import ipaddress
import re
from collections.abc import Iterator, Sequence

from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, pod_states, reading, settings
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts, Machine, names
from kubette.tools.doctor.finding import POWERED, Role, Seen
from kubette.tools.doctor.parts import COREFILE, HOST, OBJECTS, POD_NETWORK

_COREFILE = "configmap/coredns -n kube-system"
_EDIT_COREFILE = "correct the Corefile: kubectl -n kube-system get configmap coredns -o yaml"
_COREFILE_ERROR = re.compile(r"Error during parsing|Syntax error|plugin/\w+: ")
# CoreDNS names a line of the Corefile also when a plugin lacks a file or a port.
_OUTSIDE_COREFILE = re.compile(r"\b(open|listen|dial) \S+.*: ")
_RELOAD = re.compile(r"reload failed|Corefile parse failed|Reloading complete")
_CNI_FILE = re.compile(r"/etc/cni/net\.d/.*\.(conf|conflist|json)")
_CNI_FAILURE = re.compile(r"failed to setup network for sandbox|cni plugin not initialized|cni config")
_DNS_PORT = 53


@POD_NETWORK.outage("cni-broken", "a node's network plugin is missing or fails")
def cni_broken(facts: Facts) -> Iterator[Seen]:
    if reading.awaits_cni(facts) and facts.all(resources.NODES):
        what = "the nodes are NotReady until you install a network plugin, because the default one is disabled"
        yield Seen("cluster", what, remedy="install a CNI plugin", is_note=True, on=names(facts.machines))
        return
    failures = {}
    for node in facts.all(resources.NODES):
        message = str(reading.condition(node, "Ready").get("message") or "")
        if _CNI_FAILURE.search(message) and (get_in(node, "spec", "podCIDR") or not facts.wants_cni):
            failures[meta.key(node)] = message
    for pod in pod_states.reported(facts):
        newest = "".join(reading.event_messages(facts, pod, "FailedCreatePodSandBox")[:1])
        if not get_in(pod, "status", "podIP") and _CNI_FAILURE.search(newest):
            failures.setdefault(str(get_in(pod, "spec", "nodeName")), newest)
    for name, message in failures.items():
        machine = facts.machine_of(name)
        first = min(filter(_CNI_FILE.fullmatch, machine.files if machine else ()), default="")
        why = f"the runtime uses {first}, the first file by name" if first else "/etc/cni/net.d has no configuration"
        remedy = f"on {machine.name if machine else 'that node'}: ls /etc/cni/net.d /opt/cni/bin"
        yield Seen(f"node/{name}", message, f"the network plugin fails on this node; {why}", remedy)


@COREFILE.outage("corefile-invalid", "CoreDNS refuses its Corefile, or detects a loop", POWERED)
def corefile_invalid(facts: Facts, machine: Machine) -> Iterator[Seen]:
    container = machine.container("coredns")
    log = container.log if container else ()
    told = "".join(log[-1:]) if machine.has_ended("coredns") else ""
    reloads = [line for line in log if _RELOAD.search(line)]
    if "plugin/loop" in told:
        why = "CoreDNS has found that the queries which it forwards come back to it, so it exits"
        remedy = "check the Corefile's forward lines, and the nameservers in the file of the kubelet's resolvConf"
        yield Seen("kube-system/coredns", told, why, remedy)
    elif _COREFILE_ERROR.search(told) and not told.startswith("[") and not _OUTSIDE_COREFILE.search(told):
        yield Seen(_COREFILE, told, "CoreDNS refuses the Corefile, and exits at each start", _EDIT_COREFILE)
    elif not told and reloads and "failed" in reloads[-1]:
        why = "CoreDNS still serves the Corefile from before the edit, and will not start again with this one"
        yield Seen(_COREFILE, reloads[-1].removeprefix("[ERROR] "), why, _EDIT_COREFILE, role=Role.FLAW)


@HOST.warning("node-port-taken", "a node port is in use on the host")
def port_taken(facts: Facts) -> Iterator[Seen]:
    for port in facts.surroundings.get("failedNodePorts") or ():
        where = f"node port {port['port']}/{port['protocol']}"
        remedy = "stop the other program, and the port opens as soon as it is free; or choose another nodePort"
        yield Seen(where, "it does not respond on the host", port["error"], remedy)


@OBJECTS.warning("network-policies-without-effect", "the kernel cannot enforce network policies")
def policies_without_effect(facts: Facts) -> Iterator[Seen]:
    refusal = facts.surroundings.get("policyRefusal")
    if refusal and facts.all(resources.NETWORKPOLICIES):
        remedy = "kubette doctor --host says what the kernel lacks; kube-proxy must be restarted once it has that"
        what = "the policies are stored but not enforced, so every pod can reach every other"
        yield Seen("networkpolicies", what, refusal, remedy)


def _is_peer(facts: Facts, peer: k8s.NetworkPolicyPeer, home: str, pod: k8s.Pod) -> bool:
    """Return whether a peer of a policy in the namespace `home` stands for this pod."""
    if block := peer.get("ipBlock"):
        address = get_in(pod, "status", "podIP") or ""
        return _is_in(address, block["cidr"]) and not any(_is_in(address, each) for each in block.get("except") or ())
    is_near = meta.namespace(pod) == home
    if (wanted := peer.get("namespaceSelector")) is not None:
        namespace = facts.find(resources.NAMESPACES, meta.namespace(pod))
        is_near = namespace is not None and selectors.from_label_selector(wanted).matches(meta.labels(namespace))
    return is_near and selectors.from_label_selector(peer.get("podSelector") or {}).matches(meta.labels(pod))


def _is_in(address: str, network: str) -> bool:
    try:
        return ipaddress.ip_address(address) in ipaddress.ip_network(network, strict=False)
    except ValueError:  # The pod has no address yet.
        return False


def _admits(facts: Facts, peers: Sequence[k8s.NetworkPolicyPeer] | None, home: str, pods: Sequence[k8s.Pod]) -> bool:
    return not peers or any(_is_peer(facts, peer, home, pod) for peer in peers for pod in pods)


def _covers(ports: Sequence[k8s.NetworkPolicyPort] | None, server: k8s.Pod, protocol: str, number: int) -> bool:
    for port in ports or ():
        first = pod_states.port_number(server, port.get("port", number))
        if port.get("protocol", "TCP") == protocol and first and first <= number <= (port.get("endPort") or first):
            return True
    return not ports


@OBJECTS.warning("network-policy-blocks-dns", "an egress policy does not allow DNS")
def policy_blocks_dns(facts: Facts) -> Iterator[Seen]:
    service = settings.dns_service(facts)
    servers = reading.pods_of(facts, service) if service else []
    for pod in filter(pod_states.is_active, facts.all(resources.PODS)) if servers else ():
        policies = pod_states.policies(facts, pod, "Egress")
        if not policies or not pod["spec"].get("dnsPolicy", "ClusterFirst").startswith("ClusterFirst"):
            continue
        rules = [entry for policy in policies for entry in policy["spec"].get("egress") or ()]
        for_dns = [entry for entry in rules if _covers(entry.get("ports"), servers[0], "UDP", _DNS_PORT)]
        if any(_admits(facts, entry.get("to"), meta.namespace(pod), servers) for entry in for_dns):
            continue
        why = "the rules that allow UDP port 53 select no DNS pod" if for_dns else "no egress rule allows UDP port 53"
        label = f"kubernetes.io/metadata.name={meta.namespace(servers[0])}"
        remedy = f"add an egress rule for port 53, UDP and TCP, to the namespace with the label {label}"
        what = "DNS queries are dropped, so the pods that it selects cannot resolve any name"
        yield Seen(commands.several("networkpolicy", policies), what, why, remedy, is_note=not rules)


def _why_closed(facts: Facts, server: k8s.Pod, port: k8s.ServicePort) -> str | None:
    """Return why the policies of a pod let no other pod use a port of its Service."""
    number = pod_states.port_number(server, port.get("targetPort", port["port"]))
    if number is None:
        return None
    policies = pod_states.policies(facts, server, "Ingress")
    rules = [entry for policy in policies for entry in policy["spec"].get("ingress") or ()]
    for_port = [entry for entry in rules if _covers(entry.get("ports"), server, port.get("protocol", "TCP"), number)]
    if not for_port:
        return f"no ingress rule allows the pods' own port {number}"
    clients = [pod for pod in facts.all(resources.PODS) if pod_states.is_active(pod) and pod is not server]
    if any(_admits(facts, entry.get("from"), meta.namespace(server), clients) for entry in for_port):
        return None
    return "its ingress rules match no pod that exists"


@OBJECTS.note("network-policy-blocks-service", "network policies let no pod use a Service", resources.SERVICES)
def _blocks_service(facts: Facts, service: k8s.Service) -> Iterator[Seen]:
    server = next(filter(pod_states.is_serving, reading.pods_of(facts, service)), None)
    if server is None or not (policies := pod_states.policies(facts, server, "Ingress")):
        return
    for port in service["spec"].get("ports") or ():
        if why := _why_closed(facts, server, port):
            what = f"no pod may use port {port['port']} of service/{meta.name(service)}, because {why}"
            remedy = ref("networkpolicy", policies[0]).describe()
            yield Seen(commands.several("networkpolicy", policies), what, remedy=remedy)
