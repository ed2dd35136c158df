"""The phases of `kubette up`: machines, then `kubeadm init` and `kubeadm join` on them, in the same way as
`kubette ssh`.
"""

import dataclasses
import datetime
import hashlib
import secrets
import socket
import string
from collections.abc import Callable, Iterator

import yaml

from kubette.cluster.access import journal, kubeconfig_file
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import PhaseError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import (
    default_storage,
    external_etcd,
    kubeadm_config,
    leader_leases,
    readiness,
    tree_writer,
)
from kubette.cluster.provision.hard_way_files import Tree
from kubette.machines import client, clocks, launch, layout, processes, spec
from kubette.stdx import go_yaml

READY_TIMEOUT_S = 240.0
API_TIMEOUT_S = 120.0
ROOT_KUBECONFIG = "kubeconfig of root"
# what kubeadm tells its user to do
KUBECTL_FOR_ROOT = "mkdir -p /root/.kube && cp /etc/kubernetes/admin.conf /root/.kube/config"


def new_token() -> str:
    """A bootstrap token: six characters and sixteen."""
    letters = string.ascii_lowercase + string.digits
    return (
        "".join(secrets.choice(letters) for _ in range(6)) + "." + "".join(secrets.choice(letters) for _ in range(16))
    )


def ca_hash(ca_pem: bytes) -> str:
    """The pin of the cluster's CA (RFC 7469: its public key)."""
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    key = x509.load_pem_x509_certificate(ca_pem).public_key()
    return "sha256:" + hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()


def init_command(cluster: spec.Cluster) -> list[str]:
    """`kubeadm init` for the first control plane."""
    return [
        "kubeadm",
        "init",
        f"--config=/{kubeadm_config.CONFIG}",
        *(["--upload-certs"] if len(cluster.control_planes) > 1 else []),
    ]


def join_command(cluster: spec.Cluster, machine: spec.Machine, token: str, pin: str, certificate_key: str) -> list[str]:
    """`kubeadm join` for any other machine."""
    if not cluster.workers:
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


