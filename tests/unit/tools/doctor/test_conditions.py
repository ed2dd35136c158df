"""Each condition named in a cluster that is broken so, and none in one that is whole."""

import base64
import functools
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from kubette.tools.doctor import conditions, finding, report
from kubette.tools.doctor.facts import (
    NO_RESPONSE,
    Certificate,
    Container,
    Etcd,
    Facts,
    File,
    Machine,
    Manifest,
    Need,
    Outcome,
    Probe,
)
from kubette.tools.log_check.incidents import Incident, Kind

from . import healthy
from .advice import changing_commands
from .healthy import NOW, PKI, certificate, obj, pod, stamp, waiting

Break = Callable[[Facts], Facts]


def on(index: int, **changes: Any) -> Break:
    """A machine with other attributes: 0 is the control plane, 1 the worker."""

    def broken(facts: Facts) -> Facts:
        machines = list(facts.machines)
        machines[index] = replace(
            machines[index], **{k: v(machines[index]) if callable(v) else v for k, v in changes.items()}
        )
        return replace(facts, machines=tuple(machines))

    return broken


def around(**reported: Any) -> Break:
    """What the gateway says of the host."""
    return lambda facts: replace(facts, surroundings=reported)


def flag(component: str, name: str, value: str) -> Break:
    """Another value of a flag, in the manifest's command line."""

    def commands(machine: Machine) -> dict[str, tuple[str, ...]]:
        kept = [word for word in machine.commands[component] if not word.startswith(f"--{name}=")]
        return {**machine.commands, component: (*kept, f"--{name}={value}")}

    return on(0, commands=commands)


def without_modes(command: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(word for word in command if not word.startswith("--authorization-mode"))


def unit(index: int, name: str, **properties: str) -> Break:
    return on(index, units=lambda m: {**m.units, name: {**healthy.running(name), **properties}})


def file(index: int, path: str, text: str = "x", mode: int = 0o600) -> Break:
    return on(index, files=lambda m: {**m.files, path: File(text, mode)})


def without(index: int, path: str) -> Break:
    return on(index, files=lambda m: {p: f for p, f in m.files.items() if p != path})


def certified(path: str, **changes: Any) -> Break:
    """Another certificate at that path (a new one where there was none)."""

    def certificates(machine: Machine) -> tuple[Certificate, ...]:
        old = next((c for c in machine.certificates if c.path == path), certificate(path, f"{PKI}/ca.crt", "a key"))
        return (*(c for c in machine.certificates if c.path != path), replace(old, **changes))

    return on(0, certificates=certificates)


def listed(resource: str, *added: dict[str, Any], keep: bool = True) -> Break:
    return lambda facts: replace(
        facts, objects={**(facts.objects or {}), resource: [*(facts.listed(resource) if keep else []), *added]}
    )


def changed(resource: str, name: str, change: Callable[[dict[str, Any]], dict[str, Any]]) -> Break:
    return lambda facts: listed(
        resource, *(change(o) if o["metadata"]["name"] == name else o for o in facts.listed(resource)), keep=False
    )(facts)


def status(resource: str, name: str, **values: Any) -> Break:
    return changed(resource, name, lambda o: {**o, "status": {**o.get("status", {}), **values}})


def spec(resource: str, name: str, **values: Any) -> Break:
    return changed(resource, name, lambda o: {**o, "spec": {**o.get("spec", {}), **values}})


def container(name: str, state: str, attempt: int, *log: str) -> Break:
    changed_one = Container(name, f"{name}-controlplane", "kube-system", state, attempt, log)
    return on(0, containers=lambda m: (*(c for c in m.containers if c.name != name), changed_one))


def both(*breaks: Break) -> Break:
    def broken(facts: Facts) -> Facts:
        for one in breaks:
            facts = one(facts)
        return facts

    return broken


def etcd(count: int, answering: int, **rest: Any) -> Break:
    named = tuple({"ID": n, "name": f"m{n}", "clientURLs": [f"https://m{n}:2379"]} for n in range(count))
    statuses = tuple({"Endpoint": "", "Status": {"header": {"member_id": n}, "dbSize": 1}} for n in range(answering))
    return on(0, etcd=replace(Etcd(named, statuses), **rest))


def old_etcd(facts: Facts) -> Facts:
    versions = enumerate(("3.5.13", "3.5.12", "3.5.13"))
    statuses = tuple({"Status": {"header": {"member_id": n}, "version": version}} for n, version in versions)
    return replace(etcd(3, 3, statuses=statuses)(facts), checks_etcd_version=True)


def member(own_id: int, leader: int = 2) -> Etcd:
    """What one of three members says, if it reaches no other."""
    members = tuple({"ID": n, "name": f"m{n}", "clientURLs": [f"https://m{n}:2379"]} for n in (1, 2, 3))
    status = {"Status": {"header": {"member_id": own_id}, "leader": leader}}
    return Etcd(members, (status,), member_id=own_id, cluster_id=7, read_error="" if leader else NO_RESPONSE)


def answering(*answers: Etcd) -> Break:
    def broken(facts: Facts) -> Facts:
        first, worker = facts.machines
        planes = [replace(first, name=f"cp{n}", node=first.name, etcd=each) for n, each in enumerate(answers)]
        return replace(facts, machines=(*planes, worker))

    return broken


ALONE = Etcd(({"ID": 9, "name": "default"},), member_id=9, cluster_id=9)
RESTORED = on(0, folders=lambda m: {**m.folders, "/var/lib/etcd-new": File("member", 0o700)})
BUSY = functools.partial(replace, threads_per_cpu=9)


def restored_alone(facts: Facts) -> Facts:
    """Two control planes, whose members answer for a cluster each."""
    of = [
        replace(facts.machines[0], name=f"cp{n}", etcd=Etcd(({"ID": n},), member_id=n, cluster_id=n)) for n in (10, 11)
    ]
    return replace(facts, machines=(*of, *facts.machines[1:]))


def manifest(component: str, **changes: Any) -> Break:
    def manifests(machine: Machine) -> tuple[Manifest, ...]:
        return tuple(replace(m, **changes) if m.path.endswith(f"/{component}.yaml") else m for m in machine.manifests)

    return on(0, manifests=manifests)


def egress(*rules: dict[str, Any]) -> Break:
    limited = {"podSelector": {}, "policyTypes": ["Egress"], "egress": list(rules)}
    return listed("networkpolicies", obj("out", "default", spec=limited))


def journal(index: int, *lines: str) -> Break:
    now = time.strftime("%m%d %H:%M:%S", time.gmtime(NOW))
    return on(index, journals={"kubelet": tuple(line.replace("ERROR", f"E{now}.1 3 a.py]") for line in lines)})


def kubelet_config(text: str) -> Break:
    return file(0, "/var/lib/kubelet/config.yaml", text)


def oidc_failed(seconds_ago: float) -> Break:
    line = f"E0101 {stamp(seconds_ago)[11:19]}.0 1 oidc.py] oidc authenticator: initializing plugin: connection refused"
    issuer = flag("kube-apiserver", "oidc-issuer-url", "https://127.0.0.1:5556")
    return both(issuer, container("kube-apiserver", "CONTAINER_RUNNING", 0, line))


BAD_COREFILE = "/etc/coredns/Corefile:7 - Error during parsing: Unknown directive 'foward'"
RELOAD_FAILED = f"[ERROR] plugin/reload: Corefile changed but reload failed: {BAD_COREFILE}"
NO_NETWORK = {"type": "Ready", "status": "False", "message": "Network plugin returns error: cni plugin not initialized"}
IDENTITY_FIRST = "resources: [{resources: [secrets], providers: [{identity: {}}, {aescbc: {}}]}]"


def image_of(component: str, image: str) -> Break:
    made = healthy.manifest(component, healthy.FLAGS[component])
    assert made.document is not None
    document = {**made.document, "spec": {"containers": [{**made.container, "image": image}]}}
    return manifest(component, document=document)


def image_tag(component: str, tag: str) -> Break:
    return spec(
        "pods",
        f"{component}-controlplane",
        containers=[{"name": component, "image": f"registry.k8s.io/{component}:{tag}"}],
    )


def quick_event(reason: str, message: str, about: dict[str, Any]) -> Break:
    metadata = about["metadata"]
    involved = {"name": metadata["name"], "namespace": metadata["namespace"], "uid": metadata["uid"]}
    return listed(
        "events",
        obj(
            "e", metadata["namespace"], reason=reason, message=message, involvedObject=involved, lastTimestamp=stamp(3)
        ),
    )


def deleted(one: dict[str, Any], ago_s: float, **metadata: Any) -> dict[str, Any]:
    return {**one, "metadata": {**one["metadata"], "deletionTimestamp": stamp(ago_s), **metadata}}


def pending(message: str = "", **rest: Any) -> dict[str, Any]:
    conditions = (
        [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}] if message else []
    )
    return obj("p", "default", spec={"containers": [], **rest}, status={"phase": "Pending", "conditions": conditions})


