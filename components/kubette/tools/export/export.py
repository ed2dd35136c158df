"""Writes the export. It appears whole or not at all, and only its owner can read it."""

import os
import shutil
import tempfile
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx import files, go_yaml
from kubette.tools.export import certificates, configuration, instructions, source
from kubette.tools.snapshots import backup

_NO_CA_KEY = "The key of the cluster's CA is not on the control plane. Add it as files/etc/kubernetes/pki/ca.key."


def export(cluster_dir: layout.Layout, target: Path, progress: Progress) -> str:
    """Export into `target`, which must be new or empty. Return the instructions, which the export holds too."""
    target = target.resolve()
    try:
        _check_target(cluster_dir, target)
        with progress.phase("Reading the configuration and the keys"):
            contents, text = _contents(cluster_dir)
        target.parent.mkdir(parents=True, exist_ok=True)
        draft = Path(tempfile.mkdtemp(prefix=f".{target.name}.", dir=target.parent))
        try:
            backup.save(cluster_dir, str(draft / instructions.SNAPSHOT), progress)
            _write(draft, contents)
            _publish(draft, target)
        finally:
            shutil.rmtree(draft, ignore_errors=True)
    except OSError as error:
        raise CommandError(f"cannot export to {target}: {error.strerror or error}") from error
    return text


def _check_target(cluster_dir: layout.Layout, target: Path) -> None:
    if target.is_relative_to(cluster_dir.root.resolve()):
        raise CommandError(f"cannot export to {target}: it is inside the cluster's own directory")
    if target.exists() and os.listdir(target):
        raise CommandError(f"cannot export to {target}: the directory is not empty")


def _contents(cluster_dir: layout.Layout) -> tuple[dict[str, bytes], str]:
    """Return every file but the snapshot, by its path in the export, and the instructions."""
    facts, read = source.read(cluster_dir)
    keys = certificates.collect(facts, read)
    computed = configuration.compute(facts, read)
    notes = computed.notes if certificates.CA_KEY in keys else [*computed.notes, _NO_CA_KEY]
    text = instructions.text(facts, notes)
    contents = {f"{instructions.FILES}{path}": content for path, content in (computed.files | keys).items()}
    contents[instructions.KUBEADM_CONFIG] = "---\n".join(map(go_yaml.dump, computed.documents)).encode()
    contents[instructions.README] = text.encode()
    return contents, text


def _write(directory: Path, contents: dict[str, bytes]) -> None:
    for name, content in contents.items():
        path = directory / name
        # Only the top directory is private. `cp -r` gives these modes to the directories that it makes in /etc.
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, content, mode=0o600, durable=True)


def _publish(draft: Path, target: Path) -> None:
    if target.exists():
        # A shell may stand in the empty directory, so it is filled and not replaced.
        target.chmod(0o700)
        for entry in draft.iterdir():
            shutil.move(entry, target)
    else:
        draft.rename(target)
    files.fsync_directory(target.parent)
