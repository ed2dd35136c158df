"""The phases of `kubette up --style systemd`: the cluster that kubeadm would make, set up "the hard way", where every
process is a unit.

The files that a reader of "Kubernetes The Hard Way" would create are written before the machines boot
(`hard_way_files`). So the first boot is like any other: PID 1 starts the enabled units. Only the API objects are
created later, once the API server responds.
"""

import asyncio
import datetime
import secrets
import socket
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from kubette.client import rest
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import CommandError, PhaseError
from kubette.cluster.provision import etcd_membership, hard_way_files, kubeadm_config, node_labels, tree_writer
from kubette.cluster.provision.bring_up import BringUp
from kubette.component_base.installation import programs, shipped_files
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.control_plane import addons, images
from kubette.machines import client, spec
from kubette.machines.disk import clocks
from kubette.machines.supervision import launch
from kubette.stdx.clock import SYSTEM_CLOCK

LABELS = dict.fromkeys(
    ("node-role.kubernetes.io/control-plane", "node.kubernetes.io/exclude-from-external-load-balancers"), ""
)


def unit_texts() -> dict[str, str]:
    """Return the units of `systemd/hard-way/`, by name."""
    return {path.name: path.read_text() for path in (shipped_files.UNITS / "hard-way").glob("*.service")}


class HardWay(BringUp):
    """One run of `kubette up --style systemd`."""

    def boot(self, api_socket: socket.socket) -> None:
        if not self.cluster.initialized:
            with self._progress.phase("Writing certificates, kubeconfigs and units"):
                self._write_machines()
        self._put_programs()
        with self._progress.phase(f"Starting machines: {', '.join(m.name for m in self.cluster.machines)}"):
            launch.start(self._cluster_dir, self.cluster, api_socket)
            api_socket.close()
            self.power_on()

    def start_control_plane(self) -> None:
        self._write_kubeconfig()
        self._wait_api()
        with client.Control(self._cluster_dir) as control:
            control.call("ReloadGateway")
        if not self.cluster.joined:
            with self._progress.phase("Applying RBAC for the API server, CoreDNS, labels of the control plane"):
                self._apply()

    def prepare(self, machine: spec.Machine) -> None:
        """Write a later machine's files, with the CAs and shared keys that a control plane holds."""
        from kubette.cluster.provision import hard_way_certificates

        source = self._cluster_dir.machine_root(self.cluster.first_server.name)
        now = datetime.datetime.fromtimestamp(clocks.now(self._cluster_dir), datetime.UTC)
        try:
            pairs = hard_way_certificates.issue_later(self.cluster, machine, source, now)
            tree = hard_way_files.tree(self.cluster, machine, pairs, unit_texts(), kubeadm_config.audit_policy(), b"")
            if machine.role == "control-plane":
                # The keys may have been rotated since the cluster was created.
                tree.add(hard_way_files.ENCRYPTION, (source / hard_way_files.ENCRYPTION).read_bytes(), 0o600)
        except (OSError, ValueError, ConfigError) as error:
            raise CommandError(f'cannot make the certificates of machine "{machine.name}": {error}') from None
        tree_writer.write(self._cluster_dir.machine_root(machine.name), tree)
        self._put_programs()

    def _admit(
        self, machines: Sequence[spec.Machine], meanwhile: Callable[[], None], joined: Callable[[spec.Machine], None]
    ) -> None:
        """Join the machines. Kubelets register themselves, and a control plane's etcd starts once it is a member."""
        meanwhile()
        with self._progress.phase(f"Joining: {', '.join(m.name for m in machines)}"):
            for machine in machines:
                if machine.role == "control-plane":
                    self._join_etcd(machine)
                node_labels.apply(self._cluster_dir.kubeconfig, machine.name, _labels(machine))
                joined(machine)

    def _join_etcd(self, machine: spec.Machine) -> None:
        members = etcd_membership.Members(self.cluster, self._pids[self._sponsor().name])
        made = hard_way_files.Tree()
        hard_way_files.add_etcd_environment(made, machine, members.add_learner(machine))
        tree_writer.write(self._cluster_dir.machine_root(machine.name), made)
        with Batch() as batch:
            command = ["systemctl daemon-reload && systemctl restart --no-block etcd"]
            self._start_on(batch, machine, "systemctl restart etcd", command)
            batch.wait_all()
        members.promote(machine)

    def _write_machines(self) -> None:
        from kubette.cluster.provision import hard_way_certificates

        pairs = hard_way_certificates.issue(
            self.cluster, datetime.datetime.fromtimestamp(SYSTEM_CLOCK.host_wall(), datetime.UTC)
        )
        units = unit_texts()
        encryption_key = secrets.token_bytes(32)
        for machine in self.cluster.machines:
            tree = hard_way_files.tree(
                self.cluster, machine, pairs, units, kubeadm_config.audit_policy(), encryption_key
            )
            tree_writer.write(self._cluster_dir.machine_root(machine.name), tree)
        self._remember(initialized=True)

    def _put_programs(self) -> None:
        """Write our programs' scripts at each start, because kubette may have moved. A user's programs stay."""
        for machine in self.cluster.machines:
            root = self._cluster_dir.machine_root(machine.name)
            if any(map(_is_replaced, (root / "usr/local", root / "usr/local/bin"))):
                continue
            made = hard_way_files.Tree()
            for name in hard_way_files.programs_of(machine):
                path = root / "usr/local/bin" / name
                target = programs.PROGRAMS[name]
                inside = root / str(path.readlink()).lstrip("/") if path.is_symlink() else path
                script = programs.script(target, sys.executable)
                present = inside.read_bytes() if inside.is_file() else None
                # The overlay of a running machine would not notice that its file was replaced from outside.
                if present is None or (programs.is_script_of(present, target) and present != script.encode()):
                    made.add(f"usr/local/bin/{name}", script, 0o755)
            tree_writer.write(root, made)

    def _apply(self) -> None:
        try:
            asyncio.run(self._apply_objects())
        except rest.FAILURES as error:
            raise PhaseError(
                "kube-apiserver", f"cannot write the cluster's first objects: {str(error) or type(error).__name__}", []
            ) from error
        for machine in self.cluster.machines:
            node_labels.apply(self._cluster_dir.kubeconfig, machine.name, _labels(machine))
        self._remember(joined=tuple(m.name for m in self.cluster.machines))

    async def _apply_objects(self) -> None:
        coredns = {
            "image": images.coredns(self.cluster.kubernetes_version),
            "dns_domain": self.cluster.dns_domain,
            "dns_ip": self.cluster.dns_address,
        }
        objects = addons.objects("coredns", coredns)
        for name in ("kube-apiserver-to-kubelet", "network-policies", "storage-class"):
            objects += addons.objects(name, {})
        async with cluster_api.connect(self._cluster_dir.kubeconfig) as api:
            await cluster_api.retried(lambda: cluster_api.ensure_all(api, objects))


def _labels(machine: spec.Machine) -> dict[str, str]:
    return {**(LABELS if machine.role == "control-plane" else {}), **machine.labels}


def _is_replaced(directory: Path) -> bool:
    """Return whether the user has deleted a machine's directory, or made it a link that would lead us to the host."""
    return directory.is_symlink() or (directory.exists() and not directory.is_dir())
