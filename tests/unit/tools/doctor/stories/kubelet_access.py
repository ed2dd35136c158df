"""The API server cannot use a kubelet, or the kubelet's probes do not fit a static pod."""

from kubette.tools.doctor.facts import Need
from unit.tools.doctor.breaks import Break, both, changed, file, flag, journal, listed, probed, status
from unit.tools.doctor.healthy import PKI, obj, stamp

VERIFYING = flag("kube-apiserver", "kubelet-certificate-authority", f"{PKI}/ca.crt")
REFUSED = "probe failed: dial tcp 127.0.0.1:10251: connect: connection refused"


def no_logs(error: str) -> Break:
    return probed(Need.LOGS, "node/node01", error, "node01")


def unhealthy(component: str, message: str, *, ready: bool, running_s: float = 60, ago_s: float = 5) -> Break:
    name = f"{component}-controlplane"
    mirror = {"annotations": {"kubernetes.io/config.mirror": "hash"}}
    event = {"reason": "Unhealthy", "message": message, "count": 3, "lastTimestamp": stamp(ago_s)}
    containers = [{"name": component, "state": {"running": {"startedAt": stamp(running_s)}}}]
    return both(
        changed("pods", name, lambda pod: {**pod, "metadata": pod["metadata"] | mirror}),
        status("pods", name, containerStatuses=containers, conditions=[{"type": "Ready", "status": str(ready)}]),
        listed("events", obj("e", "kube-system", involvedObject={"uid": "hash", "namespace": "kube-system"}, **event)),
    )


def bootstrapping(line: str) -> Break:
    request = obj("csr-a", spec={"signerName": "kubernetes.io/kube-apiserver-client-kubelet"})
    kubeconfig = file(1, "/etc/kubernetes/bootstrap-kubelet.conf")
    return both(kubeconfig, listed("certificatesigningrequests", request), journal(1, line))


NO_REQUEST = 'ERROR "command failed" err="cannot create certificate signing request: {}"'
TOO_EARLY = f"x509: certificate is not yet valid: current time {stamp(7200)} is before {stamp(1000)}"
OTHER_ADDRESS = status("nodes", "node01", addresses=[{"type": "InternalIP", "address": "10.0.2.15"}])
STORIES = [
    ("kubelet-bootstrap-stuck", bootstrapping(NO_REQUEST.format("it is forbidden")), "system:node-bootstrapper"),
    ("kubelet-bootstrap-stuck", bootstrapping(NO_REQUEST.format("Unauthorized")), "does not accept the token"),
    ("kubelet-bootstrap-stuck", bootstrapping('"Certificate signing request was sent" csr="csr-a"'), "is Pending"),
    ("machine-clock-wrong", probed(Need.CLIENT, "a", TOO_EARLY, "node01"), "120 minutes behind"),
    ("node-address-wrong", both(OTHER_ADDRESS, no_logs("i/o timeout")), "--node-ip=192.168.56.12"),
    ("logs-unavailable", no_logs("Forbidden (user=api, verb=get)"), 'the user "api", who may not'),
    ("logs-unavailable", no_logs("dial tcp: lookup node01 on 10.0.0.1:53: no such host"), "it cannot resolve"),
    ("logs-unavailable", both(VERIFYING, no_logs("x509: no IP SANs")), "set serverTLSBootstrap"),
    (
        "logs-unavailable",
        both(VERIFYING, no_logs("x509: no IP SANs"), file(1, "/var/lib/kubelet/config.yaml", "tlsCertFile: /a.crt")),
        "/a.crt must be from that CA",
    ),
    ("logs-unavailable", no_logs("Unauthorized"), "--kubelet-client-certificate"),
    ("logs-unavailable", both(no_logs("no route to host"), probed(Need.CLIENT, "a", machine="node01")), "cannot get"),
    (
        "static-pod-probe-failing",
        both(
            flag("kube-apiserver", "anonymous-auth", "False"),
            unhealthy("kube-apiserver", "Startup probe failed: statuscode: 401", ready=False, running_s=10),
        ),
        "--anonymous-auth=false refuses",
    ),
    (
        "static-pod-probe-failing",
        unhealthy("kube-scheduler", f"Liveness {REFUSED}", ready=True),
        "Liveness probe failed",
    ),
    (
        "static-pod-probe-failing",
        unhealthy("kube-scheduler", f"Readiness {REFUSED}", ready=False),
        "Readiness probe failed",
    ),
]
HARMLESS = [
    both(OTHER_ADDRESS, probed(Need.LOGS, "node/node01", machine="node01")),
    unhealthy("kube-scheduler", f"Startup {REFUSED}", ready=False, running_s=10),
    unhealthy("kube-scheduler", f"Startup {REFUSED}", ready=True),
    unhealthy("kube-scheduler", f"Liveness {REFUSED}", ready=True, ago_s=50),
]