def webhook(service: str) -> dict[str, Any]:
    config = {"service": {"namespace": "default", "name": service}}
    return obj("policy", webhooks=[{"name": "policy.example.com", "clientConfig": config, "failurePolicy": "Fail"}])


def token(expires_ago_s: float) -> dict[str, Any]:
    data = {"token-id": "abcdef", "expiration": stamp(expires_ago_s)}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    return obj("bootstrap-token-abcdef", "kube-system", type="bootstrap.kubernetes.io/token", data=encoded)


FAILED = {"ActiveState": "activating", "SubState": "auto-restart", "Result": "exit-code", "ExecMainStatus": "1"}
WEB = pod("broken", labels={"app": "broken"})


def probed(need: Need, subject: str, error: str = "", machine: str = "") -> Break:
    """A probe that has failed with this error, or has worked."""
    probe = Probe(need, subject, Outcome.FAILED if error else Outcome.WORKED, error, machine)
    return lambda facts: replace(facts, probes=(*facts.probes, probe))


def being_deleted(resource: str, name: str, namespace: str = "") -> Break:
    held = deleted(obj(name, namespace), 90, finalizers=["example.com/hold"])
    return lambda facts: replace(facts, being_deleted={resource: [held]})


def unjoined(index: int) -> Break:
    return both(without(index, KUBELET_CONF), unit(index, "kubelet", **FAILED))


def emptied(facts: Facts) -> Facts:
    nothing = replace(facts, objects={resource: [] for resource in facts.objects or {}})
    return etcd(1, 1, lacks="/registry/configmaps/kube-system/kubeadm-config")(nothing)


KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
ADMIN_CONF = "/etc/kubernetes/admin.conf"
UNKNOWN_CA = 'Get "https://192.168.56.11:6443/api": x509: certificate signed by unknown authority'
REFUSED = 'Get "https://192.168.56.11:6444/api": dial tcp 192.168.56.11:6444: connect: connection refused'
BAD_WEBHOOK = 'failed calling webhook "policy.example.com": x509: certificate has expired'
NO_SPACE = container("etcd", "CONTAINER_EXITED", 2, "Error: write /var/lib/etcd/wal: no space left on device")
BACKED = listed("endpointslices", obj("web-1", "default", labels={"kubernetes.io/service-name": "web"}, endpoints=[{}]))
UNDECLARED = spec("services", "web", ports=[{"port": 80, "targetPort": 8080}])
STUCK_CRD = both(
    listed("customresourcedefinitions", deleted(obj("widgets.example.com"), 90)),
    being_deleted("widgets.example.com", "first", "default"),
)
# Condition, what its files show, what the running cluster shows, and words that its finding must have.
SUSPICIONS: list[tuple[str, Break, Break, str]] = [
    (
        "certificate-signer-wrong",
        certified(f"{PKI}/apiserver.crt", signer=f"{PKI}/etcd/ca.crt"),
        probed(Need.CLIENT, KUBELET_CONF, UNKNOWN_CA, "node01"),
        f"not by {PKI}/ca.crt",
    ),
    (
        "certificate-key-mismatch",
        on(0, keys=lambda m: {**m.keys, f"{PKI}/apiserver.key": "another"}),
        container("kube-apiserver", "CONTAINER_EXITED", 1, "Error: tls: private key does not match public key"),
        "private key does not match public key",
    ),
    (
        "certificate-expired",
        certified("/var/lib/kubelet/pki/kubelet-client-current.pem", not_after=NOW - 5),
        probed(Need.CLIENT, KUBELET_CONF, "Unauthorized", "controlplane"),
        "the cluster shows: Unauthorized",
    ),
    (
        "service-account-key-mismatch",
        on(0, keys=lambda m: {**m.keys, f"{PKI}/sa.pub": "another"}),
        probed(Need.CLIENT, "pod/kube-proxy-node01", "Unauthorized", "node01"),
        "Unauthorized",
    ),
    (
        "apiserver-certificate-names",
        certified(f"{PKI}/apiserver.crt", names=("kubernetes.default.svc",)),
        probed(Need.CLIENT, KUBELET_CONF, "x509: certificate is valid for 10.96.0.1, not 192.168.56.11", "node01"),
        "not 192.168.56.11",
    ),
    (
        "kubeconfig-server-wrong",
        file(1, KUBELET_CONF, healthy.KUBECONFIG.replace("6443", "6444")),
        probed(Need.CLIENT, KUBELET_CONF, REFUSED, "node01"),
        "https://192.168.56.11:6444",
    ),
    (
        "kubeconfig-ca-mismatch",
        certified(f"{KUBELET_CONF} (certificate authority)", key="another"),
        probed(Need.CLIENT, KUBELET_CONF, UNKNOWN_CA, "controlplane"),
        "signed by unknown authority",
    ),
    (
        "kubeconfig-client-unknown",
        certified(f"{ADMIN_CONF} (client certificate)", signer=""),
        probed(Need.CLIENT, ADMIN_CONF, "Unauthorized", "controlplane"),
        "Unauthorized",
    ),
    ("etcd-data-dir-wrong", on(0, folders={}), on(0, etcd=Etcd(error="x")), "no such directory"),
    ("etcd-emptied", etcd(1, 1, lacks="/registry/x"), emptied, "restore a snapshot"),
    ("node-not-joined", without(0, KUBELET_CONF), unjoined(0), "has lost its kubeconfig"),
]


