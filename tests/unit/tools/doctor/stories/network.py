"""Stories about the pods' network."""

from kubette.tools.doctor.facts import Need
from unit.tools.doctor.breaks import (
    BAD_COREFILE,
    NO_NETWORK,
    RELOAD_FAILED,
    Break,
    both,
    container,
    egress,
    file,
    listed,
    probed,
    status,
)
from unit.tools.doctor.healthy import obj


def ingress(*rules: object) -> Break:
    limited = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": list(rules)}
    return listed("networkpolicies", obj("in", "default", spec=limited))


LOST = "dial tcp 10.244.1.2:9: i/o timeout"
STORIES: list[tuple[str, Break, str]] = [
    ("pod-network-broken", probed(Need.POD_TRAFFIC, "pod/a on node02", LOST, "node01"), "cannot reach pod/a on node02"),
    (
        "pod-traffic-blocked",
        probed(Need.POD_TRAFFIC, "pod/a", f"{LOST}; this node has net.ipv4.ip_forward = 0", "node01"),
        "net.ipv4.ip_forward = 0",
    ),
    (
        "corefile-invalid",
        both(
            container("coredns", "CONTAINER_EXITED", 2, "[FATAL] plugin/loop: Loop"),
            listed(
                "configmaps", obj("coredns", "kube-system", data={"Corefile": ". {\n  forward . /etc/resolv.conf\n}"})
            ),
        ),
        "the kubelet's resolvConf",
    ),
    ("corefile-invalid", container("coredns", "CONTAINER_EXITED", 2, BAD_COREFILE), "Corefile:7"),
    ("corefile-invalid", container("coredns", "CONTAINER_EXITED", 2, "[FATAL] plugin/loop: Loop"), "come back to it"),
    ("corefile-invalid", container("coredns", "CONTAINER_RUNNING", 0, RELOAD_FAILED), "before the edit"),
    ("cni-broken", status("nodes", "node01", conditions=[NO_NETWORK]), "/etc/cni/net.d has no configuration"),
    (
        "cni-broken",
        both(status("nodes", "node01", conditions=[NO_NETWORK]), file(1, "/etc/cni/net.d/05-a.conflist")),
        "uses /etc/cni/net.d/05-a.conflist",
    ),
    ("network-policy-blocks-service", ingress({"ports": [{"port": 8080}]}), "own port 80"),
    ("network-policy-blocks-service", ingress({"from": [{"podSelector": {}}]}), "match no pod"),
    (
        "network-policy-blocks-dns",
        egress({"to": [{"namespaceSelector": {"matchLabels": {"name": "kube-system"}}}]}),
        "select no DNS pod",
    ),
    ("network-policy-blocks-dns", egress({"ports": [{"port": 53, "protocol": "TCP"}]}), "port 53"),
    ("network-policy-blocks-dns", egress({"to": [{"podSelector": {}}]}), "networkpolicy/out"),
]
HARMLESS = [
    container("coredns", "CONTAINER_RUNNING", 0, RELOAD_FAILED, "[INFO] Reloading complete"),
    egress({"to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}]}),
    ingress({"from": [{"namespaceSelector": {}}], "ports": [{"port": "http"}]}),
    egress({"to": [{"podSelector": {}}]}, {"ports": [{"port": 53, "protocol": "UDP"}]}),
]
