"""Pure: what breaks the pods' network from within the cluster: the Corefile, CNI plugins and network policies."""

import re
from collections.abc import Iterator

from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import Container, Facts
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Match, Seen

_DNS_PORT = 53
_EDIT_COREFILE = "correct the Corefile: kubectl -n kube-system get configmap coredns -o yaml"
_COREFILE_ERROR = re.compile(r"Error during parsing|Syntax error|plugin/\w+: ")
_RELOAD = re.compile(r"reload failed|Corefile parse failed|Reloading complete")
_CNI_FAILURE = re.compile(r"failed to setup network for sandbox|cni plugin not initialized|cni config")


def corefile_invalid(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered:
        for container in machine.containers:
            if container.name == "coredns" and container.namespace == "kube-system":
                yield from _corefile_fault(container)


def _corefile_fault(container: Container) -> Iterator[Seen]:
    where = "configmap/coredns -n kube-system"
    if container.state == "CONTAINER_EXITED":
        told = reading.last_error(container.log) or "".join(container.log[-1:])
        if "plugin/loop" in told:
            why = "the Corefile forwards to a server that forwards back to CoreDNS, so CoreDNS exits at each start"
            yield Seen(where, "plugin/loop: Loop detected", why, _EDIT_COREFILE)
        elif _COREFILE_ERROR.search(told):
            yield Seen(where, told, "CoreDNS refuses the Corefile, and exits at each start", _EDIT_COREFILE)
        return
    reloads = [line for line in container.log if _RELOAD.search(line)]
    if reloads and "failed" in reloads[-1]:
        why = "CoreDNS still serves the Corefile from before the edit, and will not start again with this one"
        yield Seen(where, reloads[-1].removeprefix("[ERROR] "), why, _EDIT_COREFILE)


def cni_broken(facts: Facts) -> Iterator[Seen]:
    if reading.awaits_cni(facts) and facts.all(resources.NODES):
        what = "the nodes are NotReady until you install a network plugin, because the default one is disabled"
        effects = (
            Match("node-not-ready", words="NetworkPluginNotReady"),
            Match("dns-down", words="available"),
            Match("pod-unschedulable", words="untolerated taint"),
            Match("rollout-stuck", words="coredns"),
        )
        why = "/etc/cni/net.d has no configuration"
        yield Seen("cluster", what, why, "install a CNI plugin", is_note=True, effects=effects)
        return
    failures = {}
    for node in facts.all(resources.NODES):
        message = str(reading.condition(node, "Ready").get("message") or "")
        if _CNI_FAILURE.search(message) and get_in(node, "spec", "podCIDR"):
            failures[meta.key(node)] = message
    without_address = {
        p["metadata"].get("uid"): p for p in facts.all(resources.PODS) if not get_in(p, "status", "podIP")
    }
    for event in facts.all(resources.EVENTS):
        pod = without_address.get(get_in(event, "involvedObject", "uid"))
        message = str(event.get("message") or "")
        if pod and event.get("reason") == "FailedCreatePodSandBox" and _CNI_FAILURE.search(message):
            failures[str(get_in(pod, "spec", "nodeName"))] = message
    for name, message in failures.items():
        first = _first_cni_file(facts, name)
        why = f"the runtime uses {first}, the first file by name" if first else "/etc/cni/net.d has no configuration"
        machine = facts.machine_of(name)
        remedy = f"on {machine.name if machine else name}: ls /etc/cni/net.d /opt/cni/bin"
        yield Seen(f"node/{name}", message, f"no pod of this node gets an address; {why}", remedy)


def _first_cni_file(facts: Facts, name: str) -> str:
    files = next((machine.files for machine in facts.machines if machine.node_name == name), {})
    return min((path for path in files if re.fullmatch(r"/etc/cni/net\.d/.*\.(conf|conflist|json)", path)), default="")


def policy_blocks_dns(facts: Facts) -> Iterator[Seen]:
    """Report policies that allow some egress but forget DNS. A policy that allows no egress at all is deliberate."""
    for pod in facts.all(resources.PODS):
        policies = [policy for policy in facts.all(resources.NETWORKPOLICIES) if _limits_egress(policy, pod)]
        rules: list[k8s.NetworkPolicyEgressRule] = []
        for policy in policies:
            rules += policy["spec"].get("egress") or []
        if rules and not any(map(_may_allow_dns, rules)):
            names = ", ".join(policy["metadata"]["name"] for policy in policies)
            why = "no egress rule allows port 53 in kube-system, so the pods that it selects cannot resolve any name"
            remedy = "add an egress rule for port 53, UDP and TCP, to the namespace kube-system"
            yield Seen(f"networkpolicy/{names}{reading.in_namespace(pod)}", "DNS queries are dropped", why, remedy)


def _limits_egress(policy: k8s.NetworkPolicy, pod: k8s.Pod) -> bool:
    if policy["metadata"].get("namespace") != pod["metadata"].get("namespace") or get_in(pod, "spec", "hostNetwork"):
        return False
    if "Egress" not in (get_in(policy, "spec", "policyTypes") or ()):
        return False
    selector = selectors.from_label_selector(policy["spec"].get("podSelector") or {})
    return selector.matches(pod["metadata"].get("labels") or {})


def _may_allow_dns(rule: k8s.NetworkPolicyEgressRule) -> bool:
    """Return whether a rule may allow DNS. Any peer can but a bare pod selector, which stays in its own namespace."""
    leaves_namespace = not rule.get("to") or any(peer.keys() != {"podSelector"} for peer in rule["to"])
    return leaves_namespace and (not rule.get("ports") or any(map(_covers_dns, rule["ports"])))


def _covers_dns(port: k8s.NetworkPolicyPort) -> bool:
    first = port.get("port")
    if port.get("protocol") != "UDP":
        return False
    return not isinstance(first, int) or first <= _DNS_PORT <= (port.get("endPort") or first)


CONDITIONS = (
    Condition("cni-broken", ERROR, "a node's network plugin is missing or fails", cni_broken),
    Condition("corefile-invalid", ERROR, "CoreDNS refuses its Corefile", corefile_invalid),
    Condition("network-policy-blocks-dns", WARNING, "an egress policy does not allow DNS", policy_blocks_dns),
)
