"""Writes the export. It appears whole or not at all, and only its owner can read it."""

import dataclasses
import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

from kubette.cluster import causes, cluster_copy
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout, os_errors
from kubette.machines.disk import damage
from kubette.machines.host import ownership
from kubette.stdx import files, go_yaml, shell_quoting
from kubette.tools.export import certificates, configuration, data, instructions, source, volumes
from kubette.tools.export.facts import Facts, Reader
from kubette.tools.snapshots import backup, shell

_NO_CA_KEY = "The key of the cluster's CA is not on the control plane. Add it as files/etc/kubernetes/pki/ca.key."


@dataclasses.dataclass
class Export(Operation):
    """The files are written into `draft`, and then renamed to their places in `target`.

    `running` lists the machines that an export with data may pause.
    """

    target: str
    draft: str
    identity: str
    has_data: bool = False
    running: list[str] = dataclasses.field(default_factory=list)

    def command(self) -> str:
        return shell_quoting.command("export", self.target) + (" --data" if self.has_data else "")

    def steps(self) -> Steps:
        return {"draft": self._write_draft, "publish": self._publish}

    def is_committed(self) -> bool:
        """Return whether the snapshot has reached the target. It is the first file that leaves the draft."""
        has_left = not (self._content / instructions.SNAPSHOT).exists()
        return bool(self.done) and has_left and Path(self.target, instructions.SNAPSHOT).exists()

    def explain(self, error: Exception) -> Exception:
        """Name the export's disk if that is full, because a failed write names no file."""
        directory = Path(self.draft).parent
        return causes.explain(error, directory) if os_errors.disk_error(directory) else error

    def undo(self) -> None:
        if self.running:
            cluster_copy.resume(self.cluster_dir, self.running)
        shell.remove_work(self.cluster_dir, self.identity)
        ownership.remove(Path(self.draft))

    @property
    def _content(self) -> Path:
        return Path(self.draft, "export")

    def _write_draft(self) -> None:
        with self.progress.phase("Reading the configuration and the keys"):
            facts, read = source.read(self.cluster_dir)
            contents, notes = _settings(facts, read)
        ownership.claim(Path(self.draft))
        self._content.mkdir(mode=0o700, exist_ok=True)
        # The snapshot comes first. Otherwise it could record work, such as a Job's, whose files are not in the export.
        backup.take(self.cluster_dir, self.identity, self._content / instructions.SNAPSHOT, self.progress)
        if self.has_data:
            facts, of_data = data.save(self.cluster_dir, facts, self.identity, self._content, self.progress)
            notes += of_data
        if carried := volumes.carried(facts):
            contents[volumes.MANIFEST] = _yaml(volumes.replacement(facts, volume) for volume in carried)
        with self.progress.phase("Writing the checksums and the steps"):
            contents[instructions.CHECKSUMS] = _checksums(self._content)
            contents[instructions.README] = instructions.text(facts, notes).encode()
            _write(self._content, contents)

    def _publish(self) -> None:
        target = Path(self.target)
        if Path(self.draft).parent == target:
            # The empty directory may be a shell's working directory, so it is filled and not replaced.
            target.chmod(0o700)
            # The steps come last, so that an unfinished export has none.
            order = {instructions.SNAPSHOT: -1, instructions.README: 1}
            for entry in sorted(self._content.glob("*"), key=lambda path: order.get(path.name, 0)):
                ownership.publish(entry, target / entry.name)
        elif self._content.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            ownership.publish(self._content, target)
        ownership.remove(Path(self.draft))


def export(cluster_dir: layout.Layout, target: Path, progress: Progress, has_data: bool = False) -> str:
    """Export into `target`, which must be new or empty. Return the instructions, which the export holds too."""
    target = target.resolve()
    with session.recovered(cluster_dir, progress) as current:
        cluster_dir.load().refuse_if_copy("export it", "real servers would run the original's pods with its Secrets")
        finished = [(done.target, done.has_data) for done in current.finished if isinstance(done, Export)]
        if (str(target), has_data) not in finished:
            _check_target(cluster_dir, target)
            _check_undamaged(cluster_dir)
            identity = shell.new_identity()
            # The draft is on the target's file system, and no directory is made for an export that may fail.
            existing = next(path for path in (target, *target.parents) if path.exists())
            draft = ownership.draft_of(existing / target.name, identity)
            running = cluster_copy.machines_in(cluster_dir, "running") if has_data else []
            current.run(Export(cluster_dir, progress, str(target), str(draft), identity, has_data, running))
    return (target / instructions.README).read_text(encoding="utf-8")


def _check_target(cluster_dir: layout.Layout, target: Path) -> None:
    if target.is_relative_to(cluster_dir.root.resolve()):
        raise CommandError(f"cannot export to {target}: it is inside the cluster's own directory")
    if target.exists() and not target.is_dir():
        raise CommandError(f"cannot export to {target}: it is not a directory")
    if target.exists() and os.listdir(target):
        raise CommandError(f"cannot export to {target}: the directory is not empty")


def _check_undamaged(cluster_dir: layout.Layout) -> None:
    """Refuse to export while a fault has damaged a file, because nothing could repair the exported copy."""
    if damages := list(damage.read_all(cluster_dir).values()):
        damaged = damages[0]
        raise CommandError(
            f"cannot export: a fault has damaged {damaged.path} on {damaged.machine}; kubette chaos heal repairs it"
        )


def _settings(facts: Facts, read: Reader) -> tuple[dict[str, bytes], list[str]]:
    """Return the keys and the configuration by their paths in the export, and notes on them for the user."""
    keys = certificates.collect(facts, read)
    computed = configuration.compute(facts, read)
    notes = computed.notes if certificates.CA_KEY in keys else [*computed.notes, _NO_CA_KEY]
    contents = {f"{instructions.FILES}{path}": content for path, content in (computed.files | keys).items()}
    contents[instructions.KUBEADM_CONFIG] = _yaml(computed.documents)
    shared = sorted({*computed.files, *certificates.shared_paths()})
    contents[instructions.SHARED_FILES] = "".join(f".{path}\n" for path in shared).encode()
    return contents, notes


def _yaml(documents: Iterable[object]) -> bytes:
    return "---\n".join(map(go_yaml.dump, documents)).encode()


def _checksums(export: Path) -> bytes:
    """Return the checksums of the large files for sha256sum. Users may edit the other files."""
    lines = []
    for path in (export / instructions.SNAPSHOT, *sorted(export.glob("*/*.tar"))):
        with path.open("rb") as file:
            lines.append(f"{hashlib.file_digest(file, 'sha256').hexdigest()}  {path.relative_to(export)}\n")
    return "".join(lines).encode()


def _write(directory: Path, contents: dict[str, bytes]) -> None:
    for name, content in contents.items():
        path = directory / name
        # Only the top directory is private. `cp -r` gives these modes to the directories that it makes in /etc.
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, content, mode=0o600, durable=True)
