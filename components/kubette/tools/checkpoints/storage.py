"""A cluster's checkpoints on the disk: `checkpoints/NAME/` in its directory.

`disks/` there is a stopped copy of the cluster, and `checkpoint.json` describes it. These two are a file format that
every later release reads. `baseline.json` and `keys.json.gz` may be dropped at any time, at the price of one boot.

An automatic checkpoint is *packed* (`packing.py`). Its `disks/` has only the host's files, and the machines' files are
in `listings.json.zst` and `pieces/`. Later releases read those too.
"""

import dataclasses
import json
import re
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.machines.formats import documents
from kubette.machines.host import ownership
from kubette.machines.supervision import image_users
from kubette.stdx import files

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")


@dataclasses.dataclass(frozen=True, slots=True)
class Description:
    """What is recorded about one checkpoint.

    `created` is the host's time. `ready_pods` are the UIDs of the pods that a boot waits for.
    """

    created: float
    ready_pods: list[str]
    has_leaders: bool
    stored_images: dict[str, dict[str, list[str]]]


@dataclasses.dataclass(frozen=True, slots=True)
class Stored:
    """The paths of one checkpoint."""

    directory: Path

    @property
    def name(self) -> str:
        return self.directory.name

    @property
    def disks(self) -> layout.Layout:
        return layout.Layout(self.directory / "disks")

    @property
    def baseline(self) -> Path:
        return self.directory / "baseline.json"

    @property
    def automatic_mark(self) -> Path:
        """Return the path of the file that marks a checkpoint that the user has not asked for."""
        return self.directory / "automatic"

    @property
    def cluster_dir(self) -> layout.Layout:
        return layout.Layout(self.directory.parent.parent)

    @property
    def listings(self) -> Path:
        return self.directory / "listings.json.zst"

    @property
    def pieces(self) -> Path:
        return self.directory / "pieces"

    @property
    def keys(self) -> Path:
        return self.directory / "keys.json.gz"

    def is_packed(self) -> bool:
        return self.pieces.exists() or self.listings.exists()

    def tmp_archive(self, machine: str) -> Path:
        return self.directory / f"tmp-{machine}.tar"

    def describe(self, description: Description) -> None:
        images = sorted({image for held in description.stored_images.values() for image in held})
        files.write_atomic(self.directory / image_users.OF_CHECKPOINT, "\n".join(images))
        files.write_atomic(self.directory / "checkpoint.json", json.dumps(dataclasses.asdict(description)))

    def description(self) -> Description:
        path = self.directory / "checkpoint.json"
        try:
            return Description(**documents.description(path, self.disks, self.cluster_dir.image_store))
        except (FileNotFoundError, *documents.DAMAGE):
            raise CommandError(f'checkpoint "{self.name}" is damaged: cannot read {path}') from None


def named(cluster_dir: layout.Layout, name: str) -> Stored:
    """Return the paths of the checkpoint with this name, whether it exists or not."""
    if not _NAME.fullmatch(name):
        raise CommandError(
            f'invalid name "{name}" for a checkpoint: use up to 63 letters, digits, "-", "_" and ".", '
            "beginning with a letter or a digit"
        )
    return Stored(cluster_dir.checkpoints / name)


def listed(cluster_dir: layout.Layout) -> list[Stored]:
    """Return the checkpoints, oldest first."""
    found = sorted(cluster_dir.checkpoints.glob("[!.]*/checkpoint.json"), key=lambda path: path.stat().st_mtime_ns)
    return [Stored(path.parent) for path in found]


def find(cluster_dir: layout.Layout, name: str | None) -> Stored:
    """Return the checkpoint with this name, or the newest one that the user has made."""
    existing = listed(cluster_dir)
    if name is None:
        existing = [stored for stored in existing if not stored.automatic_mark.exists()]
    matching = [stored for stored in existing if name in (None, stored.name)]
    if matching:
        return matching[-1]
    cluster = f'cluster "{cluster_dir.root.name}"'
    if not existing:
        raise CommandError(f"{cluster} has no checkpoint; kubette checkpoint makes one")
    raise CommandError(f'{cluster} has no checkpoint "{name}"; it has {", ".join(each.name for each in existing)}')


def unused_name(cluster_dir: layout.Layout) -> str:
    numbers = [int(path.name) for path in cluster_dir.checkpoints.glob("*") if re.fullmatch("[0-9]+", path.name)]
    return str(max(numbers, default=0) + 1)


def scratch(cluster_dir: layout.Layout) -> Path:
    """Return the directory in which the holder of the cluster's lock makes, unpacks or deletes a checkpoint."""
    return cluster_dir.checkpoints / ".scratch"


def new_scratch(cluster_dir: layout.Layout) -> Path:
    ownership.remove(scratch(cluster_dir))
    cluster_dir.checkpoints.mkdir(mode=0o700, exist_ok=True)
    scratch(cluster_dir).mkdir(mode=0o700)
    return scratch(cluster_dir)


def delete(cluster_dir: layout.Layout, stored: Stored) -> None:
    """Rename a checkpoint and then delete it, so that an interruption leaves no partial checkpoint under its name."""
    ownership.remove(scratch(cluster_dir))
    stored.directory.rename(scratch(cluster_dir))
    ownership.remove(scratch(cluster_dir))
    files.fsync_directory(cluster_dir.checkpoints)
