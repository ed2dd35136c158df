"""Retired code of the automatic checkpoints that were not packed."""

from kubette.cluster.access import on_machines
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.tools.checkpoints import changes, facts, storage, tmp_files
from kubette.tools.lab import task_files

_EDITED = ("/root", "/home", "/opt", "/srv", "/etc", "/usr/local", "/var/lib/kubelet/config.yaml")
_PACK = ("tar", "-C", "/tmp", "--one-file-system", "-cf", "-", ".")
_CHANGED_MEANWHILE = 1  # With this exit code, tar has still written a whole archive.


def changed_files(old: storage.Stored, new: storage.Stored) -> list[str]:
    """Return names such as `node01:/etc/hosts`. Only the places that people edit are compared."""
    names = changes.of_saved_files(old, new)
    return task_files.topmost([name for name in names if facts.is_below(task_files.path_of(name), _EDITED)])


def save_tmp(cluster_dir: layout.Layout, stored: storage.Stored, progress: Progress) -> None:
    for name, pid in tmp_files.running(cluster_dir).items():
        with stored.tmp_archive(name).open("wb") as archive:
            done = on_machines.finish(on_machines.start(pid, _PACK, stdout=archive.fileno()), tmp_files.TIMEOUT_S)
        if done.code not in (0, _CHANGED_MEANWHILE):
            progress.warn(f"cannot save /tmp of {name}: {done.output.strip()}")
