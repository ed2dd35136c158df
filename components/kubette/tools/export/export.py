"""Writes the export. It appears whole or not at all, and only its owner can read it."""

import dataclasses
import os
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.machines.disk import damage
from kubette.machines.host import ownership
from kubette.stdx import files, go_yaml
from kubette.tools.export import certificates, configuration, instructions, source
from kubette.tools.snapshots import backup, shell

_NO_CA_KEY = "The key of the cluster's CA is not on the control plane. Add it as files/etc/kubernetes/pki/ca.key."


@dataclasses.dataclass
class Export(Operation):
    """The files are written into `draft`, and then renamed to their places in `target`."""

    target: str
    draft: str
    identity: str

    def command(self) -> str:
        return f"export {self.target}"

    def steps(self) -> Steps:
        return {"draft": self._write_draft, "publish": self._publish}

    def is_committed(self) -> bool:
        """Return whether the snapshot has reached the target. It is the first file that leaves the draft."""
        has_left = not (self._content / instructions.SNAPSHOT).exists()
        return bool(self.done) and has_left and Path(self.target, instructions.SNAPSHOT).exists()

    def undo(self) -> None:
        shell.remove_work(self.cluster_dir, self.identity)
        ownership.remove(Path(self.draft))

    @property
    def _content(self) -> Path:
        return Path(self.draft, "export")

    def _write_draft(self) -> None:
        with self.progress.phase("Reading the configuration and the keys"):
            contents = _contents(self.cluster_dir)
        ownership.claim(Path(self.draft))
        self._content.mkdir(mode=0o700, exist_ok=True)
        backup.take(self.cluster_dir, self.identity, self._content / instructions.SNAPSHOT, self.progress)
        _write(self._content, contents)

    def _publish(self) -> None:
        target = Path(self.target)
        if Path(self.draft).parent == target:
            # The empty directory may be a shell's working directory, so it is filled and not replaced.
            target.chmod(0o700)
            for entry in sorted(self._content.glob("*"), key=lambda path: path.name != instructions.SNAPSHOT):
                ownership.publish(entry, target / entry.name)
        elif self._content.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            ownership.publish(self._content, target)
        ownership.remove(Path(self.draft))


def export(cluster_dir: layout.Layout, target: Path, progress: Progress) -> str:
    """Export into `target`, which must be new or empty. Return the instructions, which the export holds too."""
    target = target.resolve()
    with session.recovered(cluster_dir, progress) as current:
        if not any(isinstance(done, Export) and done.target == str(target) for done in current.finished):
            _check_target(cluster_dir, target)
            _check_undamaged(cluster_dir)
            identity = shell.new_identity()
            # The draft is on the target's file system, and no directory is made for an export that may fail.
            existing = next(path for path in (target, *target.parents) if path.exists())
            draft = ownership.draft_of(existing / target.name, identity)
            current.run(Export(cluster_dir, progress, str(target), str(draft), identity))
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


def _contents(cluster_dir: layout.Layout) -> dict[str, bytes]:
    """Return every file but the snapshot, by its path in the export."""
    facts, read = source.read(cluster_dir)
    keys = certificates.collect(facts, read)
    computed = configuration.compute(facts, read)
    notes = computed.notes if certificates.CA_KEY in keys else [*computed.notes, _NO_CA_KEY]
    text = instructions.text(facts, notes)
    contents = {f"{instructions.FILES}{path}": content for path, content in (computed.files | keys).items()}
    contents[instructions.KUBEADM_CONFIG] = "---\n".join(map(go_yaml.dump, computed.documents)).encode()
    contents[instructions.README] = text.encode()
    return contents


def _write(directory: Path, contents: dict[str, bytes]) -> None:
    for name, content in contents.items():
        path = directory / name
        # Only the top directory is private. `cp -r` gives these modes to the directories that it makes in /etc.
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, content, mode=0o600, durable=True)
