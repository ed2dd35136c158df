"""Stories about the addresses, names and settings with which a cluster was set up."""

from kubette.tools.doctor import settings
from kubette.tools.doctor.facts import Need
from unit.tools.doctor.breaks import Break, both, container, file, flag, listed, on, probed, unjoined
from unit.tools.doctor.healthy import KUBECONFIG, certificate, obj

ELSEWHERE = flag("kube-apiserver", "advertise-address", "192.0.2.7")
NO_BIND = '{"level":"fatal","error":"listen tcp 192.0.2.7:2380: bind: cannot assign requested address"}'
NO_ROUTE = "dial tcp 192.0.2.7:6443: connect: no route to host"
ADMIN = "/etc/kubernetes/admin.conf"
KUBELET = "/etc/kubernetes/kubelet.conf"
BORROWED = certificate(f"{KUBELET} (client certificate)", "/etc/kubernetes/pki/ca.crt", "", subject="CN=admin")


def stored(published: str = KUBECONFIG, configuration: str = "kind: ClusterConfiguration") -> Break:
    return listed(
        "configmaps",
        obj("cluster-info", "kube-public", data={"kubeconfig": published}),
        obj("kubeadm-config", "kube-system", data={"ClusterConfiguration": configuration}),
        obj("kubelet-config", "kube-system"),
    )


def cut_off_from(host: str) -> Break:
    kubeconfig = KUBECONFIG.replace("192.168.56.11", host)
    refused = probed(Need.SERVICE, settings.CLUSTER_INFO, "connection refused", "node01")
    return both(unjoined(1), stored(kubeconfig), file(0, ADMIN, kubeconfig), refused)


STORIES: list[tuple[str, Break, str]] = [
    (
        "advertise-address-wrong",
        both(ELSEWHERE, container("etcd", "CONTAINER_EXITED", 2, NO_BIND)),
        "has 192.168.56.11",
    ),
    ("advertise-address-wrong", both(ELSEWHERE, probed(Need.CLIENT, ADMIN, NO_ROUTE, "controlplane")), NO_ROUTE),
    ("node-name-taken", both(unjoined(1), file(1, "/etc/hostname", "ControlPlane\n")), "another hostname"),
    ("cluster-info-outdated", both(unjoined(1), stored(KUBECONFIG.replace("56.11", "56.9"))), "192.168.56.9:6443"),
    ("kubeadm-config-unusable", both(unjoined(1), stored(configuration="a: b: c")), "not valid YAML"),
    ("kubeadm-config-unusable", both(unjoined(1), listed("configmaps", obj("cluster-info", "kube-public"))), "upload"),
    ("join-blocked", cut_off_from("192.168.56.11"), "at https://192.168.56.11:6443"),
    ("join-blocked", cut_off_from("lb.test"), "at https://lb.test:6443"),
    ("join-blocked", both(ELSEWHERE, cut_off_from("192.0.2.7")), "at https://192.0.2.7:6443"),
    (
        "kubelet-identity-wrong",
        both(on(1, certificates=(BORROWED,)), probed(Need.CLIENT, KUBELET, "", "node01")),
        "belongs to CN=admin",
    ),
]
HARMLESS = [stored(), file(1, "/etc/hostname", "controlplane\n")]
