"""Pure: says why a copy is not whole. `kubette up --from` ends with 0 only if there is no such reason.

A copy is whole if it has every object that the original had at one moment, as far as anything can show that.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api import caveats
from kubette.api.copies import record
from kubette.importer.gaps import Gaps
from kubette.importer.reading.contents import KMS_KEY, Cause, Contents, Defect, LeftOut
from kubette.importer.survey import Survey
from kubette.stdx.printable import printable

_FULL_DUMP = "Make a full dump, as docs/copy.md shows."
_CHANGES = {
    Defect.UNREADABLE_FILE: "Get that file again, or remove it if it holds none of the cluster's objects.",
    Defect.PARTIAL_DUMP: _FULL_DUMP,
    Defect.CHANGED_MEANWHILE: _FULL_DUMP,
    Defect.FOREIGN_OBJECTS: "A copy cannot have them.",
    Defect.UNVERIFIED_DATABASE: "Make a snapshot with `etcdctl snapshot save`.",
    Defect.MISSING_LOG: "Keep the file `-wal` beside it, or save it with `sqlite3 state.db '.backup FILE'`.",
    Defect.FAILED_BACKUP: "`velero backup logs` shows the errors. Correct them, and make a new backup.",
    Defect.FILTERED_BACKUP: "Make a backup with --include-cluster-resources, and without filters.",
    Defect.UNKNOWN_OUTCOME: "Add the backup's velero-backup.json with --from, or `velero backup get NAME -o json`.",
    Defect.DAMAGED_BACKUP: "Get the backup again, or make a new one.",
}
_LEFT_OUT = {
    Cause.UNDECRYPTED: ("undecrypted", "cannot be decrypted"),
    Cause.UNKNOWN_KIND: ("unserved", "cannot be served"),
    Cause.INVALID: ("invalid-object", "cannot be read"),
}
_ABSENT = {
    "secrets": ("no-secrets", "The input has no Secrets, and does not show that the original has none."),
    "pods": ("no-pods", "The input has no pods. So the copy creates its own, and assumes that they work."),
}


@dataclass(frozen=True, slots=True)
class Shortcoming:
    """One reason why a copy is not whole. `cause` and `change` are full sentences, and hold no secret."""

    rule: str  # such as `undecrypted`
    subject: str  # a resource or a file
    cause: str
    change: str


def shortcomings(survey: Survey, gaps: Gaps) -> list[Shortcoming]:
    """Return all of them. The copy is whole if there are none."""
    contents = survey.contents
    return [*_of_flaws(contents), *_of_left_out(contents.left_out), *_of_resources(gaps), *_of_references(gaps)]


def _of_flaws(contents: Contents) -> Iterator[Shortcoming]:
    for flaw in contents.flaws:
        # The name of an input often has a date, which would give each night's shortcoming another subject.
        subject = flaw.file
        for source in contents.sources:
            subject = subject.removeprefix(source.path.rstrip("/") + "/")
        if subject == flaw.file:
            subject = subject.rpartition("/")[2]
        yield Shortcoming(flaw.defect.value, printable(subject), printable(flaw.cause), _CHANGES[flaw.defect])


def _of_left_out(left_out: Sequence[LeftOut]) -> Iterator[Shortcoming]:
    groups: dict[tuple[Cause, str], list[LeftOut]] = defaultdict(list)
    for one in left_out:
        groups[one.cause, one.resource].append(one)
    for (cause, resource), group in groups.items():
        rule, why = _LEFT_OUT[cause]
        names = caveats.abridged(one.name for one in group)
        details = caveats.abridged(one.detail for one in group)
        plural = "" if len(group) == 1 else "s"
        what = f"Secret{plural}" if resource == "secrets" else f"object{plural} of {resource}"
        sentence = f"{len(group):,} {what} {why} ({details}), and {'are' if plural else 'is'} missing: {names}."
        yield Shortcoming(rule, resource, sentence, _change_for(cause, group))


def _change_for(cause: Cause, group: Sequence[LeftOut]) -> str:
    if cause is Cause.INVALID:
        return "If the original can read them, make the backup again."
    if cause is Cause.UNKNOWN_KIND:
        return "Copy from an input that has their definition, as a release that serves them."
    if all(one.detail.startswith(KMS_KEY) for one in group):
        return "A copy never contacts a KMS, so copy from a dump, which has these objects in the clear."
    return "Add an encryption configuration that has the right key with --from."


def _of_resources(gaps: Gaps) -> Iterator[Shortcoming]:
    if record.BUDGETS in gaps.resources:
        amount = "has no" if record.BUDGETS in gaps.absent else "may lack some"
        cause = f"The input {amount} PodDisruptionBudgets. The copy cannot know the budgets, so it refuses evictions."
        yield Shortcoming("no-budgets", record.BUDGETS, cause, _FULL_DUMP)
    others = []
    for resource in gaps.absent:
        if resource in _ABSENT:
            rule, cause = _ABSENT[resource]
            yield Shortcoming(rule, resource, cause, _FULL_DUMP)
        elif resource != record.BUDGETS:
            others.append(resource)
    if others:
        cause = f"The input lacks resources that every cluster has: {', '.join(others)}."
        yield Shortcoming("missing-resources", others[0], cause, _FULL_DUMP)


def _of_references(gaps: Gaps) -> Iterator[Shortcoming]:
    """Yield what the input's own objects prove to be missing."""
    if gaps.namespaces:
        cause = (
            f"The input has nothing from some namespaces ({caveats.abridged(gaps.namespaces)}). Their budgets cannot "
            "hold a drain here, and their pods take no room on the nodes."
        )
        yield Shortcoming("missing-namespaces", "namespaces", cause, _FULL_DUMP)
    if gaps.owners:
        counted = ", ".join(f"{count} {kind}" for kind, count in sorted(gaps.owners.items()))
        cause = (
            f"The input lacks the owners of some objects ({counted}). So the garbage collector is off, and the "
            "pods of those owners are replaced by a guess."
        )
        yield Shortcoming("missing-owners", "pods", printable(cause), _FULL_DUMP)
    if gaps.nodes:
        cause = f"The input lacks nodes that have pods ({caveats.abridged(gaps.nodes)}). Those pods stay as they are."
        yield Shortcoming("missing-nodes", "nodes", printable(cause), _FULL_DUMP)
    if gaps.claims or gaps.volumes:
        names = caveats.abridged([*gaps.claims, *gaps.volumes])
        cause = f"The input lacks claims or volumes that pods use ({names}). A replacement of such a pod stays Pending."
        yield Shortcoming("missing-volumes", "persistentvolumes", printable(cause), _FULL_DUMP)