class BringUp:
    """One run of `kubette up`. Each phase can be told to go on where an earlier run stopped."""

    def __init__(self, cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress) -> None:
        self._cluster_dir = cluster_dir
        self.cluster = cluster
        self._progress = progress
        self._token = new_token()
        self._certificate_key = secrets.token_hex(32)
        self._token_is_known = False
        self._pids: dict[str, int] = {}
        self._started: dict[str, float] = {}

    def run(self, api_socket: socket.socket) -> None:
        """Everything up to Ready nodes. Raises PhaseError."""
        names = ", ".join(m.name for m in self.cluster.machines)
        if not (self.cluster.initialized or self.cluster.by_hand):
            self._write_configuration()
        if self.cluster.external_etcd and not self.cluster.initialized:
            with self._progress.phase(
                f"Writing certificates and the unit of etcd for {self.cluster.external_etcd.name}"
            ):
                self._write_external_etcd(self.cluster.external_etcd)
        with self._progress.phase(f"Starting machines: {names}"):
            launch.start(self._cluster_dir, self.cluster, api_socket)
            api_socket.close()
            self._start_machines()
            self._wait_runtimes()
        if self.cluster.by_hand:
            return
        if self.cluster.initialized:
            self._write_kubeconfig()
            self._wait_api()
        else:
            self._initialize()
        self._join(self._offer_storage)
        self._wait_ready()

    def _write_configuration(self) -> None:
        """What kubeadm and the API servers read; the policy is on every machine,
        since any may become a control plane.
        """
        for machine in self.cluster.machines:
            made = Tree()
            made.add(kubeadm_config.AUDIT_POLICY, kubeadm_config.audit_policy())
            if machine == self.cluster.control_planes[0]:
                documents = kubeadm_config.configuration(self.cluster, self._token, self._certificate_key)
                made.add(kubeadm_config.CONFIG, yaml.safe_dump_all(documents, sort_keys=False), 0o600)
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
        """Before they have power: then its first boot is a boot like any other, and kubeadm finds what it asks for."""
        root = self._cluster_dir.machine_root(machine.name)
        pairs = external_etcd.issue(machine, datetime.datetime.now(datetime.UTC))
        for each in self.cluster.control_planes:
            tree_writer.write(self._cluster_dir.machine_root(each.name), external_etcd.control_plane_tree(pairs))
        tree_writer.write(root, external_etcd.etcd_tree(machine, pairs, external_etcd.unit_text()))

    def _start_machines(self) -> None:
        with client.Control(self._cluster_dir) as control:
            for machine in self.cluster.machines:
                control.send("StartMachine", name=machine.name)
            for _ in self.cluster.machines:
                try:
                    status = control.result(control.receive())
                except client.ControlError as error:
                    raise PhaseError("machine", str(error), []) from error
                self._pids[status["name"]] = status["pid"]
                # as its leases tell it
                self._started[status["name"]] = clocks.read(self._cluster_dir, status["name"]).wall_at(
                    status["startedAt"]
                )

    def _processes(self) -> Iterator[int]:
        for init_pid in self._pids.values():
            yield from processes.of_machine(init_pid)

    def _wait_api(self) -> None:
        with self._progress.phase("Starting the control plane"):
            failure = readiness.wait_api(self._cluster_dir.kubeconfig, API_TIMEOUT_S, self._processes)
            if failure:
                raise PhaseError("kube-apiserver", f"the API server did not answer in time: {failure}", [])
            leader_leases.release(self._cluster_dir.kubeconfig, self._started)

    def _wait_runtimes(self) -> None:
        """kubeadm's preflight asks the container runtime: the machines are up when theirs is."""
        with Batch() as batch:
            for machine in self.cluster.nodes:
                command = ["systemctl", "start", "containerd.service"]
                batch.start(
                    machine.name,
                    self._pids[machine.name],
                    "containerd",
                    command,
                    self._cluster_dir.root / "logs" / "up.log",
                )
            batch.wait_all()

    def _batch_start(self, batch: Batch, machine: spec.Machine, command: list[str]) -> None:
        log = self._cluster_dir.root / "logs" / f"kubeadm-{machine.name}.log"
        batch.start(machine.name, self._pids[machine.name], " ".join(command[:2]), command, log)

    def _initialize(self) -> None:
        first = self.cluster.control_planes[0]
        with self._progress.phase(f"Starting the control plane: kubeadm init on {first.name}"), Batch() as batch:
            self._batch_start(batch, first, init_command(self.cluster))
            batch.wait_all()
            self._token_is_known = True
            self._prepare_root(batch, first)
            batch.wait_all()
            self.cluster = dataclasses.replace(self.cluster, initialized=True, joined=(first.name,))
            self._cluster_dir.save(self.cluster)
            self._write_kubeconfig()
            with client.Control(self._cluster_dir) as control:
                control.call("ReloadGateway")

    def _prepare_root(self, batch: Batch, machine: spec.Machine) -> None:
        """kubectl works for root on a control plane."""
        batch.start(
            machine.name,
            self._pids[machine.name],
            ROOT_KUBECONFIG,
            [KUBECTL_FOR_ROOT],
            self._cluster_dir.root / "logs" / "up.log",
        )

    def _join(self, meanwhile: Callable[[], None]) -> None:
        """All at once, and `meanwhile` here. The control planes agree among themselves on who joins etcd next: it takes
        one learner at a time.

        No thread does it: a program that is forked while a thread is in the middle of a TLS handshake may wait for its
        locks for ever.
        """
        missing = [m for m in self.cluster.nodes if m.name not in self.cluster.joined]
        if not missing:
            meanwhile()
            return
        with self._progress.phase(f"Joining: {', '.join(m.name for m in missing)}"), Batch() as batch:
            pin = ca_hash(kubeconfig_file.ca_certificate(go_yaml.load(self._cluster_dir.kubeconfig.read_bytes())))
            self._make_token_known(batch)
            for machine in missing:
                if not self.cluster.workers:
                    self._write_join_configuration(machine, pin)
                self._batch_start(
                    batch, machine, join_command(self.cluster, machine, self._token, pin, self._certificate_key)
                )
            meanwhile()
            while one := batch.wait_any():
                if one.title == ROOT_KUBECONFIG:
                    continue
                machine = self.cluster.machine(one.machine)
                self._has_joined(machine)
                if machine.role == "control-plane":
                    self._prepare_root(batch, machine)

    def _offer_storage(self) -> None:
        """While the machines join: it needs no node."""
        if not self.cluster.has_storage:
            default_storage.offer(self._cluster_dir.kubeconfig)
            self.cluster = dataclasses.replace(self.cluster, has_storage=True)
            self._cluster_dir.save(self.cluster)

    def _has_joined(self, machine: spec.Machine) -> None:
        joined = {*self.cluster.joined, machine.name}
        self.cluster = dataclasses.replace(
            self.cluster, joined=tuple(m.name for m in self.cluster.machines if m.name in joined)
        )
        self._cluster_dir.save(self.cluster)

    def _make_token_known(self, batch: Batch) -> None:
        """An `up` that goes on where an interrupted one stopped has a token that the cluster does not know yet."""
        if self._token_is_known:
            return
        first = self.cluster.control_planes[0]
        command = ["kubeadm", "token", "create", self._token]
        batch.start(
            first.name,
            self._pids[first.name],
            "kubeadm token create",
            command,
            self._cluster_dir.root / "logs" / "up.log",
        )
        batch.wait_all()

    def _wait_ready(self) -> None:
        with self._progress.phase("Waiting for the nodes to be Ready"):
            started = {m.name: self._started[m.name] for m in self.cluster.nodes}
            missing = readiness.wait_nodes(self._cluster_dir.kubeconfig, started, READY_TIMEOUT_S, self._processes)
            if missing:
                raise PhaseError(
                    f"kubelet on {missing[0]}",
                    f"nodes not Ready in time: {', '.join(missing)}",
                    journal.tail(self._cluster_dir.machine_root(missing[0]), "kubelet"),
                )

    def _write_kubeconfig(self) -> None:
        kubeconfig_file.of_cluster(self._cluster_dir, self.cluster)
