"""Stories about static pods."""

from dataclasses import replace

from unit.tools.doctor.breaks import (
    Break,
    both,
    container,
    file,
    flag,
    image_of,
    manifest,
    on,
    without_modes,
)
from unit.tools.doctor.healthy import PKI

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
        "an image that cannot be pulled",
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
    (
        "admission-plugin-disabled",
        flag("kube-apiserver", "disable-admission-plugins", "ServiceAccount"),
        "ServiceAccount",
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