def without_api(facts: Facts) -> Facts:
    return replace(facts, objects=None, api_error="dial tcp 127.0.0.1:6443: connect: connection refused")


# Condition, what was done to the cluster, and words that its finding must have.
STAND_IN = on(1, containers=(Container("nginx", "web", "default", "CONTAINER_RUNNING", 0, stand_in="the catalogue"),))


def operation(is_interrupted: bool, remedy: str) -> Break:
    listed = {"interrupted": is_interrupted, "message": '"kubette restore"', "remedy": remedy}
    return lambda facts: replace(facts, operations=(listed,))


STORIES: list[tuple[str, Break, str]] = [
    ("operation-interrupted", operation(True, "kubette abandon"), "kubette status"),
    ("operation-under-way", operation(False, "wait for it"), "wait for it"),
    ("cluster-stopped", lambda facts: replace(facts, is_running=False, objects=None), "kubette up"),
    ("host-disk-unwritable", lambda facts: replace(facts, disk_fault="/x: full", disk_remedy="free some"), "free some"),
    ("machine-off", on(1, state="off", reason="killed"), "kubette machine start node01"),
    ("machine-off", on(1, state="paused"), "kubette machine resume node01"),
    *((condition, both(files, proof), words) for condition, files, proof, words in SUSPICIONS),
    ("machine-disk-full", NO_SPACE, "no space left on device"),
    ("host-inotify-exhausted", on(1, inotify_error="too many open files"), "fs.inotify.max_user_instances"),
    (
        "host-inotify-exhausted",
        container("etcd", "CONTAINER_EXITED", 1, "Error: inotify_add_watch /sys: no space left on device"),
        "fs.inotify.max_user_watches",
    ),
    (
        "client-refused",
        probed(Need.CLIENT, "pod/kube-proxy-a", "Unauthorized", "node01"),
        "refuses the pod's token",
    ),
    ("client-refused", probed(Need.CLIENT, KUBELET_CONF, "a new error", "node01"), "a new error"),
    ("list-failed", probed(Need.LIST, "widgets.v1.example.com", "a new error"), "a new error"),
    ("write-failed", probed(Need.WRITE, "create pods in default", "a new error"), "a new error"),
    (
        "webhook-failing",
        both(BACKED, listed("mutatingwebhookconfigurations", webhook("web")), probed(Need.WRITE, "x", BAD_WEBHOOK)),
        "kubectl describe mutatingwebhookconfigurations policy",
    ),
    ("controller-behind", probed(Need.CONTROLLERS, "job", "job/a has not started"), "the job controller"),
    ("logs-unavailable", probed(Need.LOGS, "node/node01", "a new error", "node01"), "a new error"),
    ("service-unreachable", probed(Need.SERVICE, "service/web", "a new error", "node01"), "a new error"),
    ("lookup-failed", probed(Need.LOOKUP, "web", "a new error", "node01"), "a new error"),
    (
        "probe-untried",
        lambda f: replace(f, probes=(Probe(Need.LOGS, "", Outcome.UNTRIED, "why"),)),
        "logs, because why",
    ),
    ("crd-stuck", STUCK_CRD, "widgets.example.com/first (example.com/hold)"),
    ("object-stuck", being_deleted("secrets", "kept", "team"), "kubectl describe secrets/kept -n team"),
    ("node-not-joined", both(unjoined(0), on(0, files={})), "kubeadm init"),
    (
        "node-not-joined",
        both(unjoined(0), on(0, files={}), both(on(1, role="control-plane"), file(1, "/etc/kubernetes/admin.conf"))),
        "join controlplane as a control plane",
    ),
    ("node-not-joined", unjoined(1), "while the old Node is Ready"),
    (
        "node-not-joined",
        both(unjoined(1), listed("secrets", token(60))),
        "sha256:key of ca, and no token is valid now",
    ),
    (
        "node-not-joined",
        both(unjoined(1), listed("secrets", token(-60))),
        "valid tokens begin with abcdef",
    ),
    (
        "kubelet-config-invalid",
        both(
            unit(1, "kubelet", **FAILED),
            on(
                1,
                journals={
                    "kubelet": (
                        (
                            'E1123 02:53:46.1 3 run.py] "command failed" err="failed to load kubelet config file, '
                            'path: /x, error: bad"'
                        ),
                    )
                },
            ),
        ),
        "failed to load kubelet config file, path: /x, error: bad",
    ),
    (
        "kubelet-flag-unknown",
        both(unit(1, "kubelet", **FAILED), on(1, journals={"kubelet": ("Error: unknown flag: --kontainer-runtime",)})),
        "unknown flag: --kontainer-runtime",
    ),
    ("kubelet-not-running", unit(1, "kubelet", ActiveState="inactive", SubState="dead"), "systemctl start kubelet"),
    (
        "container-runtime-not-running",
        unit(1, "containerd", ActiveState="inactive", SubState="dead"),
        "systemctl start containerd",
    ),
    (
        "unit-not-running",
        both(
            unit(0, "etcd", **FAILED),
            on(0, manifests=(), containers=()),
            on(0, journals={"etcd": ('E1 x] "no" err="listen tcp 0.0.0.0:2379: bind: address already in use"',)}),
        ),
        "etcd.service: Active: activating",
    ),
    (
        "unit-file-changed",
        unit(1, "kubelet", NeedDaemonReload="yes"),
        "systemctl daemon-reload && systemctl restart kubelet",
    ),
    (
        "unit-not-loaded",
        unit(1, "kubelet", LoadState="bad-setting", LoadError="Service has more than one ExecStart= setting"),
        "more than one ExecStart=",
    ),
    ("unit-disabled", unit(1, "kubelet", UnitFileState="disabled"), "systemctl enable kubelet"),
    (
        "static-pod-path-wrong",
        both(kubelet_config("staticPodPath: /etc/just"), on(0, containers=())),
        'staticPodPath: "/etc/just"',
    ),
    (
        "kubelet-cluster-dns-wrong",
        file(1, "/var/lib/kubelet/config.yaml", "clusterDNS:\n- 10.96.0.100\n"),
        "10.96.0.100",
    ),
    ("kubelet-certificate-pending", kubelet_config("serverTLSBootstrap: true"), "until you approve"),
    ("kubelet-node-ip-wrong", journal(1, 'ERROR "Failed" err="failed to validate nodeIP: x"'), "--node-ip"),
    ("kubelet-server-closed", kubelet_config("address: 127.0.0.1"), "loopback"),
    (
        "kubelet-client-ca-wrong",
        both(
            kubelet_config("authentication: {x509: {clientCAFile: /other.crt}}"),
            file(0, "/other.crt", "-----BEGIN CERTIFICATE-----"),
            certified("/other.crt", subject="CN=other"),
            certified("/client.crt"),
            flag("kube-apiserver", "kubelet-client-certificate", "/client.crt"),
        ),
        "/other.crt",
    ),
    ("kubelet-not-registered", journal(1, 'ERROR "Unable to register node" err="Unauthorized"'), "Unauthorized"),
    (
        "kubelet-not-running",
        both(
            unit(1, "kubelet", NRestarts="2"),
            journal(
                1,
                'ERROR "command failed" err="failed to parse kubelet flag: repaired since"',
                "kubelet.service: Failed with result 'exit-code'.",
                'ERROR "command failed" err="dial unix /run/wrong.sock"',
                "kubelet.service: Failed with result 'exit-code'.",
                "kubelet.service: Scheduled restart job, restart counter is at 2.",
            ),
        ),
        "wrong.sock",
    ),
    (
        "runtime-cri-disabled",
        both(file(1, "/etc/containerd/config.toml", 'disabled_plugins = ["cri"]'), on(1, containers=())),
        "disabled_plugins",
    ),
    (
        "static-pod-not-started",
        both(
            container("etcd", "CONTAINER_EXITED", 1),
            journal(0, 'ERROR "Error syncing pod" err="no etcdd" pod="kube-system/etcd-controlplane" podUID="1"'),
        ),
        "no etcdd",
    ),
    ("kube-proxy-crash-loop", container("kube-proxy", "CONTAINER_EXITED", 1, "Error: no config"), "no config"),
    (
        "component-volume-wrong",
        both(
            container("etcd", "CONTAINER_EXITED", 1, "Error: open /pki/ca.crt: no such file or directory"),
            manifest(
                "etcd",
                document={
                    "spec": {
                        "containers": [{"volumeMounts": [{"name": "pki", "mountPath": "/pki"}]}],
                        "volumes": [{"name": "pki", "hostPath": {"path": "/wrong"}}],
                    }
                },
            ),
        ),
        "/wrong at /pki",
    ),
    ("manifest-unparsable", manifest("etcd", error="did not find expected key, line 5"), "line 5"),
    ("manifest-unknown-field", manifest("etcd", unknown=("spec.hostNetwrk",)), 'unknown field "spec.hostNetwrk"'),
    (
        "manifest-missing",
        on(0, manifests=lambda m: tuple(x for x in m.manifests if "scheduler" not in x.path)),
        "move the file back",
    ),
    (
        "static-pod-image-not-found",
        both(
            image_of("kube-scheduler", "registry.k8s.io/kube-sheduler:v1.37.0"),
            on(
                0,
                journals={
                    "kubelet": (
                        (
                            'E1] "PullImage from image service failed" err="not found" '
                            'image="registry.k8s.io/kube-sheduler:v1.37.0"'
                        ),
                    )
                },
            ),
            on(0, containers=lambda m: tuple(c for c in m.containers if c.name != "kube-scheduler")),
        ),
        'did you mean "kube-scheduler"?',
    ),
    (
        "component-flag-invalid",
        both(
            flag("kube-scheduler", "leader-elekt", "true"),
            container(
                "kube-scheduler",
                "CONTAINER_EXITED",
                3,
                "Error: unknown flag: --leader-elekt",
                "See 'kube-scheduler --help' for usage.",
            ),
            on(0, programs={"kube-scheduler": ("leader-elect", "kubeconfig")}),
        ),
        'did you mean "leader-elect"?',
    ),
    (
        "component-file-missing",
        flag("kube-apiserver", "etcd-certfile", f"{PKI}/apiserver-etcd-klient.crt"),
        "apiserver-etcd-client.crt",
    ),
    (
        "component-volume-missing",
        both(
            file(0, "/etc/encryption/config.yaml"),
            flag("kube-apiserver", "encryption-provider-config", "/etc/encryption/config.yaml"),
        ),
        "no hostPath volume",
    ),
    (
        "static-pod-crash-loop",
        container(
            "kube-apiserver",
            "CONTAINER_EXITED",
            4,
            'E1123 02:53:46.136731       3 run.py] "command failed" err="bind: address already in use"',
        ),
        "bind: address already in use",
    ),
    (
        "apiserver-etcd-endpoint-wrong",
        flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:2389"),
        "https://127.0.0.1:2389",
    ),
    (
        "apiserver-etcd-endpoint-wrong",
        flag("kube-apiserver", "etcd-servers", "http://127.0.0.1:2379"),
        "must begin with https://",
    ),
    ("admission-plugin-disabled", flag("kube-apiserver", "disable-admission-plugins", "ServiceAccount"), "no token"),
    ("authorization-mode-wrong", flag("kube-apiserver", "authorization-mode", "AlwaysAllow"), "everybody"),
    ("authorization-mode-wrong", flag("kube-apiserver", "authorization-mode", "Node"), "Forbidden"),
    (
        "controllers-disabled",
        flag("kube-controller-manager", "controllers", "*,-replicaset-controller"),
        "replicaset-controller",
    ),
    (
        "certificate-expired",
        certified(f"{PKI}/apiserver.crt", not_after=NOW - 5),
        "certificate has expired or is not yet valid",
    ),
    ("certificate-expired", certified(f"{PKI}/apiserver.crt", not_before=NOW + 500), "is before"),
    (
        "certificate-expiring",
        certified(f"{PKI}/apiserver.crt", not_before=NOW - 300 * 86400, not_after=NOW + 3 * 86400),
        "in 3 days",
    ),
    (
        "certificate-not-trusted",
        flag("kube-apiserver", "etcd-cafile", f"{PKI}/ca.crt"),
        "does not know the CA that signed etcd's serving certificate",
    ),
    (
        "certificate-not-trusted",
        flag("kube-apiserver", "etcd-certfile", f"{PKI}/apiserver.crt"),
        "etcd does not know the CA",
    ),
    ("key-permissions", file(0, f"{PKI}/ca.key", "key", 0o644), "chmod go-rwx"),
    ("etcd-unavailable", on(0, etcd=Etcd(error="context deadline exceeded")), "context deadline exceeded"),
    (
        "etcd-unavailable",
        etcd(3, 1, read_error=NO_RESPONSE),
        "1 of 3 members run, and the quorum is 2",
    ),
    (
        "etcd-unavailable",
        on(
            0,
            etcd=Etcd(error="context deadline exceeded", is_local=False),
            commands=lambda m: {c: words for c, words in m.commands.items() if c != "etcd"},
        ),
        "the external etcd does not respond at https://127.0.0.1:2379",
    ),
    (
        "etcd-data-dir-wrong",
        both(on(0, folders={"/var/lib/etcd": File("", 0o700)}, etcd=Etcd(error="x"))),
        "it is empty",
    ),
    ("etcd-data-dir-open", on(0, folders={"/var/lib/etcd": File("member", 0o755)}), "Mode is 0755"),
    (
        "etcd-data-dir-wrong",
        both(unit(0, "etcd", User="etcd"), on(0, manifests=(), etcd=None)),
        "chown -R etcd: /var/lib/etcd",
    ),
    ("etcd-split", restored_alone, "cp10: cluster a, whose member list is a; cp11: cluster b"),
    ("etcd-split", answering(ALONE, ALONE, ALONE), "these are 3 separate clusters"),
    ("etcd-split", answering(member(1), ALONE, member(3)), "cp0, cp2: cluster 7"),
    ("etcd-member-unreachable", answering(member(1, leader=0), member(2), member(3)), "is cut off from the others"),
    ("etcd-unavailable", answering(member(1, leader=0), Etcd(error="x")), "these do not respond: m2, m3"),
    ("etcd-unavailable", answering(member(1, leader=0), member(2, leader=0)), "each other's peer URLs"),
    ("etcd-data-dir-not-mounted", flag("etcd", "data-dir", "/var/lib/etcd-new"), "no hostPath volume"),
    ("etcd-emptied", both(emptied, RESTORED), "there is other data of etcd in /var/lib/etcd-new"),
    ("installation-moved", lambda facts: replace(facts, moved_installation="/old/kubette"), "/old/kubette"),
    ("host-busy", both(BUSY, on(0, etcd=Etcd(error=NO_RESPONSE))), "these timeouts may be no fault: etcd"),
    ("etcd-alarm", etcd(1, 1, alarms=("memberID:1 alarm:NOSPACE ",)), "disarm"),
    ("etcd-member-unreachable", etcd(3, 2), "2 of 3 voting members respond, and the quorum is 2"),
    (
        "etcd-member-unstarted",
        etcd(1, 1, members=({"ID": 0, "name": "m0"}, {"ID": 255, "name": "", "peerURLs": ["https://x:2380"]})),
        "the member ff",
    ),
    (
        "etcd-learner-not-promoted",
        etcd(1, 1, members=({"ID": 0, "name": "m0"}, {"ID": 10, "name": "b", "isLearner": True})),
        "a: learner",
    ),
    ("etcd-members-even", etcd(2, 2), "survive the loss of 0"),
    ("etcd-too-old", old_etcd, "etcd 3.5.12 is too old"),
    ("etcd-near-quota", flag("etcd", "quota-backend-bytes", "1100000"), "1100000"),
    ("apiserver-unreachable", without_api, "connection refused"),
    (
        "administrator-forbidden",
        lambda facts: replace(
            facts, objects={}, api_error='nodes is forbidden: User "kubernetes-admin" cannot list resource "nodes"'
        ),
        "kubeadm:cluster-admins",
    ),
    ("leader-lost", spec("leases", "kube-scheduler", renewTime=stamp(90)), "not renewed for 90 s"),
    ("leader-lost", listed("leases", keep=False), "no lost node is noticed"),
    ("component-version-skew", image_tag("kube-scheduler", "v1.35.0"), "at most one minor version older"),
    (
        "component-version-skew",
        both(lambda f: replace(f, version="v1.36.0"), image_tag("kube-scheduler", "v1.37.0")),
        "must not be newer",
    ),
    (
        "apiserver-version-skew",
        listed(
            "pods",
            pod(
                "kube-apiserver-b",
                "kube-system",
                image="r/kube-apiserver:v1.35.0",
                labels={"component": "kube-apiserver"},
            ),
        ),
        "within one minor",
    ),
    ("kubelet-version-skew", status("nodes", "node01", nodeInfo={"kubeletVersion": "v1.38.0"}), "must not be newer"),
    (
        "kubelet-version-skew",
        status("nodes", "node01", nodeInfo={"kubeletVersion": "v1.33.1"}),
        "at most 3 minor versions older",
    ),
    (
        "kube-proxy-version-skew",
        spec("pods", "kube-proxy-node01", containers=[{"image": "registry.k8s.io/kube-proxy:v1.33.0"}]),
        "kube-proxy v1.33.0",
    ),
    (
        "apiservice-unavailable",
        listed(
            "apiservices",
            obj(
                "v1.x",
                status={
                    "conditions": [
                        {"type": "Available", "status": "False", "reason": "MissingEndpoints", "message": "no"}
                    ]
                },
            ),
        ),
        "MissingEndpoints",
    ),
    ("webhook-unavailable", listed("validatingwebhookconfigurations", webhook("policy")), 'service "policy" not found'),
    ("webhook-unavailable", listed("mutatingwebhookconfigurations", webhook("web")), "no endpoints available"),
    (
        "csr-pending",
        listed(
            "certificatesigningrequests",
            obj("jane", spec={"username": "admin", "signerName": "kubernetes.io/kube-apiserver-client"}),
        ),
        "kubectl describe csr jane",
    ),
    ("bootstrap-token-expired", listed("secrets", token(60)), 'token ID "abcdef"'),
    ("node-missing", listed("nodes", healthy.node("controlplane"), keep=False), 'nodes "node01" not found'),
    (
        "node-not-ready",
        status("nodes", "node01", conditions=[{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]),
        "NodeStatusUnknown",
    ),
    (
        "node-pressure",
        status(
            "nodes",
            "node01",
            conditions=[
                {"type": "Ready", "status": "True"},
                {"type": "DiskPressure", "status": "True", "reason": "KubeletHasDiskPressure"},
            ],
        ),
        "KubeletHasDiskPressure",
    ),
    (
        "node-without-pod-cidr",
        both(spec("nodes", "node01", podCIDR=""), flag("kube-controller-manager", "allocate-node-cidrs", "true")),
        "podCIDR",
    ),
    (
        "node-cordoned",
        both(spec("nodes", "node01", unschedulable=True), probed(Need.CLIENT, ADMIN_CONF, "", "controlplane")),
        "kubectl uncordon node01",
    ),
    ("dns-down", spec("deployments", "coredns", replicas=0), "scaled to 0"),
    ("dns-down", listed("deployments", keep=False), 'deployments.apps "coredns" not found'),
    ("dns-down", status("deployments", "coredns", availableReplicas=0), "do not become Ready"),
    ("corefile-invalid", container("coredns", "CONTAINER_EXITED", 2, BAD_COREFILE), "Corefile:7"),
    ("corefile-invalid", container("coredns", "CONTAINER_EXITED", 2, "[FATAL] plugin/loop: Loop"), "forwards back"),
    ("corefile-invalid", container("coredns", "CONTAINER_RUNNING", 0, RELOAD_FAILED), "before the edit"),
    ("cni-broken", status("nodes", "node01", conditions=[NO_NETWORK]), "/etc/cni/net.d has no configuration"),
    (
        "cni-broken",
        both(status("nodes", "node01", conditions=[NO_NETWORK]), file(1, "/etc/cni/net.d/05-a.conflist")),
        "uses /etc/cni/net.d/05-a.conflist",
    ),
    ("network-policy-blocks-dns", egress({"ports": [{"port": 53, "protocol": "TCP"}]}), "port 53"),
    ("network-policy-blocks-dns", egress({"to": [{"podSelector": {}}]}), "networkpolicy/out"),
    (
        "manifest-duplicate",
        on(0, manifests=lambda m: (*m.manifests, replace(m.manifests[0], path=f"{m.manifests[0].path}.bak"))),
        ".yaml.bak $aside",
    ),
    (
        "component-config-invalid",
        both(
            flag("kube-apiserver", "authentication-config", "/etc/kubernetes/a.yaml"),
            container("kube-apiserver", "CONTAINER_EXITED", 1, "Error: invalid authentication configuration: jwt[0]"),
        ),
        "correct /etc/kubernetes/a.yaml",
    ),
    (
        "authorization-mode-wrong",
        both(
            on(0, commands=lambda m: {**m.commands, "kube-apiserver": without_modes(m.commands["kube-apiserver"])}),
            flag("kube-apiserver", "authorization-config", "/z.yaml"),
            file(0, "/z.yaml", "authorizers: [{type: RBAC, name: rbac}]"),
        ),
        "list the authorizers Node and RBAC in /z.yaml",
    ),
    ("objects-undecryptable", lambda facts: replace(facts, api_error="unable to transform key"), "has no --encryption"),
    (
        "encryption-without-effect",
        both(flag("kube-apiserver", "encryption-provider-config", "/e.yaml"), file(0, "/e.yaml", IDENTITY_FIRST)),
        "secrets are stored in the clear",
    ),
    ("audit-without-effect", flag("kube-apiserver", "audit-policy-file", "/p.yaml"), "without --audit-log-path"),
    ("audit-without-effect", flag("kube-apiserver", "audit-log-path", "/a.log"), "no --audit-policy-file"),
    (
        "audit-without-effect",
        both(
            flag("kube-apiserver", "audit-policy-file", "/p.yaml"), flag("kube-apiserver", "audit-log-path", "/a.log")
        ),
        "inside the container",
    ),
    ("oidc-provider-unreachable", oidc_failed(10), "connection refused"),
    ("kube-proxy-missing", listed("daemonsets", keep=False), 'daemonsets.apps "kube-proxy" not found'),
    (
        "kube-proxy-missing",
        changed("pods", "kube-proxy-node01", lambda o: {**o, "metadata": {**o["metadata"], "labels": {}}}),
        "node/node01",
    ),
    ("service-selects-nothing", spec("services", "web", selector={"app": "wbe"}), 'did you mean "app=web"?'),
    (
        "service-target-port-wrong",
        both(UNDECLARED, probed(Need.SERVICE, "port 80 of service/web", "connection refused")),
        "listen on 80",
    ),
    (
        "service-target-port-wrong",
        spec("services", "web", ports=[{"port": 80, "targetPort": "htp"}]),
        'did you mean "http"?',
    ),
    (
        "service-without-endpoints",
        status("pods", "web-1", conditions=[{"type": "Ready", "status": "False"}]),
        "none of them is Ready",
    ),
    (
        "pods-refused",
        listed(
            "replicasets",
            obj(
                "r",
                "default",
                spec={"replicas": 2},
                status={
                    "conditions": [
                        {
                            "type": "ReplicaFailure",
                            "status": "True",
                            "reason": "FailedCreate",
                            "message": "exceeded quota: q",
                        }
                    ]
                },
            ),
        ),
        "ResourceQuota is used up",
    ),
    (
        "rollout-stuck",
        status(
            "deployments",
            "coredns",
            conditions=[
                {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "timed out"}
            ],
        ),
        "kubectl describe deployment/coredns",
    ),
    (
        "service-account-missing",
        listed("serviceaccounts", obj("default", "kube-system"), keep=False),
        "default/default",
    ),
    (
        "namespace-stuck",
        listed(
            "namespaces",
            deleted(
                obj(
                    "old",
                    status={
                        "phase": "Terminating",
                        "conditions": [{"type": "NamespaceFinalizersRemaining", "status": "True", "message": "x in 1"}],
                    },
                ),
                90,
            ),
        ),
        "x in 1",
    ),
    (
        "budget-blocks-drain",
        listed(
            "poddisruptionbudgets",
            obj(
                "web",
                "default",
                spec={"minAvailable": 2},
                status={"expectedPods": 2, "currentHealthy": 2, "desiredHealthy": 2},
            ),
        ),
        "minAvailable 2 of 2 pods",
    ),
    (
        "quota-used-up",
        listed("resourcequotas", obj("q", "default", status={"hard": {"pods": "2"}, "used": {"pods": "2"}})),
        "pods: used 2 of 2",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 2 Insufficient cpu.")),
        "nodes have less cpu left",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 2 node(s) had untolerated taint {team: blue}.")),
        "the taint team",
    ),
    (
        "pod-unschedulable",
        lambda facts: listed("pods", pending("0/2 nodes are available: 2 node(s) had untolerated taint(s)."))(
            changed(
                "nodes", "node01", lambda node: {**node, "spec": {"taints": [{"key": "team", "effect": "NoSchedule"}]}}
            )(facts)
        ),
        "team and the pod does not tolerate",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 1 node(s) were unschedulable, 1 is new. preemption: none.")),
        "the scheduler says: 1 is new; nodes are cordoned",
    ),
    (
        "pod-image-not-found",
        both(
            listed("pods", waiting(WEB, "ImagePullBackOff", 'Back-off pulling image "nginx"')),
            quick_event("Failed", 'Failed to pull image "nginx": dial tcp: connection refused', WEB),
        ),
        "cannot be pulled: dial tcp: connection refused\ncheck that the registry runs",
    ),
    (
        "kubelet-server-closed",
        kubelet_config("{address: '::1', authorization: {mode: AlwaysAllow}}"),
        "leave it closed",
    ),
    ("pod-not-noticed", listed("pods", pending()), "no scheduler is running"),
    ("pod-not-noticed", listed("pods", pending(schedulerName="mine")), '"mine"'),
    (
        "pod-image-not-found",
        listed("pods", waiting(pod("x", image="ngnix"), "ImagePullBackOff", "not found")),
        'did you mean "nginx"?',
    ),
    (
        "pod-crash-loop",
        listed(
            "pods",
            waiting(
                WEB, "CrashLoopBackOff", lastState={"terminated": {"exitCode": 127, "reason": "Error"}}, restartCount=4
            ),
        ),
        "the command was not found; it was started 5 times",
    ),
    (
        "pod-crash-loop",
        listed(
            "pods", waiting(WEB, "CrashLoopBackOff", lastState={"terminated": {"exitCode": 137, "reason": "OOMKilled"}})
        ),
        "more memory than its limit",
    ),
    (
        "pod-config-missing",
        both(
            listed("configmaps", obj("settings", "default")),
            listed("pods", waiting(WEB, "CreateContainerConfigError", 'configmap "setings" not found')),
        ),
        'did you mean "settings"?',
    ),
    (
        "pod-volume-missing",
        both(
            listed("pods", waiting(WEB, "ContainerCreating")), quick_event("FailedMount", 'secret "tls" not found', WEB)
        ),
        'FailedMount: secret "tls" not found',
    ),
    (
        "pod-not-ready",
        both(
            listed("pods", {**WEB, "status": {**WEB["status"], "conditions": [{"type": "Ready", "status": "False"}]}}),
            quick_event("Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 404", WEB),
        ),
        "statuscode: 404",
    ),
    (
        "pod-liveness-failing",
        both(listed("pods", WEB), quick_event("Unhealthy", "Liveness probe failed: refused", WEB)),
        "Liveness probe failed",
    ),
    (
        "pod-stuck-terminating",
        listed("pods", deleted(pod("x"), 100, finalizers=["example.com/hold"])),
        "example.com/hold",
    ),
    (
        "claim-pending",
        listed("persistentvolumeclaims", obj("data", "default", spec={}, status={"phase": "Pending"})),
        "no storage class",
    ),
    (
        "node-port-taken",
        around(failedNodePorts=[{"port": 30080, "protocol": "TCP", "error": 'it is in use by cluster "first"'}]),
        'it is in use by cluster "first"',
    ),
    (
        "network-policies-without-effect",
        both(around(policyRefusal="nf_tables is not available"), listed("networkpolicies", obj("deny", "default"))),
        "nf_tables is not available",
    ),
    ("stand-in-image", STAND_IN, "pod default/web"),
    (
        "kubette-fault",
        lambda facts: replace(facts, own_faults=(Incident(Kind.CRASH, "gateway", "the host", NOW, "exit code 1"),)),
        "it crashed: exit code 1",
    ),
]


def found(facts: Facts) -> list[finding.Finding]:
    return finding.examine(facts, conditions.TABLE)


def test_a_healthy_cluster_yields_nothing() -> None:
    assert found(healthy.facts()) == []
    assert (
        report.text("kubette", [], len(conditions.TABLE))
        == f'Cluster "kubette": nothing is wrong ({len(conditions.TABLE)} conditions looked for).'
    )


@pytest.mark.parametrize(
    ("condition", "broken", "words"), STORIES, ids=[f"{index}-{story[0]}" for index, story in enumerate(STORIES)]
)
def test_what_is_broken_is_named(condition: str, broken: Break, words: str) -> None:
    findings = [one for one in found(broken(healthy.facts())) if one.id == condition]
    assert findings
    assert {one.severity for one in findings} == {each.severity for each in conditions.TABLE if each.id == condition}
    assert any(words in f"{one.what}\n{one.why}\n{one.remedy}\n{one.where}" for one in findings), findings
    assert all(one.where and one.what and one.why and one.remedy for one in findings)
    assert [one.remedy for one in findings if not one.cure and changing_commands(one.remedy)] == []


def test_every_condition_has_a_story_and_a_name_of_its_own() -> None:
    known = [condition.id for condition in conditions.TABLE]
    assert len(known) == len(set(known))
    assert {story[0] for story in STORIES} == set(known)


@pytest.mark.parametrize(
    "harmless",
    [
        container("coredns", "CONTAINER_RUNNING", 0, RELOAD_FAILED, "[INFO] Reloading complete"),
        oidc_failed(120),
        egress(),
        egress({"to": [{"podSelector": {}}]}, {"ports": [{"port": 53, "protocol": "UDP"}]}),
    ],
)
def test_what_is_over_or_meant_so_is_no_fault(harmless: Break) -> None:
    assert found(harmless(healthy.facts())) == []


def test_a_stand_in_is_a_note_and_no_fault() -> None:
    findings = found(STAND_IN(healthy.facts()))
    verdict, note, _ = report.text("kubette", findings, 1).splitlines()
    assert "nothing is wrong" in verdict
    assert note.startswith("note: pod default/web: container nginx runs a stand-in")
    assert report.document("kubette", findings)["healthy"]


def test_causes_stand_before_effects_and_errors_before_warnings() -> None:
    broken = both(
        unit(1, "kubelet", UnitFileState="disabled"),
        without_api,
        flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:2389"),
    )
    assert [one.id for one in found(broken(healthy.facts()))] == [
        "apiserver-etcd-endpoint-wrong",
        "apiserver-unreachable",
        "unit-disabled",
    ]


def test_a_claim_that_nobody_uses_waits_without_fault() -> None:
    claim = obj("data", "default", spec={"storageClassName": "standard"}, status={"phase": "Pending"})
    unused = listed("persistentvolumeclaims", claim)
    assert found(unused(healthy.facts())) == []
    user = {
        **WEB,
        "spec": {**WEB["spec"], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
    }
    assert [one.id for one in found(both(unused, listed("pods", user))(healthy.facts()))] == ["claim-pending"]


def test_what_an_emptied_etcd_has_lost_is_not_named_piece_by_piece() -> None:
    assert [one.id for one in found(emptied(healthy.facts()))] == ["etcd-emptied"]


def test_without_an_api_server_nothing_is_said_about_objects() -> None:
    assert {one.id for one in found(without_api(healthy.facts()))} == {"apiserver-unreachable"}


def test_a_proxy_that_was_left_out_on_purpose_is_not_missing() -> None:
    facts = listed("daemonsets", keep=False)(healthy.facts())
    assert found(replace(facts, wants_proxy=False)) == []


def fault_ids(broken: Break) -> list[str]:
    return [one.id for one in finding.faults(found(broken(healthy.facts())))]


@pytest.mark.parametrize("files", [row[1] for row in SUSPICIONS], ids=[row[0] for row in SUSPICIONS])
def test_files_alone_are_no_reason_to_overwrite_or_delete(files: Break) -> None:
    for one in found(files(healthy.facts())):
        assert one.severity == finding.NOTE
        assert one.cure is None
        assert "restore" not in one.remedy


def changed_facts(**changes: Any) -> Break:
    return lambda facts: replace(facts, **changes)


def renamed(facts: Facts) -> Facts:
    nodes = listed("nodes", healthy.node("controlplane"), healthy.node("blue"), keep=False)
    return both(on(1, node="blue"), nodes, spec("pods", "kube-proxy-node01", nodeName="blue"))(facts)


MAINTENANCE: dict[str, Break] = {
    "a virtual IP": both(
        file(1, KUBELET_CONF, healthy.KUBECONFIG.replace("192.168.56.11:6443", "api.example.com:443")),
        probed(Need.CLIENT, KUBELET_CONF, "", "node01"),
    ),
    "another port": both(
        on(0, api_port=7443),
        file(0, ADMIN_CONF, healthy.KUBECONFIG.replace("192.168.56.11:6443", "127.0.0.1:7443")),
        file(1, "/etc/kubernetes/a.conf"),
    ),
    "members that respond only on their own machines": answering(member(1), member(2), member(3)),
    "a data directory below its volume": flag("etcd", "data-dir", "/var/lib/etcd/restored/"),
    "a standalone kubelet": both(
        on(1, commands={"kubelet": ("kubelet", "--config=/k.yaml")}, files={"/k.yaml": File("address: 127.0.0.1")}),
        listed("nodes", healthy.node("controlplane"), keep=False),
    ),
    "an ExternalName Service": spec("services", "web", type="ExternalName", selector={"app": "none"}),
    "a port that the pod does not declare": both(UNDECLARED, probed(Need.SERVICE, "port 80 of service/web")),
    "a network plugin with its own addresses": spec("nodes", "node01", podCIDR=""),
    "a package's unit beside the static pod": unit(0, "etcd", ActiveState="inactive", SubState="dead"),
    "static pods in another directory": both(
        kubelet_config("{staticPodPath: /srv/pods, clusterDNS: [10.96.0.10]}"), on(0, manifests=())
    ),
    "etcd behind a name": both(flag("kube-apiserver", "etcd-servers", "https://etcd:2379"), probed(Need.WRITE, "a")),
    "a scheduler without an election": both(
        on(0, commands=lambda m: {**m.commands, "kube-scheduler": ("kube-scheduler", f"--config={PKI}/s.yaml")}),
        file(0, f"{PKI}/s.yaml", "leaderElection: {leaderElect: false}"),
        spec("leases", "kube-scheduler", renewTime=stamp(9000)),
    ),
    "a busy computer": BUSY,
    "a renamed node": renamed,
    "a bundle of CAs": both(
        certified(f"{PKI}/ca.crt", key="new", bundled=("key of ca",)),
        certified(f"{PKI}/apiserver.crt", signer_key="key of ca"),
        certified(f"{ADMIN_CONF} (client certificate)", signer_key="new"),
    ),
    "two service account keys": both(
        file(0, f"{PKI}/old.pub"),
        on(0, keys=lambda m: {**m.keys, f"{PKI}/old.pub": "old"}),
        on(
            0,
            commands=lambda m: {
                **m.commands,
                "kube-apiserver": (*m.commands["kube-apiserver"], f"--service-account-key-file={PKI}/old.pub"),
            },
        ),
    ),
    "an expired backup": certified(f"{PKI}/apiserver.crt.old", not_after=NOW - 5),
    "an etcd member on a worker": both(
        on(1, commands={"etcd": ("etcd", "--listen-client-urls=https://0.0.0.0:2379")}),
        flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:2379,https://192.168.56.12:2379"),
    ),
    "the user's own DNS": both(
        listed("deployments", keep=False),
        file(1, "/var/lib/kubelet/config.yaml", "clusterDNS: [169.254.20.10]"),
        probed(Need.LOOKUP, "kubernetes", "", "node01"),
    ),
    "the user's own proxy": both(
        listed("daemonsets", keep=False),
        unit(1, "kube-proxy"),
        probed(Need.SERVICE, "service/kubernetes", "", "node01"),
    ),
    "a lease from before a jump of the clock": both(
        spec("leases", "kube-scheduler", renewTime=stamp(9000)), probed(Need.CONTROLLERS, "kube-scheduler")
    ),
}


@pytest.mark.parametrize("name", MAINTENANCE)
def test_correct_maintenance_yields_nothing(name: str) -> None:
    assert found(MAINTENANCE[name](healthy.facts())) == []


def test_a_machine_that_was_reset_and_deleted_is_only_a_note() -> None:
    gone = both(unjoined(1), on(1, is_reset=True), listed("nodes", healthy.node("controlplane"), keep=False))
    assert [(one.id, one.severity) for one in found(gone(healthy.facts()))] == [("node-not-joined", finding.NOTE)]


def test_a_full_disk_is_the_only_finding() -> None:
    consequences = both(NO_SPACE, without_api, on(0, etcd=Etcd(error="x")), manifest("kube-scheduler", error="empty"))
    assert fault_ids(consequences) == ["machine-disk-full"]
    assert fault_ids(both(consequences, changed_facts(disk_fault="/x: full"))) == ["host-disk-unwritable"]


def test_a_failed_probe_that_a_rule_explains_is_not_reported_again() -> None:
    failed = both(
        probed(Need.LOGS, "node/node01", "connection refused", "node01"),
        probed(Need.LOOKUP, "kubernetes", "i/o timeout", "controlplane"),
        probed(Need.WRITE, "webhook policy.example.com", BAD_WEBHOOK),
    )
    causes = both(
        unit(1, "kubelet", ActiveState="inactive", SubState="dead"),
        listed("validatingwebhookconfigurations", webhook("absent")),
        spec("deployments", "coredns", replicas=0),
    )
    assert fault_ids(both(failed, causes)) == ["kubelet-not-running", "webhook-unavailable", "dns-down"]
    assert fault_ids(STUCK_CRD) == ["crd-stuck"]


def test_a_fault_on_another_machine_does_not_hide_a_failed_probe() -> None:
    stopped = unit(1, "kubelet", ActiveState="inactive", SubState="dead")
    assert "logs-unavailable" in fault_ids(both(stopped, probed(Need.LOGS, "node/controlplane", "x", "controlplane")))


def test_a_webhook_that_refuses_leases_is_named_in_place_of_the_leader() -> None:
    refused = container("kube-scheduler", "CONTAINER_RUNNING", 1, BAD_WEBHOOK.replace('"', '\\"'))
    dead = listed("validatingwebhookconfigurations", webhook("absent"))
    assert fault_ids(both(dead, refused, spec("leases", "kube-scheduler", renewTime=stamp(90)))) == [
        "webhook-unavailable"
    ]


def test_only_what_has_worked_is_said_to_work() -> None:
    probes = (Probe(Need.WRITE, "a", Outcome.WORKED), Probe(Need.LOOKUP, "b", Outcome.UNTRIED, "DNS is starting"))
    _, worked, note, _ = report.text("a", found(replace(healthy.facts(), probes=probes)), 1, probes).splitlines()
    assert worked == "These were tried and work: writes."
    assert note.startswith("note: not tried: name lookups (b), because DNS is starting")


def test_a_missing_volume_is_named_in_place_of_another_restore() -> None:
    slip = both(emptied, RESTORED, flag("etcd", "data-dir", "/var/lib/etcd-new"))
    assert fault_ids(slip) == ["etcd-data-dir-not-mounted"]


def test_members_that_are_silent_although_etcd_reads_are_no_fault() -> None:
    notes = found(etcd(3, 1)(healthy.facts()))
    assert [(one.severity, "could not tell" in one.what) for one in notes] == [(finding.NOTE, True)] * 2


def test_on_a_busy_computer_a_timeout_is_no_fault_but_a_refusal_is() -> None:
    late = both(etcd(3, 2), probed(Need.LOOKUP, "kubernetes", "i/o timeout", "node01"))
    assert fault_ids(late) == ["etcd-member-unreachable", "lookup-failed"]
    assert "could not tell" in report.text("a", found(both(BUSY, late)(healthy.facts())), 1).splitlines()[0]
    refused = etcd(3, 2, unreached={"https://m2:2379": "connection refused"})
    assert fault_ids(both(BUSY, late, refused)) == ["etcd-member-unreachable"]


def test_each_note_has_its_own_remedy_below_it() -> None:
    notes = [finding.Finding(name, finding.NOTE, "here", "seen", "why", f"mend {name}") for name in ("a", "b")]
    assert [line.split()[-1] for line in report.text("c", notes, 1).splitlines()[1:]] == ["[a]", "a", "[b]", "b"]


def test_the_service_of_dns_may_have_another_name() -> None:
    def renamed(facts):
        service = next(each for each in facts.listed("services") if each["metadata"]["name"] == "kube-dns")
        service["metadata"] |= {"name": "coredns", "labels": {"k8s-app": "kube-dns"}}
        return facts

    assert fault_ids(renamed) == []
