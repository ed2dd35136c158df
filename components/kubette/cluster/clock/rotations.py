"""Finds where a step of the clock must pause, because a kubelet can renew its certificate only while that is valid."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base.crypto.go_x509 import certificates
from kubette.machines import client, layout
from kubette.stdx import polling

CERTIFICATES = "var/lib/kubelet/pki"
CURRENT = "kubelet-client-current.pem"
RENEWED_BY = 0.91  # A share of the certificate's lifetime. A kubelet renews at some point between 70 and 90 %.
PATIENCE_S = 20.0
LOOK_S = 0.05


@dataclass(frozen=True, slots=True)
class Rotation:
    """By `at` this machine's kubelet wants to have replaced the certificate that holds until `end`."""

    machine: str
    folder: Path
    at: float
    end: float


def next_due(cluster_dir: layout.Layout, until: float, now: float, but: Collection[str]) -> list[Rotation]:
    """Return the rotations that running kubelets must make before the first certificate that ends by `until`."""
    planned = (
        _planned(m.name, cluster_dir.machine_root(m.name) / CERTIFICATES)
        for m in cluster_dir.load().machines
        if m.name not in but
    )
    ending = [each for each in planned if each is not None and now < each.end <= until]
    running = _running(cluster_dir) if ending else set()
    ending = [each for each in ending if each.machine in running]
    first_end = min((each.end for each in ending), default=until)
    return [each for each in ending if each.at < first_end]


def wait_done(rotations: Sequence[Rotation]) -> list[str]:
    """Wait for the rotations, and return the machines that did not renew their certificates in time."""
    polling.wait_for(lambda: all(map(_is_done, rotations)), PATIENCE_S, LOOK_S)
    return [each.machine for each in rotations if not _is_done(each)]


def _is_done(rotation: Rotation) -> bool:
    following = _planned(rotation.machine, rotation.folder)
    return following is not None and following.end > rotation.end


def _running(cluster_dir: layout.Layout) -> set[str]:
    if not cluster_dir.is_running():
        return set()
    with client.Control(cluster_dir) as control:
        return set(control.init_pids())


def _planned(machine: str, folder: Path) -> Rotation | None:
    try:
        # The link names a path of the machine.
        certificate = certificates.parse_pem((folder / (folder / CURRENT).readlink().name).read_bytes())[0]
    except (OSError, ValueError):
        return None
    begin = certificate.not_before
    end = certificate.not_after
    return Rotation(machine, folder, begin + (end - begin) * RENEWED_BY, end)
