"""The base class of operations, and the table of their kinds."""

import abc
import dataclasses
import enum
import pkgutil
from collections.abc import Callable
from typing import ClassVar

from kubette.cluster.errors import CommandError
from kubette.cluster.operations.journal import Entry
from kubette.cluster.progress import Progress
from kubette.machines import layout

# Any command may have to finish any operation, also one of a higher layer. So the classes are named, not imported.
KINDS = {
    "create": "kubette.cluster.boots:Create",
    "import": "kubette.cluster.boots:Import",
    "start": "kubette.cluster.boots:Start",
    "fork": "kubette.cluster.boots:Fork",
    "copy": "kubette.cluster.cluster_copy:Copy",
    "stop": "kubette.cluster.shutdown:Stop",
    "purge": "kubette.cluster.shutdown:Purge",
    "machine-add": "kubette.cluster.membership:AddMachines",
    "machine-remove": "kubette.cluster.machine_removal:RemoveMachine",
    "load": "kubette.cluster.images:Load",
    "backup": "kubette.tools.snapshots.backup:Backup",
    "restore": "kubette.tools.snapshots.restore:Restore",
    "checkpoint": "kubette.tools.checkpoints.taking:Take",
    "rollback": "kubette.tools.checkpoints.rollback:Rollback",
    "export": "kubette.tools.export.export:Export",
    "swap": "kubette.tools.swap.rollout:Swap",
    "addon-enable": "kubette.tools.addons.commands:Enable",
    "addon-disable": "kubette.tools.addons.commands:Disable",
}
# The metadata of a field that the journal does not store. A later command finds its default value there.
TRANSIENT = {"is_transient": True}

Steps = dict[str, Callable[[], object]]


class Needs(enum.IntEnum):
    """How much of a cluster has to work. Each level includes those before it."""

    DISKS = 1
    MACHINES = 2
    API = 3


@dataclasses.dataclass
class Operation(abc.ABC):
    """A subclass's fields are stored in the journal as JSON, so their names and its steps' names are a file format.

    Each step and `undo` must be safe to repeat, because they can be cut short anywhere.
    """

    # Such an operation goes ahead when the journal cannot be written, because it is how a user frees a full disk.
    works_without_journal: ClassVar[bool] = False
    # Any other operation first migrates a cluster of an earlier format.
    works_in_any_format: ClassVar[bool] = False
    undo_title: ClassVar[str] = ""  # An `undo` that reports its own progress, or is instant, has none.

    cluster_dir: layout.Layout = dataclasses.field(metadata=TRANSIENT)
    progress: Progress = dataclasses.field(metadata=TRANSIENT)
    # The steps that the journal records. The one after them may have had any part of its effect, or all of it.
    done: tuple[str, ...] = dataclasses.field(default=(), kw_only=True, metadata=TRANSIENT)
    is_resumed: bool = dataclasses.field(default=False, kw_only=True, metadata=TRANSIENT)

    @abc.abstractmethod
    def command(self) -> str:
        """Return the words after `kubette` by which the user knows this operation."""

    @abc.abstractmethod
    def steps(self) -> Steps:
        """Return the steps by name, in order."""

    @abc.abstractmethod
    def undo(self) -> None:
        """Take back whatever the steps have done."""

    def needs(self) -> Needs:
        """Return what a later command needs to finish or undo the operation."""
        return Needs.DISKS

    def undo_needs(self) -> Needs:
        """Return what it needs once the choice has fallen on `undo`."""
        return self.needs()

    def is_committed(self) -> bool:
        """Whether the operation is past the point up to which a failure or Ctrl-C rolls it back."""
        return False

    def loss(self) -> str:
        """Return what `undo` would destroy that the user may have made since an interruption, or nothing."""
        return ""

    def explain(self, error: Exception) -> Exception:
        """Return a failure with what can be learnt about it before `undo` removes the evidence."""
        return error

    def kind(self) -> str:
        name = f"{type(self).__module__}:{type(self).__name__}"
        return next(kind for kind, listed in KINDS.items() if listed == name)

    def arguments(self) -> dict[str, object]:
        stored = [field.name for field in dataclasses.fields(self) if field.metadata != TRANSIENT]
        return {name: getattr(self, name) for name in stored}


def resumed(entry: Entry, cluster_dir: layout.Layout, progress: Progress) -> Operation:
    """Return the operation that an earlier command has recorded."""
    try:
        kind: type[Operation] = pkgutil.resolve_name(KINDS[entry.kind])
        return kind(cluster_dir, progress, **entry.arguments, done=entry.done, is_resumed=True)
    except (KeyError, TypeError):
        raise CommandError("its record is damaged, or a later release of kubette has written it") from None
