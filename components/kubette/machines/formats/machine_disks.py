"""The steps that bring the disks of machines that are off up to today's format."""

import json
import re
import stat
from collections.abc import Callable
from pathlib import Path

from kubette.api import changes, releases
from kubette.component_base import feature_gates, version
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.installation import accepted_settings, foreign_program
from kubette.component_base.node import machine_size
from kubette.machines import layout, spec
from kubette.machines.disk import pending_objects, refused_settings, seeding
from kubette.machines.disk.outside_view import Disk
from kubette.machines.formats import loaded_images
from kubette.oci import layers
from kubette.stdx import files

_LATE_REFUSALS = {"PreventStaticPodAPIReferences": True, "TopologyManagerPolicyOptions": False}
_KUBELET_FILES = ("/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet")
_UNITS = "/etc/systemd/system"
_RBAC = "rbac.authorization.k8s.io"
_KUBELET_CLIENT_BINDING = {
    "apiVersion": f"{_RBAC}/v1",
    "kind": "ClusterRoleBinding",
    "metadata": {"name": "kubeadm:apiserver-kubelet-client"},
    "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "system:kubelet-api-admin"},
    "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": "kube-apiserver-kubelet-client"}],
}


def _record_given_files(root: Path, machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Record what a machine was given, so that the files that its user has deleted do not come back."""
    if _path(root, seeding.RECORD).exists() or not _path(root, machine_size.FILE).exists():
        return
    seeding.open_up_usr(root)  # It becomes the upper layer of an overlay.
    given = {*seeding.links(machine, cluster), *seeding.basic_files(root, machine, cluster)}
    given.discard("etc/containerd/certs.d/gcr.io/hosts.toml")  # This one was added later.
    files.write_atomic(_path(root, seeding.RECORD), json.dumps(sorted(given)), durable=True)


def _open_up_snapshots(root: Path, _machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Let the root user of a pod with a user namespace pass through the directory that all containers share."""
    directory = _path(root, "var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots")
    if not cluster.has_containerd and directory.is_dir() and stat.S_IMODE(directory.stat().st_mode) == stat.S_IRWXU:
        directory.chmod(0o711)


def _bind_kubelet_client(root: Path, _machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Add the binding with which the API server reaches the kubelets.

    kubeadm used to make the API server's certificate an administrator in every release. Today's leaves the group out
    where upstream's does. So without the binding, logs and exec would fail once the user makes that certificate anew.
    """
    installed = [_path(root, f"{version.RELEASES_DIRECTORY}/{name}") for name in ("kubeadm", "default")]
    release = next((path.read_text(errors="replace").strip() for path in installed if path.is_file()), "")
    try:
        kubeadm = releases.parse(release or cluster.kubernetes_version)
        pem = _path(root, "etc/kubernetes/pki/apiserver-kubelet-client.crt").read_bytes()
        groups = certificates.parse_pem(pem)[0].subject.organizations
    except (OSError, ValueError):  # Only a control plane of kubeadm has that certificate.
        return
    if changes.KUBELET_CLIENT_ROLE.is_in(kubeadm) and "kubeadm:cluster-admins" in groups:
        pending_objects.write(root, [_KUBELET_CLIENT_BINDING])


def _drop_refused_gates(root: Path, _machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Remove the settings of gates that kubette used to take in releases whose real programs refuse them."""
    refused = feature_gates.problems("kubelet", cluster.kubernetes_version, _LATE_REFUSALS)
    disk = Disk(root)
    paths = [path for program in foreign_program.COMPONENTS for path in disk.definition(program).files]
    for path in (*paths, *_KUBELET_FILES):
        for name in refused:
            _remove(disk, path, rf"\b{name}=\w+,?|^ +{name}: \w+\n")


def _drop_forgiven_typos(root: Path, _machine: spec.Machine, _cluster: spec.Cluster) -> None:
    """Remove the spaces after a unit's backslashes, and the commas that end etcd's lists of URLs."""
    disk = Disk(root)
    drop_ins = [path for directory in disk.files_in(_UNITS, ".d") for path in disk.files_in(directory, ".conf")]
    for path in (*disk.files_in(_UNITS, ".service"), *drop_ins):
        _remove(disk, path, r"(?<=[^\\]\\)[ \t]+(?=\r?$)")
    for path in disk.definition("etcd").files:
        _remove(disk, path, r"(?<=:\d{4}),(?=[\"']?(\s+\\)?\s*$)")


def _remove(disk: Disk, path: str, pattern: str) -> None:
    """Remove what a pattern matches from a file. Its other bytes stay as they are."""
    if not re.search(pattern, disk.text(path), re.MULTILINE):
        return
    file = disk.path(path)
    content = re.sub(pattern.encode(), b"", file.read_bytes(), flags=re.MULTILINE)
    files.write_atomic(file, content, stat.S_IMODE(file.stat().st_mode), durable=True)


def _record_refused_settings(root: Path, machine: spec.Machine, cluster: spec.Cluster) -> None:
    """Let the components keep starting with what upstream's programs refuse, until they are upgraded."""
    disk = Disk(root, cluster.mounts + machine.mounts)
    found = set(refused_settings.find(disk, cluster.kubernetes_version))
    earlier = accepted_settings.from_text(disk.text(str(accepted_settings.RECORD)))
    if earlier is not None:  # The machine has been refusing all other flags already.
        found = earlier | {each for each in found if each.name == accepted_settings.TOLERABLE_PROBLEMS}
    if found:
        path = disk.path(str(accepted_settings.RECORD))
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, accepted_settings.to_text(found), 0o644, durable=True)


# Each step comes with the format that it leads to, in the order in which they run.
_STEPS: tuple[tuple[int, Callable[[Path, spec.Machine, spec.Cluster], None]], ...] = (
    (3, _record_given_files),
    (5, _open_up_snapshots),
    (5, _bind_kubelet_client),
    (6, _drop_refused_gates),
    (6, _drop_forgiven_typos),
    (6, _record_refused_settings),
)


def update(target: layout.Layout, cluster: spec.Cluster, stored: int) -> None:
    """Run the steps that come after the format `stored` on each machine."""
    for step in (step for number, step in _STEPS if stored < number):
        for machine in cluster.machines:
            step(target.machine_root(machine.name), machine, cluster)
    if stored < 6:
        loaded_images.update(target)


def _path(root: Path, name: str) -> Path:
    """Return a file's path on the host. The machine's links must not lead to the host's files."""
    return Path(layers.inside(str(root), name))
