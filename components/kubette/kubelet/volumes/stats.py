"""Pure: formats the usage of volumes for `/stats/summary` and `/metrics` (upstream: volume_stat_calculator.go)."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TypedDict, cast

from kubette.apimachinery import meta, timestamps
from kubette.kubelet.volumes.persistent import Claimed

_METRICS = {
    "capacity_bytes": ("Bytes that the volume can hold.", "capacity"),
    "available_bytes": ("Bytes that can still be written to the volume.", "available"),
    "used_bytes": ("Bytes that the volume's files take.", "used"),
    "inodes": ("How many files and directories the volume can hold.", "inodes"),
    "inodes_free": ("How many more files and directories fit into the volume.", "inodes_free"),
    "inodes_used": ("How many files and directories the volume holds.", "inodes_used"),
}


@dataclass(frozen=True, slots=True)
class Usage:
    """The bytes and inodes of a volume's files, and of the file system that holds them."""

    used: int
    inodes_used: int
    capacity: int
    available: int
    inodes: int
    inodes_free: int


class FsStats(TypedDict, total=False):
    time: str
    availableBytes: int
    capacityBytes: int
    usedBytes: int
    inodesFree: int
    inodes: int
    inodesUsed: int


class VolumeStats(FsStats, total=False):
    name: str
    pvcRef: dict[str, str]


def fs_stats(usage: Usage, stamp: str) -> FsStats:
    return {
        "time": stamp,
        "availableBytes": usage.available,
        "capacityBytes": usage.capacity,
        "usedBytes": usage.used,
        "inodesFree": usage.inodes_free,
        "inodes": usage.inodes,
        "inodesUsed": usage.inodes_used,
    }


def entry(name: str, usage: Usage, held: Claimed | None, now: float) -> VolumeStats:
    """Return one volume's entry in the summary."""
    found = cast(VolumeStats, {**fs_stats(usage, timestamps.format_time(now)), "name": name})
    if held is not None:
        found["pvcRef"] = {"name": meta.name(held.claim), "namespace": meta.namespace(held.claim)}
    return found


def metrics(claims: Iterable[tuple[Claimed, Usage]]) -> str:
    """Render `kubelet_volume_stats_*` for the claims that this node's pods use, or nothing if there are none."""
    shown = {
        f'namespace="{meta.namespace(held.claim)}",persistentvolumeclaim="{meta.name(held.claim)}"': usage
        for held, usage in claims
    }
    lines = []
    for name, (text, field) in _METRICS.items() if shown else ():
        lines += [f"# HELP kubelet_volume_stats_{name} [ALPHA] {text}", f"# TYPE kubelet_volume_stats_{name} gauge"]
        lines += [
            f"kubelet_volume_stats_{name}{{{labels}}} {getattr(usage, field)}"
            for labels, usage in sorted(shown.items())
        ]
    return "".join(f"{line}\n" for line in lines)
