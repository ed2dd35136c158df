"""The phases of `kubette up`, which boot the machines and run `kubeadm init` and `kubeadm join` on them."""

import contextlib
import dataclasses
import datetime
import secrets
import socket
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubette.cluster import stall
from kubette.cluster.access import admin_kubeconfig, journal, kubeconfig_file
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import CommandError, PhaseError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import (
    default_storage,
    external_etcd,
    kubeadm_config,
    kubeadm_patches,
    leader_leases,
    node_labels,
    readiness,
    spare_keys,
    tree_writer,
)
from kubette.cluster.provision.hard_way_files import Tree
from kubette.kubeadm.bootstrap import tokens
from kubette.kubeadm.certificates import pki
from kubette.machines import client, errors, layout, spec
from kubette.machines.disk import clocks
from kubette.machines.isolation import processes
from kubette.machines.supervision import launch
from kubette.stdx import go_yaml, input_files, patience
from kubette.stdx.clock import SYSTEM_CLOCK

TOKEN_TTL_S = 3600
READY_TIMEOUT_S = 240.0
API_TIMEOUT_S = 120.0
UPLOAD_CONFIG = "root/kubeadm-upload-certs.yaml"
ROOT_KUBECONFIG = "kubeconfig of root"
# what kubeadm tells its user to do
KUBECTL_FOR_ROOT = "mkdir -p /root/.kube && cp /etc/kubernetes/admin.conf /root/.kube/config"


def ca_hash(ca_pem: bytes) -> str:
    """Return the pin of the cluster's CA (RFC 7469: its public key). During a rotation there are two, with a comma."""
    return ",".join(map(pki.public_key_hash, pki.certificates_in(ca_pem)))


def init_command(cluster: spec.Cluster) -> list[str]:
    """Return the `kubeadm init` of the first control plane."""
    return [
        "kubeadm",
        "init",
        f"--config=/{kubeadm_config.CONFIG}",
        *(["--upload-certs"] if cluster.uses_load_balancer else []),
    ]


def ignoring_flags(cluster: spec.Cluster, machine: spec.Machine, *, has_begun: bool) -> list[str]:
    """Return the flag that passes over the checks which the user's own settings, or an earlier attempt, would fail."""
    if has_begun:
        return ["--ignore-preflight-errors=all"]
    checks = []
    if machine.role == "control-plane" and (machine.cpus or machine.memory_bytes):
        checks += ["NumCPU", "Mem"]
    if "failCgroupV1" in str(kubeadm_config.patches_of(cluster, machine)):
        checks.append("SystemVerification")
    return [f"--ignore-preflight-errors={','.join(checks)}"] if checks else []


def join_command(cluster: spec.Cluster, machine: spec.Machine, token: str, pin: str, certificate_key: str) -> list[str]:
    """Return the `kubeadm join` of any other machine."""
    if kubeadm_config.joins_by_file(cluster, machine):
        return ["kubeadm", "join", f"--config=/{kubeadm_config.CONFIG}"]
    command = [
        "kubeadm",
        "join",
        cluster.endpoint,
        f"--token={token}",
        f"--discovery-token-ca-cert-hash={pin}",
        f"--node-name={machine.name}",
    ]
    if machine.role == "control-plane":
        command += [
            "--control-plane",
            f"--certificate-key={certificate_key}",
            f"--apiserver-advertise-address={machine.address}",
        ]
    return command


def join_order(cluster: spec.Cluster, machines: Sequence[spec.Machine]) -> list[list[spec.Machine]]:
    """Return the groups of machines that join at the same time.

    etcd accepts a further member only five seconds after the last one has connected. So the first of several members
    gets the processor to itself, and all other machines do their work during that wait.
    """
    members = [m for m in machines if m.role == "control-plane" and not cluster.external_etcd]
    if len(members) < 2:
        return [list(machines)]
    return [[members[0]], [m for m in machines if m is not members[0]]]


