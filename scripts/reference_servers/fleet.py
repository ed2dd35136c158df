"""Starts and removes a set of servers. Its directory holds their disks, their SSH key and the list of their cgroups."""

import re
import shlex
import shutil
import subprocess
import time
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from emulated_hosts.commands import BuildError, run
from reference_servers import cgroups, software

HERE = Path(__file__).parent
# This file also marks a directory as ours.
CGROUP_LIST = "server-cgroups"
# RFC 5737 reserves this network for documentation, so it overlaps no cluster's pods or Services.
NETWORK = "198.51.100"
BOOT_S_MAX = 120
# ssh reaches the servers through the network namespace of the switch. Once that has gone, it connects to nothing.
SSH_CONFIG = """Host server?
    User root
    IdentityFile {directory}/key
    IdentitiesOnly yes
    UserKnownHostsFile {directory}/known_hosts
    BatchMode yes
    ConnectTimeout 20
    ServerAliveInterval 10
    ProxyCommand bash {directory}/host.sh connect {network} %h
"""
INIT = """set -e
kubeadm init --kubernetes-version "$(kubeadm version --output=short)" --pod-network-cidr 10.244.0.0/16 {flags}
install -D --mode=600 /etc/kubernetes/admin.conf ~/.kube/config
"""
# This key only carries the certificates from one server to the next, in a network that nobody else can reach.
CERTIFICATE_KEY = f"--certificate-key {'0' * 64}"
HA_FLAGS = f"--control-plane-endpoint loadbalancer:8443 --upload-certs {CERTIFICATE_KEY}"
AWAIT_CLUSTER = """set -e
kubectl wait nodes --all --for=condition=Ready --timeout=5m
kubectl --namespace=kube-system rollout status daemonset/kube-proxy deployment/coredns --timeout=5m
"""


def start(directory: Path, count: int, programs: Sequence[Path] = ()) -> list[str]:
    """Boot new servers, and return their names when they are ready for kubeadm. See `software.build` for `programs`."""
    _check_new(directory)
    print("Preparing the disks. The first time, that takes several minutes.", flush=True)
    kubernetes, debian = software.build(programs)
    names = [f"server{number}" for number in range(1, count + 1)]
    directory.mkdir(parents=True, exist_ok=True)
    directory.chmod(0o700)
    # The list comes first, so that `down` finds everything wherever this function is interrupted.
    groups = cgroups.choose(f"servers-{uuid.uuid4().hex[:12]}")
    (directory / CGROUP_LIST).write_text("".join(f"{group}\n" for group in groups))
    (directory / "kubernetes").symlink_to(kubernetes)
    (directory / "debian").symlink_to(debian)
    shutil.copy(HERE / "host.sh", directory)
    shutil.copytree(HERE / "guest", directory / "guest")
    _write_ssh_files(directory)
    print(f"Booting {', '.join(names)}.", flush=True)
    with (directory / "boot.log").open("a") as log:
        command = ["bash", str(directory / "host.sh"), "start", NETWORK, *names]
        switch = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    for name in names:
        _wait_for_boot(directory, name, switch)
    return names


def _check_new(directory: Path) -> None:
    if (directory / CGROUP_LIST).exists():
        raise BuildError(f"cannot use {directory}: it has servers, which `scripts/servers down {directory}` removes")
    if directory.exists() and any(directory.iterdir()):
        raise BuildError(f"cannot use {directory}: it is not empty")
    if not re.fullmatch(r"[\w/.+@-]+", str(directory)):
        raise BuildError(f"cannot use {shlex.quote(str(directory))}: ssh needs a path without special characters")


def _write_ssh_files(directory: Path) -> None:
    for name in ("key", "host_key"):
        run(["ssh-keygen", "-t", "ed25519", "-N", "", "-C", "servers", "-f", directory / name])
    (directory / "known_hosts").write_text(f"server?,{NETWORK}.* {(directory / 'host_key.pub').read_text()}")
    (directory / "ssh_config").write_text(SSH_CONFIG.format(directory=directory, network=NETWORK))


def _wait_for_boot(directory: Path, name: str, switch: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + BOOT_S_MAX
    while True:
        try:
            run(ssh_command(directory, name, "systemctl start containerd"))
            return
        except BuildError as error:
            if switch.poll() is not None or time.monotonic() > deadline:
                raise BuildError(f"cannot boot {name}: {error}\n{(directory / 'boot.log').read_text()}") from None
        time.sleep(0.5)


def _run_on_each(directory: Path, names: list[str], command: str) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(run, [ssh_command(directory, name, command) for name in names]))


def make_cluster(directory: Path, names: list[str], control_planes: int = 1) -> None:
    """Make the first servers control planes and the others their workers."""
    first = names[0]
    print("Running kubeadm.", flush=True)
    run(ssh_command(directory, first, INIT.format(flags=HA_FLAGS if control_planes > 1 else "")))
    join = run(ssh_command(directory, first, "kubeadm token create --print-join-command")).strip()
    for name in names[1:control_planes]:  # etcd takes one new member at a time.
        run(ssh_command(directory, name, f"{join} --control-plane {CERTIFICATE_KEY}"))
    _run_on_each(directory, names[control_planes:], join)
    _run_on_each(directory, names, "systemctl enable --now pod-network")
    run(ssh_command(directory, first, AWAIT_CLUSTER))


def ssh_command(directory: Path, name: str, *command: str) -> list[str]:
    if name not in [path.name for path in directory.glob("server[1-9]")]:
        raise BuildError(f"cannot find the server {name!r} in {directory}")
    return ["ssh", "-F", str(directory / "ssh_config"), "--", name, *command]


def remove(directory: Path) -> None:
    if not directory.exists():
        return
    listing = directory / CGROUP_LIST
    if listing.exists():
        cgroups.remove([Path(line) for line in listing.read_text().splitlines()])
        # The list goes last, so that an interrupted removal can be repeated.
        run(["rm", "-rf", "--one-file-system", *(set(directory.iterdir()) - {listing})])
        listing.unlink()
    if any(directory.iterdir()):
        raise BuildError(f"cannot remove {directory}: `scripts/servers up` did not make it")
    directory.rmdir()
