"""Stories about machines, kubelets and nodes."""

from dataclasses import replace

from kubette.tools.doctor.facts import (
    Need,
)
from unit.tools.doctor import healthy
from unit.tools.doctor.breaks import (
    ADMIN_CONF,
    FAILED,
    Break,
    both,
    certified,
    changed,
    container,
    file,
    flag,
    journal,
    kubelet_config,
    listed,
    on,
    probed,
    spec,
    status,
    token,
    unit,
    unjoined,
)

STORIES: list[tuple[str, Break, str]] = [
    ("cluster-stopped", lambda facts: replace(facts, is_running=False, objects=None), "kubette up"),
    ("machine-off", on(1, state="off", reason="killed"), "kubette machine start node01"),
    ("machine-off", on(1, state="paused"), "kubette machine resume node01"),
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
        "kubelet-not-running",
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
    ("kubelet-certificate-pending", kubelet_config("serverTLSBootstrap: true"), "is approved and signed"),
    ("kubelet-node-ip-wrong", journal(1, 'ERROR "Failed" err="failed to validate nodeIP: x"'), "--node-ip"),
    ("kubelet-server-closed", kubelet_config("address: 127.0.0.1"), "loopback"),
    (
        "kubelet-client-ca-wrong",
        both(
            kubelet_config("authentication: {x509: {clientCAFile: /other.crt}}"),
            file(0, "/other.crt", "-----BEGIN CERTIFICATE-----"),
            certified("/other.crt", key="another"),
            probed(Need.LOGS, "node/controlplane", "Unauthorized", "controlplane"),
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
    ("kube-proxy-missing", listed("daemonsets", keep=False), 'daemonsets.apps "kube-proxy" not found'),
    (
        "kube-proxy-missing",
        changed("pods", "kube-proxy-node01", lambda o: {**o, "metadata": {**o["metadata"], "labels": {}}}),
        "node/node01",
    ),
    (
        "kubelet-server-closed",
        kubelet_config("{address: '::1', authorization: {mode: AlwaysAllow}}"),
        "leave it closed",
    ),
]
