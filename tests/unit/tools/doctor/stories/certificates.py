"""Stories about certificates and kubeconfigs."""

from unit.tools.doctor.breaks import (
    SUSPICIONS,
    Break,
    both,
    certified,
    file,
    flag,
)
from unit.tools.doctor.healthy import NOW, PKI

STORIES: list[tuple[str, Break, str]] = [
    *((condition, both(files, proof), words) for condition, files, proof, words in SUSPICIONS),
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
        "not signed by the CA of kube-apiserver --etcd-cafile",
    ),
    (
        "certificate-not-trusted",
        flag("kube-apiserver", "etcd-certfile", f"{PKI}/apiserver.crt"),
        "not signed by the CA of etcd",
    ),
    ("key-permissions", file(0, f"{PKI}/ca.key", "key", 0o644), "chmod go-rwx"),
]
