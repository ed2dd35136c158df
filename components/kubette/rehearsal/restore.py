"""The job `restore`: says what a backup does not hold, and what restoring it over a later moment would change."""

from collections.abc import Iterator, Sequence

from kubette.api import caveats
from kubette.apimachinery import meta, timestamps
from kubette.importer import gaps, wholeness
from kubette.importer.reading import inputs
from kubette.importer.reading.contents import Contents, Entry
from kubette.importer.reading.errors import InputError
from kubette.importer.survey import Survey
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.report import Report
from kubette.tools.snapshots import loss

_SUBJECT = "A restore from this backup"


def of_unreadable(error: InputError) -> Report:
    finding = Finding(Severity.FAILS, "unreadable", "backup", f"kubette {error}.", "Get it again, or make a new one.")
    return Report(_SUBJECT, [], [finding])


def rehearse(backup: Survey, over: Sequence[str], now: float) -> Report:
    """Return the report, apart from the backup's own shortcomings. Raises InputError if `over` cannot be read."""
    age = timestamps.human_duration(max(0.0, now - backup.taken_at))
    subject = f"{_SUBJECT}, which is {age} old," if backup.taken_at else _SUBJECT
    findings = list(_limits(backup))
    if not over:
        return Report(subject, [], findings)
    encryption = backup.contents.encryption_configurations
    today = Survey(inputs.read(over, backup.contents.release, encryption_configurations=encryption))
    found = _compare(today.contents, backup.contents)
    changes = {"lost": found.created, "reverted": found.changed, "returned": found.deleted}
    return Report(subject, [], [*findings, *_mismatches(backup, today)], changes=changes)


def _limits(backup: Survey) -> Iterator[Finding]:
    claims = [f"{one.namespace}/{one.name}" for one in backup.entries("persistentvolumeclaims")]
    of_claims = f", so a restore does not bring back {caveats.abridged(claims)}" if claims else ""
    text = f"What is on volumes is not in this backup{of_claims}."
    yield Finding(Severity.NOTE, "no-volumes", "persistentvolumes", text, "Back up the volumes separately.")
    if any("dump" in one.description or "manifests" in one.description for one in backup.contents.sources):
        text = "Plain text has no checksum, so a changed value or a cut between two documents would go unnoticed."
        yield Finding(Severity.NOTE, "no-checksum", "backup", text, "Keep a snapshot of etcd too, if you can.")


def _compare(today: Contents, backup: Contents) -> loss.Loss:
    """Compare what both sides can read. The inputs may be of different forms, so revisions cannot be compared."""
    unread = {(one.resource, one.name) for one in (*today.left_out, *backup.left_out)}
    sides = []
    for own, other in ((today, backup), (backup, today)):
        readable = {key: one for key, one in own.entries.items() if (one.resource, _name(one)) not in unread}
        sides.append({key.decode(): _state(one, other.entries.get(key)) for key, one in readable.items()})
    return loss.compare(*sides)


def _name(entry: Entry) -> str:
    return f"{entry.namespace}/{entry.name}".removeprefix("/")


def _state(entry: Entry, namesake: Entry | None) -> object:
    """Return a value that equals that of the namesake if the object is unchanged. Most need not be parsed."""
    if namesake is None or namesake.value == entry.value:
        return None
    obj = entry.object()
    obj["metadata"].pop("managedFields", None)  # kubectl hides them unless it is asked.
    # A dump may show another version than etcd stores. Then the generation tells whether the spec has changed.
    return obj if obj["apiVersion"] == namesake.object()["apiVersion"] else obj["metadata"]


def _mismatches(backup: Survey, today: Survey) -> Iterator[Finding]:
    identities = {_identity(backup), _identity(today)}
    if len(identities - {""}) > 1:
        text = "The backup is of another cluster: its namespace kube-system has another uid."
        yield Finding(Severity.FAILS, "other-cluster", "backup", text, "Check which files you have given.")
    elif 0 < today.taken_at < backup.taken_at:
        text = "The backup is newer than the state that it would replace."
        yield Finding(Severity.NOTE, "newer-backup", "backup", text, "Check that --from and --over are not swapped.")
    for one in wholeness.shortcomings(today, gaps.find(today)):
        text = f"The lists are not complete, because what --over names is not. {one.cause}"
        yield Finding(Severity.NOTE, f"over-{one.rule}", one.subject, text, one.change)


def _identity(survey: Survey) -> str:
    namespaces = [one.object() for one in survey.entries("namespaces") if one.name == "kube-system"]
    return meta.uid(namespaces[0]) if namespaces else ""
