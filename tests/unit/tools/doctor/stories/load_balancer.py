"""Stories about the way from the clients to the API servers."""

from dataclasses import replace

from kubette.tools.doctor.facts import Need
from unit.tools.doctor.breaks import Break, both, file, on, probed, unit
from unit.tools.doctor.healthy import KUBECONFIG
from unit.tools.doctor.stories.etcd_members import ADDRESSES, trio

KUBELET = "/etc/kubernetes/kubelet.conf"


def worker_calls(server: str, error: str) -> Break:
    kubeconfig = file(-1, KUBELET, KUBECONFIG.replace("192.168.56.11:6443", server))
    return both(kubeconfig, probed(Need.CLIENT, KUBELET, error, "node01"))


def haproxy(text: str, *journal: str, state: str = "running") -> Break:
    configuration = file(0, "/etc/haproxy/haproxy.cfg", f"{text}\n  server one 192.168.56.11:6443 check")
    return both(configuration, unit(0, "haproxy", SubState=state), on(0, journals={"haproxy": journal}))


def endpoint_says(error: str) -> Break:
    direct = probed(Need.CLIENT, "/etc/kubernetes/scheduler.conf", "", "controlplane")
    return both(direct, worker_calls("api:8443", error), lambda facts: replace(facts, endpoint="api:8443"))


NO_ADDRESS = ("Starting haproxy", "[ALERT] cannot bind socket (Cannot assign requested address)", "[ALERT] Exiting.")
HARMLESS = [
    haproxy("timeout client 20s\ntimeout tunnel 1h"),
    haproxy("timeout server 20s\ntimeout server 4h"),
    haproxy("bind :8443\n# bind :6443"),
    haproxy("bind :6443", state="dead"),
]
STORIES: list[tuple[str, Break, str]] = [
    ("load-balancer-port-taken", haproxy("bind *:6443", state="failed"), "both want port 6443"),
    ("load-balancer-port-taken", both(haproxy("bind 192.168.56.200:6443"), on(0, containers=())), "another port"),
    ("load-balancer-timeout-short", haproxy("timeout client 1h\ntimeout server 20000"), "silent for 20 s"),
    (
        "unit-not-running",
        haproxy("bind 192.168.56.200:8443", *NO_ADDRESS, state="failed"),
        "Cannot assign requested address",
    ),
    ("load-balancer-broken", both(haproxy("", "a is DOWN, reason: Layer7"), endpoint_says("EOF")), "Layer7"),
    ("load-balancer-broken", both(haproxy("", state="dead"), endpoint_says("connection refused")), "is not running"),
    (
        "load-balancer-broken",
        endpoint_says("tls: first record does not look like a TLS handshake"),
        "fails for all its clients",
    ),
    ("load-balancer-broken", endpoint_says("connect: no route to host"), "no route to host"),
    (
        "load-balancer-bypassed",
        both(trio, on(1, state="off", containers=()), worker_calls(f"{ADDRESSES[1]}:6443", "no route to host")),
        "names the API server of cp1, which is down",
    ),
]
