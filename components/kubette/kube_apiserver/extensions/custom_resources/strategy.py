"""Pure: derives the strategy of one version of a custom kind from its entry in `spec.versions`."""

from functools import cached_property
from typing import TYPE_CHECKING

from kubette.api.kinds import Kind
from kubette.apimachinery import field_errors, k8s, meta, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.custom_schemas import keywords, markers, values
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, LIST_TYPE, NO_PATH, RULES, Node
from kubette.kube_apiserver.custom_schemas.scale_paths import ScalePaths
from kubette.kube_apiserver.extensions.custom_resources import columns
from kubette.kube_apiserver.kinds.cells import ColumnDefinition
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, restore

if TYPE_CHECKING:
    from kubette.kube_apiserver.expressions.schema_rules import Rules

_STATUS_OWNS_NO_METADATA_SINCE_MINOR = 36
# CEL rules rely on types, required fields and sizes, from which their cost was estimated.
_BLOCKING = frozenset(
    {"FieldValueNotSupported", "FieldValueRequired", "FieldValueTooLong", "FieldValueTooMany", "FieldValueTypeInvalid"}
)
_NOT_CHECKED = (
    "some validation rules were not checked because the object was invalid; correct the existing errors to "
    "complete validation"
)


class CustomStrategy(Strategy[Object]):
    """The strategy of a custom resource. It sets no defaults, because decoding has done that."""

    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False

    def __init__(self, kind: Kind, version: k8s.CustomResourceDefinitionVersion, schema: Node, minor: int) -> None:
        super().__init__(kind, minor)
        self._schema = schema
        self._columns = columns.of_version(version)
        self.selectable = tuple(field["jsonPath"].removeprefix(".") for field in version.get("selectableFields", ()))
        self.initial_status = {} if kind.has_status() else None
        scale = version.get("subresources", {}).get("scale")
        self.scale = (
            ScalePaths(scale["specReplicasPath"], scale["statusReplicasPath"], scale.get("labelSelectorPath", ""))
            if scale
            else None
        )
        # The violations that ratcheting tolerated in the last validated object. This is safe because `warnings` follows
        # validation without an await.
        self._tolerated: list[str] = []

    @cached_property
    def _keywords(self) -> set[str]:
        return {keyword for node in keywords.every(self._schema) for keyword in node}

    @cached_property
    def _rules(self) -> "Rules":
        from kubette.kube_apiserver.expressions.schema_rules import Rules

        return Rules(self._schema, minor=self.minor)

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        meta.metadata(obj)["generation"] = 1
        if self.kind.has_status():
            obj.pop("status", None)

    def prepare_for_status_update(self, obj: Object, old: Object) -> None:
        written = meta.metadata(obj)
        for name in (obj.keys() | old.keys()) - {"status"}:
            restore(obj, old, name)
        obj["metadata"] = dict(old["metadata"])
        restore(obj["metadata"], written, "managedFields")

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        if subresource == "status" and self.minor >= _STATUS_OWNS_NO_METADATA_SINCE_MINOR:
            return (("metadata",), ("spec",))
        return super().reset_fields(subresource)

    def generation_changes(self, obj: Object, old: Object) -> bool:
        return keywords.canonical({**obj, "metadata": None}) != keywords.canonical({**old, "metadata": None})

    def validate(self, obj: Object) -> list[FieldError]:
        errors = self.validate_metadata(obj) + values.errors(obj, self._schema, self.minor)
        return self._with_extensions(errors, obj, None)

    def validate_update(self, obj: Object, old: Object, subresource: str = "") -> list[FieldError]:
        errors = object_meta.validate_update(obj, old)
        if subresource != "status":
            errors += values.errors(obj, self._schema, self.minor, old)
        elif "status" in obj:
            errors += values.errors(
                obj["status"], keywords.member(self._schema, "status") or {}, self.minor, old.get("status"), "status"
            )
        return self._with_extensions(errors, obj, old, subresource == "status")

    def _with_extensions(
        self, errors: list[FieldError], obj: Object, old: Object | None, of_status: bool = False
    ) -> list[FieldError]:
        self._tolerated = []
        if self.scale is not None:
            errors += self.scale.errors(obj, of_status)
        if EMBEDDED in self._keywords and not of_status:
            errors += markers.embedded(obj, self._schema)
        if LIST_TYPE in self._keywords and (repeated := list(markers.duplicates(obj, self._schema))):
            errors += [] if old is not None and any(markers.duplicates(old, self._schema)) else repeated
        if RULES not in self._keywords:
            return errors
        if any(error.reason in _BLOCKING for error in errors):
            return [*errors, field_errors.invalid(NO_PATH, None, _NOT_CHECKED)]
        return errors + self._rules.validate(obj, old, warnings=self._tolerated)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        added = sorted(set(meta.finalizers(obj)) - set(meta.finalizers(old or {})))
        return self._tolerated + [
            f'metadata.finalizers: "{name}": prefer a domain-qualified finalizer name '
            f"{'including a path (/) ' if '.' in name else ''}"
            "to avoid accidental conflicts with other finalizer writers"
            for name in added
            if object_meta.unqualified_finalizer(name, "")
        ]

    def columns(self) -> list[ColumnDefinition]:
        return [columns.definition(column) for column in self._columns]

    def cells(self, obj: Object, now: float) -> list[object]:
        return [columns.cell(column, obj, now) for column in self._columns]
