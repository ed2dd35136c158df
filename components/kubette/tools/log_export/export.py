"""Writes the export, in the layout of `kind export logs`.

Journals and pod logs are read from the machines' disks, so they need neither the API nor a running cluster. Only logs
and tables are exported: no configuration file, no audit log and no API object, since those can hold Secrets.
"""

import contextlib
import gzip
import json
import os
import subprocess
import tempfile
import zlib
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from kubette.cluster import status
from kubette.cluster.access import journal
from kubette.cluster.errors import ClusterError, CommandError
from kubette.machines import layout, spec
from kubette.machines.errors import OwnershipError
from kubette.machines.host import official_kubectl
from kubette.oci import layers
from kubette.stdx import package
from kubette.stdx.printable import printable
from kubette.tools import redaction
from kubette.tools.doctor import examination
from kubette.tools.lab import exam_record
from kubette.tools.log_export import stored_secrets
from kubette.tools.log_export.secret_values import Mask
from kubette.tools.log_export.target import Target

COMMAND_TIMEOUT_S = 60.0
_UNITS = {"journal.log": "", "kubelet.log": "kubelet", "containerd.log": "containerd"}
_TABLES = {
    "events.txt": ("events", "--all-namespaces", "--sort-by=.metadata.creationTimestamp"),
    "nodes.txt": ("nodes",),
    "pods.txt": ("pods", "--all-namespaces"),
}


def export(cluster_dir: layout.Layout, target: Path) -> list[str]:
    """Export into `target`. Return a sentence for each part that does not exist, such as a stopped cluster's tables.

    If a part cannot be read, the others are exported, and this raises CommandError. `missing.txt` lists both kinds.
    """
    cluster = cluster_dir.load()
    if target.resolve().is_relative_to(cluster_dir.root.resolve()):
        raise CommandError(f"cannot export to {target}: it is inside the cluster's own directory")
    writer = _Writer(target, stored_secrets.read(cluster_dir).mask())
    writer.text("version.txt", f"kubette {package.VERSION}, Kubernetes {cluster.kubernetes_version}")
    for log in sorted(cluster_dir.supervisor_log.parent.glob("*.log")):
        writer.copy(f"host/{log.name}", log)
    for machine in cluster.machines:
        _export_machine(writer, machine.name, cluster_dir.machine_root(machine.name))
    with writer.optional("status.json"):
        writer.text("status.json", json.dumps(status.read(cluster_dir), indent=2))
    with writer.optional("doctor.txt"):
        _export_state(writer, cluster_dir, cluster)
    writer.text("missing.txt", "\n".join([*writer.missing, *writer.absent]) or "Nothing is missing.")
    if writer.missing:
        raise CommandError(printable(f"the export in {target} is incomplete, because it lacks:", *writer.missing))
    return writer.absent


def _export_machine(writer: "_Writer", name: str, root: Path) -> None:
    if not (root / "var/log/journal").is_dir():
        writer.absent.append(f"{name}: the machine was never started")
        return
    for file, unit in _UNITS.items():
        writer.output(f"{name}/{file}", journal.command(root, unit))
    # A link on a machine means a path of that machine. It must not lead to a file of the host.
    pods = Path(layers.inside(str(root), "var/log/pods"))
    for directory, _, files in os.walk(pods):
        for file in files:
            log = Path(directory, file)
            if log.is_file() and not log.is_symlink():
                writer.copy(f"{name}/pods/{log.relative_to(pods)}", log)


def _export_state(writer: "_Writer", cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    examined = examination.run(cluster_dir, cluster)
    facts = examined.facts
    if exam_record.is_being_sat(cluster_dir):
        writer.absent.append("doctor.txt: an exam is under way, and the doctor would give its answers away")
    else:
        writer.text("doctor.txt", examined.text())
    if facts.objects is None:
        is_api_expected = cluster_dir.is_running() and not cluster.by_hand
        (writer.missing if is_api_expected else writer.absent).append(f"{', '.join(_TABLES)}: {facts.api_error}")
        return
    kubectl = official_kubectl.checked()
    command = [str(kubectl), f"--kubeconfig={cluster_dir.kubeconfig}", "--request-timeout=10s", "get", "--output=wide"]
    for file, arguments in _TABLES.items():
        writer.output(file, [*command, *arguments])


class _Writer:
    """Writes redacted files. A source that cannot be read is noted in `missing`, and a failed write is an error."""

    def __init__(self, target: Path, mask: Mask) -> None:
        self._directory = target
        self._mask = mask
        with _writing(target):
            self._target = Target(target)
        self.missing: list[str] = []
        self.absent: list[str] = []  # the parts that the cluster does not have

    @contextlib.contextmanager
    def optional(self, name: str) -> Iterator[None]:
        try:
            yield
        except (_WriteError, OwnershipError):
            raise
        except (ClusterError, OSError, subprocess.TimeoutExpired) as error:
            self.missing.append(f"{name}: {error}")

    def text(self, name: str, text: str) -> None:
        self._write(name, f"{text}\n".encode(errors="replace").splitlines(keepends=True))

    def copy(self, name: str, source: Path) -> None:
        """Copy a log. A rotated one is decompressed, so that it is redacted too."""
        self._write(name.removesuffix(".gz"), self._lines(name, source))

    def output(self, name: str, command: Sequence[str]) -> None:
        """Write what a command prints."""
        with self.optional(name), tempfile.TemporaryFile() as printed:
            done = subprocess.run(
                command, stdout=printed, stderr=subprocess.PIPE, timeout=COMMAND_TIMEOUT_S, check=False
            )
            if done.returncode:
                self.missing.append(f"{name}: {done.stderr.decode(errors='replace').strip()}")
            printed.seek(0)
            self._write(name, printed)

    def _lines(self, name: str, source: Path) -> Iterator[bytes]:
        try:
            with gzip.open(source) if source.suffix == ".gz" else source.open("rb") as file:
                yield from file
        except (OSError, EOFError, zlib.error) as error:
            self.missing.append(f"{name}: {error}")

    def _write(self, name: str, lines: Iterable[bytes]) -> None:
        with _writing(self._directory / name), self._target.reserve(name).open("wb") as file:
            for line in redaction.redacted(lines):
                text = self._mask.hide_values(line.decode(errors="surrogateescape"))
                file.write(text.encode(errors="surrogateescape"))


@contextlib.contextmanager
def _writing(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _WriteError(f"cannot write {path}: {error.strerror}") from error


class _WriteError(CommandError):
    """The target cannot be written, so there is no point in going on."""
