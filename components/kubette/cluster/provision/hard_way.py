"""The phases of `kubette up --style systemd`: the cluster that kubeadm would make, set up "the hard way", where every
process is a unit.

What a reader of "Kubernetes The Hard Way" types is written on the machines before they have power (`hard_way_files`);
then a first boot is a boot like any other: PID 1 starts the enabled units. Only the objects that live in the API are
made when it answers.
"""

import asyncio
import dataclasses
import datetime
import functools
import secrets
import socket
import sys
from string import Template
from typing import Any

from kubette.client import resources, rest
from kubette.cluster.errors import PhaseError
from kubette.cluster.provision import hard_way_files, kubeadm_config, tree_writer
from kubette.cluster.provision.bring_up import READY_TIMEOUT_S, BringUp
from kubette.component_base import programs, shipped_files
from kubette.kubeadm import cluster_api, images
from kubette.machines import client, launch, spec
from kubette.stdx import go_yaml

LABELS = dict.fromkeys(
    ("node-role.kubernetes.io/control-plane", "node.kubernetes.io/exclude-from-external-load-balancers"), ""
)


def unit_texts() -> dict[str, str]:
    """The units of `systemd/hard-way/`, by name."""
    return {path.name: path.read_text() for path in (shipped_files.UNITS / "hard-way").glob("*.service")}


def addon(name: str, values: dict[str, str]) -> list[dict[str, Any]]:
    """The objects of `manifests/addons/<name>.yaml` with `values` filled in."""
    text = (shipped_files.MANIFESTS / "addons" / f"{name}.yaml").read_text()
    return [document for document in go_yaml.load_all(Template(text).substitute(values)) if document]


class HardWay(BringUp):
    """One run of `kubette up --style systemd`."""

    def run(self, api_socket: socket.socket) -> None:
        """Everything up to Ready nodes. Raises PhaseError."""
        if not self.cluster.initialized:
            with self._progress.phase("Writing certificates, kubeconfigs and units"):
                self._write_machines()
        self._put_programs()
        with self._progress.phase(f"Starting machines: {', '.join(m.name for m in self.cluster.machines)}"):
            launch.start(self._cluster_dir, self.cluster, api_socket)
            api_socket.close()
            self._start_machines()
        self._write_kubeconfig()
        self._wait_api()
        with client.Control(self._cluster_dir) as control:
            control.call("ReloadGateway")
        if len(self.cluster.joined) < len(self.cluster.machines):
            with self._progress.phase("Applying RBAC for the API server, CoreDNS, labels of the control plane"):
                self._apply()
        self._offer_storage()
        self._wait_ready()

    def _write_machines(self) -> None:
        from kubette.cluster.provision import hard_way_certificates

        pairs = hard_way_certificates.issue(self.cluster, datetime.datetime.now(datetime.UTC))
        units = unit_texts()
        encryption_key = secrets.token_bytes(32)
        for machine in self.cluster.machines:
            tree = hard_way_files.tree(
                self.cluster, machine, pairs, units, kubeadm_config.audit_policy(), encryption_key
            )
            tree_writer.write(self._cluster_dir.machine_root(machine.name), tree)
        self._remember(initialized=True)

    def _put_programs(self) -> None:
        """The programs where the units look for them; anew at each start, since our own may have moved.

        What a user has put there stays.
        """
        for machine in self.cluster.machines:
            root = self._cluster_dir.machine_root(machine.name)
            made = hard_way_files.Tree()
            for name in hard_way_files.programs_of(machine):
                path = root / "usr/local/bin" / name
                target = programs.PROGRAMS[name]
                inside = root / str(path.readlink()).lstrip("/") if path.is_symlink() else path
                if not inside.exists() or programs.is_script_of(inside.read_bytes(), target):
                    made.add(f"usr/local/bin/{name}", programs.script(target, sys.executable), 0o755)
            tree_writer.write(root, made)

    def _apply(self) -> None:
        try:
            asyncio.run(self._apply_objects())
        except rest.FAILURES as error:
            raise PhaseError(
                "kube-apiserver", f"cannot write the cluster's first objects: {error or type(error).__name__}", []
            ) from error
        self._remember(joined=tuple(m.name for m in self.cluster.machines))

    async def _apply_objects(self) -> None:
        coredns = {
            "image": images.coredns(self.cluster.kubernetes_version),
            "dns_domain": spec.DNS_DOMAIN,
            "dns_ip": spec.DNS_ADDRESS,
        }
        addons = [addon(name, {}) for name in ("kube-apiserver-to-kubelet", "network-policies", "storage-class")]
        objects = [*addon("coredns", coredns), *(each for found in addons for each in found)]
        async with cluster_api.connect(self._cluster_dir.kubeconfig) as api:
            await cluster_api.retried(lambda: cluster_api.ensure_all(api, objects))
            # A kubelet may not give itself these labels (NodeRestriction).
            for machine in self.cluster.control_planes:
                await cluster_api.retried(functools.partial(_label, api, machine.name), READY_TIMEOUT_S)

    def _remember(self, **changes: Any) -> None:
        self.cluster = dataclasses.replace(self.cluster, **changes)
        self._cluster_dir.save(self.cluster)


async def _label(api: rest.Client, node: str) -> None:
    await api.patch(resources.NODES, "", node, {"metadata": {"labels": LABELS}}, rest.PatchType.MERGE)
