"""Pure: the common behaviour of every resource (upstream's `rest.RESTCreateStrategy` and `RESTUpdateStrategy` in one).

A write goes: decode → `default` → `prepare_for_create` or `prepare_for_update` → admission → `validate` or
`validate_update` → store. Objects come in the version they are stored in (`api.conversions` does the rest). All methods
change only the object they are given first.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, TypedDict, cast

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import wording
from kubette.apimachinery import go_structs, meta, names, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.apimachinery.validation import copy
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.cells import Column, ColumnDefinition
from kubette.kube_apiserver.kinds.shared import declared, gated_fields, ratcheting
from kubette.kube_apiserver.object_type import Stored
from kubette.stdx.mappings import get_dotted, get_in

NameCheck = Callable[[str], list[str]]

USER_METADATA = ("labels", "annotations", "finalizers", "ownerReferences")  # upstream's ResetObjectMetaForStatus


@dataclass(frozen=True, slots=True)
class Context:
    """The facts about a request that a strategy may need to prepare an object."""

    features: FeatureGates
    now: str = ""  # RFC 3339
    username: str = ""
    uid: str = ""
    groups: Sequence[str] = ()
    extra: dict[str, list[str]] = field(default_factory=dict)
    minor: int = NEWEST_MINOR
    warn: Callable[[str], None] = lambda text: None  # for what can no longer be seen in the prepared object


class Row(TypedDict, total=False):
    """One row of a Table (metav1.TableRow)."""

    cells: list[object]
    conditions: list[dict[str, str]]
    object: Any


class Strategy(Generic[Stored]):
    """The default behaviour of a resource. Each kind overrides what it needs."""

    # Which names are valid (upstream's ValidateNameFunc).
    name_check: NameCheck = staticmethod(names.dns1123_subdomain)
    # Whether an update validates `generateName` again.
    rechecks_name = True
    # Whether `metadata.generation` counts changes of the spec.
    has_generation = False
    # PUT of an absent object creates it.
    allow_create_on_update = False
    # PUT without a resourceVersion overwrites.
    allow_unconditional_update = True
    # What a new object's status is; None for kinds without one, or where the client may give it.
    initial_status: Object | None = None
    # The fields of the metadata that a write to the status cannot change.
    status_keeps: tuple[str, ...] = ()
    # Whether non-standard finalizers must have a domain prefix.
    qualified_finalizers = True
    # Fields beside metadata.name and metadata.namespace that a field selector may name.
    selectable: tuple[str, ...] = ()
    # Fields that exist only where their feature is on.
    gated: gated_fields.Gated = {}
    # Fields of features that have no gate here, by the minor release from which they are kept.
    introduced: gated_fields.Introduced = {}
    # A field that cannot change and is kept as the client has written it, blanks and all.
    verbatim = ""
    # What `kubectl get` prints; `cells` fills them.
    printer_columns: tuple[Column, ...] = (Column("Name"), Column("Created At", "date"))

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        self.features = features  # None stands for the defaults of the release.
        self.minor = minor
        self.kind = kind
        self.struct = "" if kind.is_custom else go_structs.name_of(kind.group, kind.kind)

    def has_feature(self, gate: str) -> bool:
        return (self.features or FeatureGates(f"v1.{self.minor}.0"))[gate]

    def default(self, obj: Stored) -> None:
        """Fills in what the client left out, as upstream's defaulting functions do."""

    def settle_defaults(self, obj: Stored, old: Stored | None, now: Callable[[], str]) -> None:
        """Adjust the defaults that depend on the time or on the stored object, before a manager comes to own them."""

    def prepare_for_create(self, obj: Stored, context: Context) -> None:
        gated_fields.drop_disabled(self.gated, obj, None, context.features)
        gated_fields.drop_newer(self.introduced, obj, None, self.minor)
        if self.has_generation:
            meta.metadata(obj)["generation"] = 1
        if self.kind.has_status() and self.initial_status is not None:
            cast(Object, obj)["status"] = copy(self.initial_status)

    def prepare_for_update(
        self, obj: Stored, old: Stored, subresource: str = "", context: Context | None = None
    ) -> None:
        """Restore the fields that this write may not change, and update the generation."""
        if context is not None:
            gated_fields.drop_disabled(self.gated, obj, old, context.features)
            gated_fields.drop_newer(self.introduced, obj, old, self.minor)
        if subresource == "status":
            self.prepare_for_status_update(obj, old)
        elif self.kind.has_status() and not subresource:
            restore(obj, old, "status")
        if self.has_generation:
            changed = subresource != "status" and self.generation_changes(obj, old)
            generation = meta.generation(old) + 1 if changed else meta.generation(old)
            if generation:
                meta.metadata(obj)["generation"] = generation
            else:
                meta.metadata(obj).pop("generation", None)

    def prepare_for_status_update(self, obj: Stored, old: Stored) -> None:
        """Only the status (and unimportant metadata) may change."""
        for name in set(obj) | set(old):
            if name not in ("status", "metadata", "apiVersion", "kind"):
                restore(obj, old, name)
        metadata = meta.metadata(obj)
        old_metadata = old.get("metadata") or {}
        for name in self.status_keeps:
            restore(metadata, old_metadata, name)
        # Upstream's strategies restore these two together. For the other kinds, validation refuses the change.
        if "ownerReferences" in self.status_keeps or self.kind.is_custom:
            restore(metadata, old_metadata, "deletionTimestamp")

    def generation_changes(self, obj: Stored, old: Stored) -> bool:
        return self.differs(obj, old, "spec") or (meta.is_being_deleted(obj) and not meta.is_being_deleted(old))

    def differs(self, obj: Stored, old: Stored, field: str) -> bool:
        return not go_structs.same({field: obj.get(field)}, {field: old.get(field)}, self.struct)

    def validate(self, obj: Stored) -> list[FieldError]:
        """Check a new object."""
        return self.validate_metadata(obj) + self.validate_spec(obj) + self.validate_ratcheted(obj)

    def validate_metadata(self, obj: Stored) -> list[FieldError]:
        errors = object_meta.validate(obj, self.kind.namespaced, self.name_check)
        return errors + (object_meta.unqualified_finalizers(obj) if self.qualified_finalizers else [])

    def validate_update(self, obj: Stored, old: Stored, subresource: str = "") -> list[FieldError]:
        """Validate an update. `subresource` names the part that was written, such as `status` or `scale`."""
        errors = self.validate_metadata_update(obj, old)
        if subresource == "status":
            return errors + self.validate_status(obj, old)
        errors += object_meta.generated_name(obj, self.name_check) if self.rechecks_name else []
        return errors + self.validate_change(obj, old) + self.new_violations(obj, old)

    def validate_ratcheted(self, obj: Stored) -> list[FieldError]:
        """Apply the rules that only some releases have."""
        return []

    def new_violations(self, obj: Stored, old: Stored) -> list[FieldError]:
        errors = self.validate_ratcheted(obj)
        return errors and ratcheting.added(errors, self.validate_ratcheted(old))

    def stored_errors(self, old: Stored, subresource: str = "") -> list[FieldError]:
        """Return the errors that an update may keep, because it would get them without changing anything."""
        return self.validate_update(old, old, subresource)

    def validate_metadata_update(self, obj: Stored, old: Stored) -> list[FieldError]:
        errors = object_meta.generated_name(obj, names.path_segment) + object_meta.validate_update(obj, old)
        return errors + (object_meta.unqualified_finalizers(obj) if self.qualified_finalizers else [])

    def validate_change(self, obj: Stored, old: Stored) -> list[FieldError]:
        """Check an update of the spec. A few kinds run the two checks in the other order, or only the second."""
        return self.validate_spec(obj) + self.validate_transition(obj, old)

    def validate_spec(self, obj: Stored) -> list[FieldError]:
        """Check what must hold whenever the spec is written."""
        return []

    def validate_transition(self, obj: Stored, old: Stored) -> list[FieldError]:
        """Check that an update changes no immutable field."""
        return []

    def validate_status(self, obj: Stored, old: Stored) -> list[FieldError]:
        return []

    def worded(self, errors: Sequence[FieldError], obj: Stored, minor: int) -> list[FieldError]:
        """Return the errors in the wording of that release."""
        reported = declared.of_release(errors, obj, self.struct, minor)
        return wording.of_release(go_structs.with_printed_values(reported, obj, self.struct, minor), minor)

    def warnings(self, obj: Stored, old: Stored | None = None) -> list[str]:
        """Texts for Warning headers (`299 - "…"`)."""
        return []

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        """Return the paths whose managers a write to this endpoint leaves as they are (upstream's GetResetFields)."""
        if subresource != "status":
            return (("status",),) if self.kind.has_status() and subresource in ("", "finalize") else ()
        if self.status_keeps == USER_METADATA:
            return (("metadata",), ("spec",))
        return (("spec",), *[("metadata", name) for name in self.status_keeps])

    def selectable_fields(self, obj: Stored) -> dict[str, str]:
        """Return the values that field selectors compare with."""
        metadata = obj.get("metadata") or {}
        fields = {"metadata.name": str(metadata.get("name") or "")}
        if self.kind.namespaced:
            fields["metadata.namespace"] = str(metadata.get("namespace") or "")
        for path in self.selectable:
            fields[path] = _read(obj, path)
        return fields

    def columns(self) -> list[ColumnDefinition]:
        """Return the `columnDefinitions` of this kind's Table."""
        return [column.definition() for column in self.printer_columns]

    def cells(self, obj: Stored, now: float) -> list[object]:
        """Return one value for each of `printer_columns`."""
        return [meta.name(obj), get_in(obj, "metadata", "creationTimestamp")]

    def row(self, obj: Stored, now: float) -> Row:
        """Return one row without its object, which the caller adds in the form that the client asked for."""
        return {"cells": self.cells(obj, now)}

    def table(self, objects: Sequence[Stored], now: float) -> tuple[list[ColumnDefinition], list[Row]]:
        """Return the column definitions and the rows that `kubectl get` prints."""
        return self.columns(), [self.row(obj, now) for obj in objects]


def drop(obj: Mapping[str, object], *names: str) -> None:
    """Remove those of the fields that are present. `obj` is a dict of any kind."""
    for name in names:
        cast(Object, obj).pop(name, None)


def restore(obj: Mapping[str, object], old: Mapping[str, object], name: str) -> None:
    """Give the field its old value, or remove it if it had none. `obj` is a dict of any kind."""
    fields = cast(Object, obj)
    if name in old:
        fields[name] = old[name]
    else:
        fields.pop(name, None)


def _read(obj: Mapping[str, object], path: str) -> str:
    value = get_dotted(obj, path)
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)
