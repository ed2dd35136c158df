"""Lists what a running machine holds for pods and Services, in its kernel, in its processes and on its disk.

The host reads all of it without entering the machine, so a look is cheap enough to follow every test.
"""

import asyncio
import contextlib
import glob
import os
import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil

from kubette.component_base.node import init_client, iptables
from kubette.kernel import mount_entries, mount_table
from kubette.machines import spec
from kubette.oci import store_protocol
from kubette.stdx import nftables_reading, own_addresses
from kubette.tools import netns
from kubette.tools.check import leftovers, node_rules
from kubette.tools.check.leftovers import Holdings
from kubette.tools.host_view import read_text

RESPONSE_TIMEOUT_S = 2.0

_RECORDS = f"{store_protocol.RUNTIME_ROOT}/io.containerd.grpc.v1.cri"
_NODE_PROGRAMS = ("kubelet", "containerd")
_PLUGINS = "/var/lib/kubelet/plugins/kubernetes.io"
_NAMED_FOR_OWNERS = (
    "/run/containerd/io.containerd.*/*/*",
    "/run/containerd/s/*",
    "/run/netns/*",
    "/var/log/pods/*",
    f"{_PLUGINS}/csi/volumeDevices/publish/*/*",
    f"{_RECORDS}/attachments/*",
    f"{store_protocol.RUNTIME_ROOT}/*/snapshots/*",
)
_STAGED_VOLUMES = (f"{_PLUGINS}/csi/*/*/vol_data.json", f"{_PLUGINS}/local-volume/mounts/*")
_VOLUME_USERS = tuple(f"/var/lib/kubelet/pods/*/volumes/kubernetes.io~{kind}/*" for kind in ("csi", "local-volume"))
# A record is in Protobuf, where a tag and a length stand between a label's key and its value.
_POD_OF_RECORD = re.compile(r"io\.kubernetes\.pod\.uid\x12\x24([0-9a-f-]{36})")
_POD_OF_CHECKPOINT = re.compile(r'"pod_uids?": \[?"([0-9a-f-]{36})')


def has_own_node_programs(cluster: spec.Cluster) -> bool:
    return not cluster.has_containerd and cluster.foreign_programs.keys().isdisjoint({"kubelet", "kube-proxy"})


def of_machine(disk: Path, init_pid: int, is_ours: bool = True) -> Holdings:
    """Return a machine's holdings. Unreadable ones are left out, because the machine may lose power meanwhile.

    `is_ours` says that the node's programs are kubette's. Other programs clean up their files and rules on their own
    schedule.
    """
    root = f"/proc/{init_pid}/root"
    chains = _chains(init_pid)
    tables = {table for table, _ in chains}
    things = [
        *(f"the directory /var/lib/kubelet/pods/{name}" for name in _names(f"{disk}/var/lib/kubelet/pods")),
        *(f"the mount {mount.point}" for mount in _mounts(init_pid)),
        *(f"the cgroup {path}" for path in _cgroups(init_pid)),
        *(f"the firewall table {name}" for name in tables),
        *_descriptors(init_pid),
    ]
    if is_ours:
        things += _files(root)
        things += (f"the unit {name}" for name in _units(root))
    interfaces = [line.partition(":")[0].strip() for line in _lines(f"/proc/{init_pid}/net/dev")]
    # The records are read last, because each is written before the things that belong to it.
    held = Holdings(things, interfaces, _names(f"{disk}{_RECORDS}/sandboxes"), _names(f"{disk}{_RECORDS}/containers"))
    if not is_ours:
        return held
    proxy_chains = [chain for table, chain in chains if table == node_rules.TABLE]
    return held._replace(
        services=leftovers.services_in(_iptables_rules(init_pid), proxy_chains),
        staged_volumes=[f"the staged volume {path}" for path in _paths(root, *_STAGED_VOLUMES)],
        has_volume_users=any(_paths(root, *_VOLUME_USERS)),
    )


def _files(root: str) -> Iterator[str]:
    yield from (f"the path {path}" for path in _paths(root, *_NAMED_FOR_OWNERS))
    for path in _paths(root, "/var/log/containers/*"):
        with contextlib.suppress(OSError):
            yield f"the link {path} to {os.readlink(root + path)}"
    for path in _paths(root, "/var/lib/cni/networks/*/[0-9a-f]*"):
        yield from (f"the address {path} of sandbox {owner}" for owner in _lines(root + path)[:1])
    for path in _paths(root, f"{_RECORDS}/*/*/config"):
        yield from (f"the record {path} of pod {uid}" for uid in _POD_OF_RECORD.findall(read_text(root + path)))
    for path in _paths(root, "/var/lib/kubelet/*.json"):
        yield from (f"an entry of pod {uid} in {path}" for uid in _POD_OF_CHECKPOINT.findall(read_text(root + path)))


def _units(root: str) -> list[str]:
    async def ask() -> list[str]:
        async with asyncio.timeout(RESPONSE_TIMEOUT_S), init_client.connect(root + init_client.SOCKET_PATH) as init:
            return [unit["Id"] for unit in await init.call("ListUnits", patterns=["cri-*.scope"])]

    try:
        with ThreadPoolExecutor(1) as thread:  # The caller's thread may have a running loop.
            return thread.submit(asyncio.run, ask()).result()
    except (OSError, init_client.InitError):
        return []


def _mounts(init_pid: int) -> Iterator[mount_entries.Entry]:
    return mount_entries.parse(mount_table.text_if_alive(f"/proc/{init_pid}"))


def _cgroups(init_pid: int) -> Iterator[str]:
    root = f"/proc/{init_pid}/root"
    for mount in _mounts(init_pid):
        # A machine that has no cgroup of its own sees the host's, which are mounted read-only.
        if mount.kind in ("cgroup", "cgroup2") and "rw" in mount.options:
            yield from (directory.removeprefix(root) for directory, _, _ in os.walk(root + mount.point))


def _chains(init_pid: int) -> set[tuple[str, str]]:
    """Return the table and the name of each chain of nf_tables."""
    try:
        return set(netns.inside(netns.of(init_pid), nftables_reading.read_digests))
    except OSError:
        return set()


def _iptables_rules(init_pid: int) -> str:
    def save() -> bytes:
        saved = b""
        for family in own_addresses.families():
            command = [iptables.program_name(family, "save")]
            saved += subprocess.run(command, capture_output=True, timeout=RESPONSE_TIMEOUT_S, check=False).stdout
        return saved

    try:
        return netns.inside(netns.of(init_pid), save).decode(errors="replace")
    except (OSError, subprocess.TimeoutExpired):
        return ""


def _descriptors(init_pid: int) -> Iterator[str]:
    holders = {init_pid: "init"}
    with contextlib.suppress(psutil.Error):
        for child in psutil.Process(init_pid).children():
            with contextlib.suppress(psutil.Error):
                if (name := child.name()) in _NODE_PROGRAMS:
                    holders[child.pid] = name
    for pid, name in holders.items():
        for descriptor in _names(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                yield f"{name}'s descriptor of {os.readlink(f'/proc/{pid}/fd/{descriptor}')}"


def _names(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except OSError:
        return []


def _paths(root: str, *patterns: str) -> Iterator[str]:
    for pattern in patterns:
        yield from (path.removeprefix(root) for path in glob.glob(root + pattern))


def _lines(path: str) -> list[str]:
    return read_text(path).splitlines()
