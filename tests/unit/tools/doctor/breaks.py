"""Changes that break the facts of the healthy cluster in one way each."""

import base64
import functools
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from kubette.tools.doctor.facts import (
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
from kubette.tools.doctor.failures import NO_RESPONSE

from . import healthy
from .healthy import NOW, PKI, certificate, obj, pod, stamp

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


BAD_COREFILE = "/etc/coredns/Corefile:7 - Error during parsing: Unknown directive 'foward'"
RELOAD_FAILED = f"[ERROR] plugin/reload: Corefile changed but reload failed: {BAD_COREFILE}"
NO_NETWORK = {"type": "Ready", "status": "False", "message": "Network plugin returns error: cni plugin not initialized"}
IDENTITY_FIRST = "resources: [{resources: [secrets], providers: [{identity: {}}, {aescbc: {}}]}]"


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


def never_filled(facts: Facts) -> Facts:
    """The first kubeadm init has failed, so the kubelet still has the kubeconfig that it was given at the start."""
    return both(emptied, file(0, KUBELET_CONF, healthy.KUBECONFIG))(facts)


KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
ADMIN_CONF = "/etc/kubernetes/admin.conf"
UNKNOWN_CA = 'Get "https://192.168.56.11:6443/api": x509: certificate signed by unknown authority'
REFUSED = 'Get "https://192.168.56.11:6444/api": dial tcp 192.168.56.11:6444: connect: connection refused'
BAD_WEBHOOK = 'failed calling webhook "policy.example.com": x509: certificate has expired'
NO_SPACE = container("etcd", "CONTAINER_EXITED", 2, "Error: write /var/lib/etcd/wal: no space left on device")
BACKED = listed("endpointslices", obj("web-1", "default", labels={"kubernetes.io/service-name": "web"}, endpoints=[{}]))
UNDECLARED = spec("services", "web", ports=[{"port": 80, "targetPort": 8080}])
STUCK_NAMESPACE = both(
    listed("namespaces", deleted(obj("old"), 90)), being_deleted("widgets.example.com", "first", "old")
)
# Condition, what its files show, what the running cluster shows, and words that its finding must have.
SUSPICIONS: list[tuple[str, Break, Break, str]] = [
    (
        "certificate-signer-wrong",
        certified(f"{PKI}/apiserver.crt", signer_key="key of etcd/ca"),
        probed(Need.CLIENT, KUBELET_CONF, UNKNOWN_CA, "node01"),
        f"not by {PKI}/ca.crt",
    ),
    (
        "certificate-key-mismatch",
        on(0, keys=lambda m: {**m.keys, f"{PKI}/apiserver.key": ("another",)}),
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
        on(0, keys=lambda m: {**m.keys, f"{PKI}/sa.pub": ("another",)}),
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
        certified(f"{ADMIN_CONF} (client certificate)", signer_key=""),
        probed(Need.CLIENT, ADMIN_CONF, "Unauthorized", "controlplane"),
        "Unauthorized",
    ),
    ("etcd-data-dir-wrong", on(0, folders={}), both(on(0, etcd=Etcd(error="x")), RESTORED), "no such directory"),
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
