"""Pure: recognises the files that configure a node, and takes the private keys out of them."""

import re

BYTES_MAX = 1 << 20  # A larger file is a log or a program.

_PATH = re.compile(
    r"(^|/)(etc/kubernetes|lib/kubelet|static-pod-resources|kubelet\.service\.d)/"
    r"|(^|/)(default|sysconfig)/kubelet$"
    r"|(^|/)(kubelet\.service|kubeadm-flags\.env|kubelet\.conf|pki/(etcd/)?[\w-]+\.crt)$"
    r"|(^|/)manifests/(etcd|kube-apiserver|kube-controller-manager|kube-scheduler)\.yaml$"
)
_COMPONENT_CONFIGURATION = re.compile(rb"""apiVersion["']?: *["']?(kubeadm|audit|\w+\.config)\.k8s\.io/""")
# What kubeadm keeps from before an upgrade, which includes etcd's data, and the volumes of the node's pods.
_IGNORED = re.compile(r"(^|/)(tmp/kubeadm-[\w-]+|pods/[0-9a-f-]{32,36}/(volumes|volume-subpaths))/")
_PRIVATE_KEY = re.compile(rb"(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*-----\s*|\Z)")
_CREDENTIAL = re.compile(rb"""(\b(?:client-key-data|token|password)["']?: +)["']?[^\s"',}]+["']?""")


def has_known_path(name: str) -> bool:
    return bool(_PATH.search(name))


def configures_component(text: bytes) -> bool:
    """Return whether a text is a configuration of kubeadm, the kubelet or another component, whatever its name."""
    return len(text) <= BYTES_MAX and bool(_COMPONENT_CONFIGURATION.search(text))


def is_ignored(path: str) -> bool:
    """Return whether a path within an input says nothing about the cluster as it is now."""
    return bool(_IGNORED.search(path))


def without_keys(text: bytes, is_kubeconfig: bool) -> bytes:
    """Return a file without its private keys. A certificate that shares the file stays, because it can expire."""
    text = _PRIVATE_KEY.sub(b"", text)
    return _CREDENTIAL.sub(rb'\1""', text) if is_kubeconfig else text
