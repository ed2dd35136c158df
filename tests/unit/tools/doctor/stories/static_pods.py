"""Stories about static pods."""

from dataclasses import replace

from unit.tools.doctor.breaks import (
    Break,
    both,
    container,
    file,
    flag,
    journal,
    manifest,
    on,
    without_modes,
)
from unit.tools.doctor.healthy import PKI

NO_IMAGE = "failed to StartContainer with ErrImagePull: registry.k8s.io/etdc: not found"
STORIES: list[tuple[str, Break, str]] = [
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
        "nothing starts kube-scheduler",
    ),
    (
        "static-pod-not-started",
        both(
            journal(0, f'ERROR "Error syncing pod" err="{NO_IMAGE}" pod="kube-system/etcd-controlplane" podUID="1"'),
            on(0, containers=lambda m: m.containers[1:]),
        ),
        "etdc: not found",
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
        ),
        "does not start with --",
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
        "etcd listens at https://",
    ),
    ("authorization-mode-wrong", flag("kube-apiserver", "authorization-mode", "AlwaysAllow"), "everybody"),
    ("authorization-mode-wrong", flag("kube-apiserver", "authorization-mode", "Node"), "Forbidden"),
    (
        "controllers-disabled",
        flag("kube-controller-manager", "controllers", "*,-replicaset-controller"),
        "replicaset-controller",
    ),
    (
        "manifest-duplicate",
        on(0, manifests=lambda m: (*m.manifests, replace(m.manifests[0], path=f"{m.manifests[0].path}.bak"))),
        ".yaml.bak $aside",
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
]