class BringUp:
    """One run of `kubette up`. Each phase can be told to go on where an earlier run stopped."""

    def __init__(self, cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress) -> None:
        self._cluster_dir = cluster_dir
        self.cluster = cluster
        self._progress = progress
        self._has_worked = cluster.is_set_up
        self._token = tokens.new()
        self._certificate_key = secrets.token_hex(32)
        self._token_is_known = False
        self._pids: dict[str, int] = {}
        self._started: dict[str, float] = {}
        self._spare_keys: spare_keys.SpareKeys | None = None

    def run(self, api_socket: socket.socket) -> None:
        """Run all phases until the nodes are Ready. Raises PhaseError."""
        with contextlib.closing(self):
            self.boot(api_socket)
            self.start_control_plane()
            self.start_nodes(joins=True)

    def close(self) -> None:
        if self._spare_keys:
            self._spare_keys.close()
            self._spare_keys = None

    def boot(self, api_socket: socket.socket) -> None:
        """Start the supervisor and the machines."""
        names = ", ".join(m.name for m in self.cluster.machines)
        if not (self.cluster.initialized or self.cluster.by_hand):
            joining = len(self.cluster.control_planes) - 1
            count = spare_keys.FOR_INIT + joining * spare_keys.FOR_JOINING_CONTROL_PLANE
            self._spare_keys = spare_keys.SpareKeys(count)
            for machine in self.cluster.machines:
                self.prepare(machine)
        if self.cluster.external_etcd and not self.cluster.initialized:
            with self._progress.phase(
                f"Writing certificates and the unit of etcd for {self.cluster.external_etcd.name}"
            ):
                self._write_external_etcd(self.cluster.external_etcd)
        with self._progress.phase(f"Starting machines: {names}"):
            launch.start(self._cluster_dir, self.cluster, api_socket)
            api_socket.close()
            self.power_on()
            if not (self._has_worked and self.cluster.joined):  # Otherwise no kubeadm follows.
                self._wait_runtimes([m for m in self.cluster.nodes if m.name in self._pids])

    def power_on(self) -> None:
        """Start the machines that are off."""
        newcomers = self.cluster.unjoined if self.cluster.is_set_up else ()
        self._start_machines([m for m in self.cluster.machines if m not in newcomers])
        for machine in newcomers:
            # etcd may already count on its vote. But if it cannot boot, only its addition should fail.
            with contextlib.suppress(PhaseError):
                self._start_machines([machine])

    def start_control_plane(self) -> None:
        """Set up the first control plane, or wait for the API of a cluster that has one."""
        if self.cluster.by_hand:
            return
        if self.cluster.initialized:
            self._write_kubeconfig()
            self._wait_api()
        else:
            self._initialize()

    def start_nodes(self, joins: bool) -> None:
        """Wait until the nodes are Ready. With `joins`, the machines that are not nodes yet are joined first."""
        if self.cluster.by_hand:
            return
        if joins and self.cluster.unjoined:
            self._start_machines(self.cluster.unjoined)
            self._admit(self.cluster.unjoined, self._offer_storage, self._has_joined)
        else:
            self._offer_storage()
        nodes = [m for m in self.cluster.staying if m.name in self.cluster.joined and not m.found.is_reset]
        self._wait_ready(nodes, may_stall=not joins)

    def wait_restarted(self, machine: spec.Machine) -> None:
        """Wait until the node of a machine that has been switched on again is Ready."""
        self._start_machines([machine])
        self._wait_ready([machine], may_stall=True)

    def prepare(self, machine: spec.Machine) -> None:
        """Write what a machine of `self.cluster` needs on its disk before its first boot."""
        if self.cluster.by_hand:
            return
        made = Tree()
        # The policy is on every machine, since any may become a control plane.
        made.add(kubeadm_config.AUDIT_POLICY, kubeadm_config.audit_policy())
        for path, patch in kubeadm_patches.files(kubeadm_config.patches_of(self.cluster, machine)):
            made.add_yaml(path, patch)
        tree_writer.write(self._cluster_dir.machine_root(machine.name), made)

    def extend(self, machines: Sequence[spec.Machine]) -> None:
        """Make prepared machines Ready nodes of the running cluster. This goes on where an earlier call stopped."""
        with self._progress.phase(f"Starting machines: {', '.join(m.name for m in machines)}"):
            self._start_machines(machines)
            self._wait_runtimes(machines)
        if self.cluster.by_hand:
            return
        # A machine counts as joined only when it is Ready, because every later start waits for the joined ones.
        self._admit(machines, lambda: None, lambda _: None)
        self._wait_ready(machines)
        for machine in machines:
            self._has_joined(machine)

    def _write_configuration(self, machine: spec.Machine, path: str) -> None:
        """Write the file for `kubeadm init`, with this run's token."""
        made = Tree()
        documents = kubeadm_config.configuration(self.cluster, self._token, self._certificate_key, machine)
        made.add(path, yaml.safe_dump_all(documents, sort_keys=False), 0o600)
        tree_writer.write(self._cluster_dir.machine_root(machine.name), made)

    def _write_join_configuration(self, machine: spec.Machine, pin: str) -> None:
        made = Tree()
        made.add_yaml(
            kubeadm_config.CONFIG,
            kubeadm_config.join_configuration(self.cluster, machine, self._token, pin, self._certificate_key),
            0o600,
        )
        tree_writer.write(self._cluster_dir.machine_root(machine.name), made)

    def _write_external_etcd(self, machine: spec.Machine) -> None:
        """Write the files of an external etcd before the machines boot, so that the first boot is like any other."""
        root = self._cluster_dir.machine_root(machine.name)
        pairs = external_etcd.issue(machine, datetime.datetime.fromtimestamp(SYSTEM_CLOCK.host_wall(), datetime.UTC))
        for each in self.cluster.control_planes:
            tree_writer.write(self._cluster_dir.machine_root(each.name), external_etcd.control_plane_tree(pairs))
        tree_writer.write(root, external_etcd.etcd_tree(machine, pairs, external_etcd.unit_text()))

    def _start_machines(self, machines: Sequence[spec.Machine]) -> None:
        """Start those of the machines that are off, and note the PID 1 of every machine that runs."""
        names = {machine.name for machine in machines}
        with client.Control(self._cluster_dir) as control:
            # An interrupted command may have left a machine in the middle of its boot.
            for name in names:
                control.call("WaitMachine", name=name)
            statuses = control.status()["machines"]
            off = [status["name"] for status in statuses if status["name"] in names and status["state"] == "off"]
            for name in off:
                control.send("StartMachine", name=name)
            failures = []
            for _ in off:
                try:
                    statuses.append(control.result(control.receive()))
                except errors.ControlError as error:
                    failures.append(error)
        if failures:
            raise PhaseError("machine", str(failures[0]), []) from failures[0]
        for status in statuses:
            if status["state"] == "running":
                name = status["name"]
                self._pids[name] = status["pid"]
                # The machine's own clock counts, because its leases use that time.
                self._started[name] = clocks.read(self._cluster_dir, name).wall_at(status["startedAt"])
        if late := sorted(names - self._pids.keys()):
            raise PhaseError("machine", f'machine "{late[0]}" is not running; "kubette status" shows its state', [])

    def _sponsor(self) -> spec.Machine:
        """Return a running control plane, on which the commands that admit another machine are typed."""
        for machine in self.cluster.servers:
            if machine.name in self._pids and machine.name not in self.cluster.leaving:
                return machine
        raise PhaseError("machine", 'no control plane is running; "kubette machine start NAME" starts one', [])

    def _processes(self) -> Iterator[int]:
        for init_pid in self._pids.values():
            yield from processes.of_machine(init_pid)

    def _patience(self, limit_s: float, may_stall: bool) -> tuple[float, patience.Processes]:
        """Return a wait's limit, and the processes whose work stretches it."""
        if may_stall:
            return stall.limit_s(self.cluster), stall.components(self._cluster_dir)
        return limit_s, self._processes

    def _wait_api(self) -> None:
        with self._progress.phase("Starting the control plane"):
            kubeconfig = self._kubeconfig()
            failure = readiness.wait_api(kubeconfig, *self._patience(API_TIMEOUT_S, self._has_worked))
            if failure:
                raise PhaseError("kube-apiserver", f"the API server did not respond in time: {failure}", [])
            leader_leases.release(kubeconfig, self._started_by_node(self.cluster.machines))

    def _started_by_node(self, machines: Sequence[spec.Machine]) -> dict[str, float]:
        return {m.node_name: self._started[m.name] for m in machines if m.name in self._started}

    def _kubeconfig(self) -> Path:
        try:
            return admin_kubeconfig.of_cluster(self._cluster_dir, self.cluster)
        except CommandError as error:
            raise PhaseError("kubeconfig", str(error), []) from None

    def _wait_runtimes(self, machines: Sequence[spec.Machine]) -> None:
        """Wait for the container runtimes, because kubeadm's preflight checks connect to them."""
        if self.cluster.is_bare:
            return
        with Batch() as batch:
            for machine in machines:
                self._start_on(batch, machine, "containerd", ["systemctl", "start", "containerd.service"])
            batch.wait_all()

    def _batch_start(self, batch: Batch, machine: spec.Machine, command: list[str], keys: int) -> None:
        """Start kubeadm on a machine, with up to `keys` of the keys that were generated ahead."""
        log = self._cluster_dir.root / "logs" / f"kubeadm-{machine.name}.log"
        with pki.spare_keys(self._spare_keys.take(keys) if self._spare_keys else ()):
            batch.start(machine.name, self._pids[machine.name], " ".join(command[:2]), command, log)

    def _initialize(self) -> None:
        first = self.cluster.control_planes[0]
        with self._progress.phase(f"Starting the control plane: kubeadm init on {first.name}"), Batch() as batch:
            self._write_configuration(first, kubeadm_config.CONFIG)
            ignoring = ignoring_flags(self.cluster, first, has_begun=self._has_begun(first))
            self._batch_start(batch, first, init_command(self.cluster) + ignoring, spare_keys.FOR_INIT)
            batch.wait_all()
            self._token_is_known = True
            self._start_on(batch, first, ROOT_KUBECONFIG, [KUBECTL_FOR_ROOT])
            batch.wait_all()
            self._write_kubeconfig()
            node_labels.apply(self._cluster_dir.kubeconfig, first.name, node_labels.of_first(self.cluster))
            self._remember(initialized=True, joined=(first.name,))
            with client.Control(self._cluster_dir) as control:
                control.call("ReloadGateway")

    def _start_on(self, batch: Batch, machine: spec.Machine, title: str, command: Sequence[str]) -> None:
        batch.start(machine.name, self._pids[machine.name], title, command, self._cluster_dir.up_log)

    def _admit(
        self, machines: Sequence[spec.Machine], meanwhile: Callable[[], None], joined: Callable[[spec.Machine], None]
    ) -> None:
        """Join the machines, and call `meanwhile` while they do.

        This uses no thread, because a child that is forked during a thread's TLS handshake inherits held locks.
        """
        with self._progress.phase(f"Joining: {', '.join(m.name for m in machines)}"), Batch() as batch:
            pin = ca_hash(kubeconfig_file.ca_certificate(go_yaml.load(input_files.read(self._cluster_dir.kubeconfig))))
            self._make_secrets_known(batch, machines)
            *earlier, last = join_order(self.cluster, machines)
            for group in earlier:
                self._start_joins(batch, group, pin)
                self._finish_joins(batch, joined)
            self._start_joins(batch, last, pin)
            meanwhile()
            self._finish_joins(batch, joined)

    def _start_joins(self, batch: Batch, machines: Sequence[spec.Machine], pin: str) -> None:
        for machine in machines:
            if kubeadm_config.joins_by_file(self.cluster, machine):
                self._write_join_configuration(machine, pin)
            command = join_command(self.cluster, machine, self._token, pin, self._certificate_key)
            keys = spare_keys.FOR_JOINING_CONTROL_PLANE if machine.role == "control-plane" else 0
            self._batch_start(batch, machine, command + self._resuming_flags(machine), keys)

    def _finish_joins(self, batch: Batch, joined: Callable[[spec.Machine], None]) -> None:
        while one := batch.wait_any():
            if one.title == ROOT_KUBECONFIG:
                continue
            machine = self.cluster.machine(one.machine)
            node_labels.apply(self._cluster_dir.kubeconfig, machine.name, machine.labels)
            joined(machine)
            if machine.role == "control-plane":
                self._start_on(batch, machine, ROOT_KUBECONFIG, [KUBECTL_FOR_ROOT])

    def _resuming_flags(self, machine: spec.Machine) -> list[str]:
        """Return the flags with which `kubeadm join` goes on after an interrupted one. Its other phases can repeat."""
        directory = self._cluster_dir.machine_root(machine.name) / "etc/kubernetes"
        if (directory / "kubelet.conf").exists():
            return [*ignoring_flags(self.cluster, machine, has_begun=True), "--skip-phases=kubelet-start"]
        return ignoring_flags(self.cluster, machine, has_begun=self._has_begun(machine))

    def _has_begun(self, machine: spec.Machine) -> bool:
        """Return whether an earlier kubeadm has got past its preflight checks on the machine."""
        return (self._cluster_dir.machine_root(machine.name) / "etc/kubernetes/pki/ca.crt").exists()

    def _offer_storage(self) -> None:
        """Create the default StorageClass once. It needs no node, so this can run while the machines join."""
        if not self.cluster.has_storage:
            default_storage.offer(self._cluster_dir.kubeconfig, self.cluster.load_balancer_address)
            self._remember(has_storage=True)
        else:
            default_storage.complete(self._cluster_dir.kubeconfig)

    def _has_joined(self, machine: spec.Machine) -> None:
        joined = {*self.cluster.joined, machine.name}
        self._remember(joined=tuple(m.name for m in self.cluster.machines if m.name in joined))

    def _make_secrets_known(self, batch: Batch, machines: Sequence[spec.Machine]) -> None:
        """Register this run's token and certificate key with the cluster, unless its `kubeadm init` has done so."""
        if self._token_is_known:
            return
        sponsor = self._sponsor()
        self._type(batch, sponsor, "kubeadm token create", self._token, f"--ttl={self._token_ttl_s(sponsor)}s")
        if all(machine.role != "control-plane" for machine in machines):
            return
        # Without a file, this phase assumes a stacked etcd.
        self._write_configuration(sponsor, UPLOAD_CONFIG)
        try:
            self._type(
                batch, sponsor, "kubeadm init phase upload-certs", "--upload-certs", f"--config=/{UPLOAD_CONFIG}"
            )
        finally:
            (self._cluster_dir.machine_root(sponsor.name) / UPLOAD_CONFIG).unlink(missing_ok=True)

    def _token_ttl_s(self, sponsor: spec.Machine) -> int:
        """Return a token TTL that allows for clock skew. The sponsor sets the expiry, but any server may check it."""
        latest = max(clocks.now(self._cluster_dir, server.name) for server in self.cluster.servers)
        return TOKEN_TTL_S + round(latest - clocks.now(self._cluster_dir, sponsor.name))

    def _type(self, batch: Batch, machine: spec.Machine, command: str, *arguments: str) -> None:
        """Run a command to its end. An error names it without the arguments, which may be secret."""
        self._start_on(batch, machine, command, [*command.split(), *arguments])
        batch.wait_all()

    def _wait_ready(self, machines: Sequence[spec.Machine], may_stall: bool = False) -> None:
        needs_network = self.cluster.has_default_cni
        with self._progress.phase(f"Waiting for the nodes to {'be Ready' if needs_network else 'register'}"):
            limit_s, working = self._patience(READY_TIMEOUT_S, may_stall)
            started = self._started_by_node(machines)
            if missing := readiness.wait_nodes(self._kubeconfig(), started, limit_s, working, needs_network):
                first = next(machine for machine in machines if machine.node_name == missing[0])
                raise PhaseError(
                    f"kubelet on {first.name}",
                    f"nodes not Ready in time: {', '.join(missing)}",
                    journal.tail(self._cluster_dir.machine_root(first.name), "kubelet"),
                )

    def _remember(self, **changes: Any) -> None:
        self.cluster = dataclasses.replace(self.cluster, **changes)
        self._cluster_dir.save(self.cluster)

    def _write_kubeconfig(self) -> None:
        admin_kubeconfig.write(self._cluster_dir, self.cluster)
