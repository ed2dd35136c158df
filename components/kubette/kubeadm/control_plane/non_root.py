"""Gives each static Pod its own user, for RootlessControlPlane (upstream: app/util/staticpod/utils_linux.go)."""

import os
from pathlib import Path

from kubette.apimachinery import k8s
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import system_users
from kubette.stdx import files

_PASSWD = Path("/etc/passwd")
_GROUP = Path("/etc/group")
_LOGIN_DEFS = Path("/etc/login.defs")
# Maps a component to its user and to its private files in the certificates directory and in /etc/kubernetes.
_OWN: dict[str, tuple[str, tuple[str, ...], tuple[str, ...]]] = {
    "etcd": (system_users.ETCD, ("etcd/server.key", "etcd/peer.key"), ()),
    "kube-apiserver": (
        system_users.APISERVER,
        (
            "sa.pub",
            "apiserver.key",
            "apiserver-kubelet-client.key",
            "front-proxy-client.key",
            "apiserver-etcd-client.key",
        ),
        (),
    ),
    "kube-controller-manager": (system_users.CONTROLLER_MANAGER, ("ca.key",), ("controller-manager.conf",)),
    "kube-scheduler": (system_users.SCHEDULER, (), ("scheduler.conf",)),
}
_SIGNERS = ("kube-apiserver", "kube-controller-manager")  # both need the key of service accounts


def prepare(component: str, cluster: Cluster) -> None:
    """Make the users that are missing, and give the component what it has to read."""
    login_defs = _LOGIN_DEFS.read_text() if _LOGIN_DEFS.exists() else ""
    passwd, group = system_users.added(_PASSWD.read_text(), _GROUP.read_text(), login_defs)
    files.write_atomic(_GROUP, group, durable=True)
    files.write_atomic(_PASSWD, passwd, durable=True)
    name, certificates, kubeconfigs = _OWN[component]
    owner = (system_users.ids(passwd)[name], system_users.ids(group)[name])
    pki = Path(cluster.certificates_dir)
    for path in (*(pki / each for each in certificates), *(Path(config.KUBERNETES_DIR) / each for each in kubeconfigs)):
        if path.exists():  # the key of an external CA, or of an external etcd's client, is elsewhere
            _give(path, owner, 0o600)
    if component in _SIGNERS:
        _give(pki / "sa.key", (0, system_users.ids(group)[system_users.KEY_READERS]), 0o640)
    if component == "etcd":
        data = Path(cluster.etcd_data_dir)
        for path in (data, *data.rglob("*")):
            os.chown(path, *owner)


def _give(path: Path, owner: tuple[int, int], mode: int) -> None:
    os.chown(path, *owner)
    path.chmod(mode)


def restrict(component: str, pod: k8s.Pod) -> None:
    """Make a static Pod run as its component's user, with no capability that it does not need."""
    users = system_users.ids(_PASSWD.read_text())
    groups = system_users.ids(_GROUP.read_text())
    name = _OWN[component][0]
    if name not in users:
        return  # This is only a preview, and the users have not been created yet.
    capabilities: k8s.SecurityContext = {"capabilities": {"drop": ["ALL"]}}
    if component == "kube-apiserver":
        # The binary has this file capability, so the kernel would not start it without it.
        capabilities["capabilities"] = {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]}
    else:
        capabilities["allowPrivilegeEscalation"] = False
    pod["spec"]["containers"][0]["securityContext"] = capabilities
    pod["spec"]["securityContext"] |= {"runAsGroup": groups[name], "runAsUser": users[name]}
    if component in _SIGNERS:
        pod["spec"]["securityContext"]["supplementalGroups"] = [groups[system_users.KEY_READERS]]


def forget() -> None:
    """Remove the users and groups."""
    for path in (_PASSWD, _GROUP):
        before = path.read_text()
        after = system_users.removed(before)
        if after != before:
            files.write_atomic(path, after, durable=True)
