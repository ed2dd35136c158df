"""Stories about etcd and the control plane."""

from dataclasses import replace

from kubette.tools.doctor.facts import Etcd, File, Need
from kubette.tools.doctor.failures import NO_RESPONSE
from unit.tools.doctor.breaks import (
    ALONE,
    IDENTITY_FIRST,
    RESTORED,
    Break,
    answering,
    both,
    container,
    emptied,
    etcd,
    file,
    flag,
    image_tag,
    listed,
    member,
    never_filled,
    old_etcd,
    on,
    probed,
    restored_alone,
    spec,
    status,
    unit,
    webhook,
    without_api,
)
from unit.tools.doctor.healthy import obj, pod, stamp


def stale(what: str, more: str) -> Break:
    line = f'W0101 00:00:00.0 1 a.py:1] "Kept stale {what} after a restore of etcd" etcdRevision=500 seenRevision=900'
    return container("kube-apiserver", "CONTAINER_RUNNING", 0, line + more)


STORIES: list[tuple[str, Break, str]] = [
    ("etcd-unavailable", on(0, etcd=Etcd(error="context deadline exceeded")), "context deadline exceeded"),
    (
        "etcd-unavailable",
        etcd(3, 1, read_error=NO_RESPONSE),
        "1 of 3 members respond, and the quorum is 2",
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
        both(on(0, folders={"/var/lib/etcd": File("", 0o700)}, etcd=Etcd(error="x")), RESTORED),
        "it is empty",
    ),
    ("etcd-data-dir-open", on(0, folders={"/var/lib/etcd": File("member", 0o755)}), "Mode is 0755"),
    (
        "etcd-data-dir-wrong",
        both(unit(0, "etcd", User="etcd"), on(0, manifests=(), etcd=None)),
        "chown -R etcd: /var/lib/etcd",
    ),
    ("etcd-split", restored_alone, "cp10: cluster a; cp11: cluster b"),
    ("etcd-split", answering(ALONE, ALONE, ALONE), "these are 3 separate clusters"),
    ("etcd-split", answering(member(1), ALONE, member(3)), "cp0, cp2: cluster 7"),
    ("etcd-member-unreachable", answering(member(1, leader=0), member(2), member(3)), "does not follow"),
    ("etcd-unavailable", answering(member(1, leader=0), Etcd(error="x")), "these do not respond: m2, m3"),
    ("etcd-unavailable", answering(member(1, leader=0), member(2, leader=0)), "cannot agree on a read"),
    ("etcd-data-dir-not-mounted", flag("etcd", "data-dir", "/var/lib/etcd-new"), "no hostPath volume"),
    ("kubeadm-init-unfinished", never_filled, "run its remaining phases"),
    ("etcd-emptied", both(emptied, RESTORED), "there is other data of etcd in /var/lib/etcd-new"),
    ("apiserver-stale-after-restore", stale("caches", ""), "at revision 900, but etcd is at 500"),
    ("clients-stale-after-restore", stale("watches", ' clients="system:node:node01"'), "ssh node01"),
    ("clients-stale-after-restore", stale("watches", ' clients="jane, joe"'), "restart those programs"),
    ("etcd-emptied", both(etcd(1, 1, lacks="/registry/x"), stale("caches", "")), "restore a snapshot"),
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
    ("etcd-members-even", etcd(2, 2), "the loss of 0"),
    ("etcd-too-old", old_etcd, "etcd 3.5.12 is too old"),
    ("etcd-near-quota", flag("etcd", "quota-backend-bytes", "1100000"), "1100000"),
    ("apiserver-unreachable", without_api, "connection refused"),
    (
        "apiserver-unreachable",
        both(without_api, probed(Need.CLIENT, "a", "", "node01")),
        "it was seen running on controlplane",
    ),
    (
        "administrator-forbidden",
        lambda facts: replace(
            facts, objects={}, api_error='nodes is forbidden: User "kubernetes-admin" cannot list resource "nodes"'
        ),
        "do not allow this request",
    ),
    ("leader-lost", spec("leases", "kube-scheduler", renewTime=stamp(90)), "not renewed for 90 s"),
    ("leader-lost", listed("leases", keep=False), "nobody holds it"),
    ("component-version-skew", image_tag("kube-scheduler", "v1.35.0"), "at most one minor version older"),
    (
        "component-version-skew",
        image_tag("kube-apiserver", "v1.36.0"),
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
        "more than one minor version apart",
    ),
    ("kubelet-version-skew", status("nodes", "node01", nodeInfo={"kubeletVersion": "v1.38.0"}), "must not be newer"),
    (
        "kubelet-version-skew",
        status("nodes", "node01", nodeInfo={"kubeletVersion": "v1.33.1"}),
        "is too old for kube-apiserver v1.37.0",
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
    (
        "webhook-unavailable",
        both(listed("endpointslices"), listed("mutatingwebhookconfigurations", webhook("web"))),
        "no endpoints",
    ),
    (
        "csr-pending",
        listed(
            "certificatesigningrequests",
            obj("jane", spec={"username": "admin", "signerName": "kubernetes.io/kube-apiserver-client"}),
        ),
        "kubectl describe csr/jane",
    ),
    (
        "component-config-invalid",
        both(
            flag("kube-apiserver", "authentication-config", "/etc/kubernetes/a.yaml"),
            container("kube-apiserver", "CONTAINER_EXITED", 1, "Error: invalid authentication configuration: jwt[0]"),
        ),
        "correct /etc/kubernetes/a.yaml",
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
]
# A load balancer may give the doctor any API server of a cluster that is being upgraded.
HARMLESS = [lambda facts: replace(facts, version="v1.36.0")]
