"""Pure: CustomResourceDefinition. Its schemas are checked in `custom_schemas`.

Errors name the fields of upstream's internal form, which moves a value that all versions share to the top level:
`spec.validation.openAPIV3Schema`.
"""

import re
from collections.abc import Iterator

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import field_checks
from kubette.api.validation.rules import required, struct
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names, object_meta
from kubette.apimachinery.field_errors import FieldError, show
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.custom_schemas import formats, internal_form, keywords, markers, schema_checks, structure
from kubette.kube_apiserver.custom_schemas.keywords import Node
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apiextensions import authorities, conditions
from kubette.kube_apiserver.kinds.shared import client_config
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import without_keys

Errors = Iterator[FieldError]

SELECTABLE_FIELDS_MAX = 8
WARNING_BYTES_MAX = 256
_ONE_STORED = "must have exactly one version marked as storage version"
_SHAREABLE = ("schema", "subresources", "additionalPrinterColumns", "selectableFields")
_NAMES_GIVEN = struct(plural=required(), singular=required(), kind=required(), listKind=required())
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")
_FORMAT_WARNINGS_SINCE_MINOR = 34
_STATUS_OWNS_METADATA_SINCE_MINOR = 36
_SET_WARNINGS_SINCE_MINOR = 37
_MORE_COLUMNS_SINCE_MINOR = 37
_MORE_COLUMNS = (
    *cells.columns("Name", "Scope", "Versions"),
    cells.Column("Created At", "date"),
    *cells.columns("Group*", "Kind*", "ShortNames*", "Established?*"),
)


class CustomResourceDefinitionStrategy(Strategy[k8s.CustomResourceDefinition]):
    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False
    initial_status = {"conditions": None, "acceptedNames": {"plural": "", "kind": ""}}
    gated = {"CRDObservedGenerationTracking": ("status.observedGeneration", "status.conditions.observedGeneration")}
    introduced = {31: ("spec.versions.selectableFields",)}

    def __init__(self, kind: Kind, minor: int = NEWEST_MINOR, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        if minor >= _MORE_COLUMNS_SINCE_MINOR:
            self.printer_columns = _MORE_COLUMNS

    def default(self, obj: k8s.CustomResourceDefinition) -> None:
        spec = obj.setdefault("spec", {})
        given = spec.setdefault("names", {})
        if kind := given.get("kind"):
            given.setdefault("singular", kind.lower())
            given.setdefault("listKind", kind + "List")
        for version in spec.get("versions", ()):
            version.setdefault("served", False)
            version.setdefault("storage", False)
        conversion = spec.setdefault("conversion", {"strategy": "None"})
        if not any(value != [] for value in conversion.get("webhook", {}).values()):
            conversion.pop("webhook", None)
        client_config.default(conversion.get("webhook", {}).get("clientConfig", {}))

    def prepare_for_create(self, obj: k8s.CustomResourceDefinition, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _note_storage_version(obj)

    def prepare_for_update(
        self,
        obj: k8s.CustomResourceDefinition,
        old: k8s.CustomResourceDefinition,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if not subresource or not obj.setdefault("status", {}).get("storedVersions"):
            _note_storage_version(obj)

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        if not subresource:
            return (("status",),)
        return (("spec",),) if self.minor >= _STATUS_OWNS_METADATA_SINCE_MINOR else (("metadata",), ("spec",))

    def validate(self, obj: k8s.CustomResourceDefinition) -> list[FieldError]:
        wanted = f"{obj['spec']['names'].get('plural', '')}.{obj['spec'].get('group', '')}"

        def name_check(name: str) -> list[str]:
            return names.dns1123_subdomain(name) + (
                [] if name == wanted else ['must be spec.names.plural+"."+spec.group']
            )

        return [
            *object_meta.validate(obj, False, name_check),
            *_spec(obj, None, self.minor),
            *_stored_versions(obj),
            *_policies(obj, None),
        ]

    def validate_update(
        self, obj: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition, subresource: str = ""
    ) -> list[FieldError]:
        errors = object_meta.validate_update(obj, old)
        if subresource:
            return [*errors, *_names(Field(obj)["status"]["acceptedNames"].showing(conditions.accepted_names(obj)))]
        errors += [*_spec(obj, old, self.minor), *_kept(obj, old), *_stored_versions(obj), *_policies(obj, old)]
        return errors or object_meta.generated_name(obj, names.path_segment)

    def warnings(self, obj: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition | None = None) -> list[str]:
        if old is not None and obj["spec"] == old["spec"]:
            return []
        before = _schema_warnings(old, self.minor) if old is not None else []
        return [text for text in _schema_warnings(obj, self.minor) if text not in before]

    def cells(self, obj: k8s.CustomResourceDefinition, now: float) -> list[object]:
        name, created = super().cells(obj, now)
        if self.minor < _MORE_COLUMNS_SINCE_MINOR:
            return [name, created]
        spec = obj.get("spec", {})
        given = spec.get("names", {})
        served = [version for version in spec.get("versions", ()) if version.get("served")]
        versions = sorted(one["name"] + ("(storage)" if one.get("storage") else "") for one in served)
        short_names = ",".join(given.get("shortNames", ()))
        wide = [spec.get("group"), given.get("kind"), short_names, meta.is_condition_true(obj, "Established")]
        return [name, spec.get("scope"), ",".join(versions), created, *wide]


def _schemas(crd: k8s.CustomResourceDefinition) -> list[Node]:
    return [schema for schema in map(keywords.of_version, crd["spec"].get("versions", ())) if schema is not None]


def _schema_warnings(crd: k8s.CustomResourceDefinition, minor: int) -> list[str]:
    nodes = [node for schema in _schemas(crd) for node in keywords.every(schema)]
    texts = [f"unrecognized format {show(node['format'])}" for node in nodes if _has_odd_format(node, minor)]
    if minor >= _SET_WARNINGS_SINCE_MINOR:
        sets = [node for node in nodes if node.get(keywords.LIST_TYPE) == "set"]
        item_types = {(keywords.single(node, "items") or {}).get("type") for node in sets}
        texts += [
            f'{keywords.LIST_TYPE}: set for items of type "{name}" is not supported by server-side apply or CEL '
            "validation rules"
            for name in ("array", "object")
            if name in item_types
        ]
    return texts


def _has_odd_format(node: Node, minor: int) -> bool:
    since = _FORMAT_WARNINGS_SINCE_MINOR if node.get("type") == "string" else formats.NUMBERS_SINCE_MINOR
    return "format" in node and minor >= since and not formats.recognized(node, minor)


def _note_storage_version(obj: k8s.CustomResourceDefinition) -> None:
    storage = [version.get("name", "") for version in obj["spec"].get("versions", ()) if version.get("storage")][:1]
    obj["status"] = {
        **obj["status"],
        "storedVersions": list(dict.fromkeys([*(obj["status"].get("storedVersions") or ()), *storage])),
    }


def _label(name: Field) -> Errors:
    if faults := names.dns1035_label(name.value):
        yield from name.invalid(",".join(faults))


def _spec(crd: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition | None, minor: int) -> Errors:
    spec = Field(crd)["spec"]
    versions = spec["versions"].value or []
    common = {}
    for name in _SHAREABLE:
        if versions and all(name in one and one[name] == versions[0][name] for one in versions):
            common[name] = versions[0][name]
    # The internal form has these beside the versions, and no longer in them.
    shared = spec.showing(common)
    own = spec["versions"].showing([without_keys(version, common) for version in versions])
    former = _schemas(old) if old is not None else []
    # A value that an older cluster has accepted may stay.
    is_legacy = old is not None and old["spec"].get("preserveUnknownFields") and spec["preserveUnknownFields"].value

    def schema_errors(holder: Field, users: list[k8s.CustomResourceDefinitionVersion]) -> list[FieldError]:
        schema = holder["openAPIV3Schema"]
        if not schema.is_set or (is_legacy and schema.value in former):
            return []
        has_status = any("status" in version.get("subresources", ()) for version in users)
        return schema.check(schema_checks.errors, has_status, minor, former)

    yield from _group(spec["group"])
    yield from spec["scope"].check(field_checks.one_of, ("Cluster", "Namespaced"))
    for version in spec["versions"]:
        if not (schema := version["schema"]["openAPIV3Schema"]).is_set and not is_legacy:
            yield from schema.required()
    if spec["preserveUnknownFields"] and any(
        "default" in node for one in _schemas(crd) for node in keywords.every(one)
    ):
        yield from spec["preserveUnknownFields"].invalid("must be false in order to use defaults in the schema")
    for version, whole in zip(own, versions, strict=True):
        yield from _label(version["name"].otherwise(""))
        for why in _warning_faults(version.value):
            yield from version["deprecationWarning"].invalid(why)
        yield from schema_errors(version["schema"], [whole])
        yield from _views(version, "`version.schema.openAPIV3Schema` is not included")
    yield from _versions_together(own) if spec["versions"].is_set else spec["versions"].invalid(_ONE_STORED)
    if own[0]["name"]:
        # The internal form repeats the name of the first version, as v1beta1 did.
        yield from _label(own[0]["name"].named_as(spec["version"]))
    yield from spec["names"].check(_NAMES_GIVEN)
    yield from _names(spec["names"])
    yield from schema_errors(shared["schema"].named_as(spec["validation"]), versions)
    yield from _views(shared, "validations.schema is included")
    yield from _conversion(crd, old)


def _group(group: Field) -> list[FieldError]:
    if not group:
        return group.required()
    if faults := names.dns1123_subdomain(group.value):
        return group.invalid(",".join(faults))
    return [] if "." in group.value else group.invalid("should be a domain with at least one dot")


def _names(given: Field) -> Errors:
    for name in (given["plural"], given["singular"]):
        if name:
            yield from _label(name)
    for name in (given["kind"], given["listKind"]):
        yield from markers.kind_name(name.value or "", name.path)
    for name in given["shortNames"]:
        yield from _label(name)
    if given["kind"] and given["kind"].value == given["listKind"].value:
        yield from given["listKind"].invalid("kind and listKind may not be the same")
    for name in given["categories"]:
        yield from _label(name)


def _warning_faults(version: k8s.CustomResourceDefinitionVersion) -> Iterator[str]:
    text = version.get("deprecationWarning")
    if text is None:
        return
    if not version.get("deprecated"):
        yield "can only be set for deprecated versions"
        return
    if not 0 < len(text.encode()) <= WARNING_BYTES_MAX:
        yield f"must be <= {WARNING_BYTES_MAX} characters long" if text else "must not be an empty string"
    if not text.isprintable():
        index = next(index for index, char in enumerate(text) if not char.isprintable())
        yield (
            "must only contain printable UTF-8 characters; non-printable character found at index "
            f"{len(text[:index].encode())}"
        )


def _versions_together(versions: Field) -> Errors:
    if len({version.get("name", "") for version in versions.value}) < len(versions.value):
        yield from versions.showing(internal_form.versions(versions.value)).invalid("must contain unique version names")
    if sum(version["storage"] for version in versions.value) != 1:
        yield from versions.showing(internal_form.versions(versions.value)).invalid(_ONE_STORED)


def _views(holder: Field, schema_condition: str) -> Errors:
    """Check the JSON paths of the scale subresource, the columns and the selectable fields."""
    if (scale := holder["subresources"]["scale"]).is_set:
        yield from _json_path(scale["specReplicasPath"], ".spec")
        yield from _json_path(scale["statusReplicasPath"], ".status")
        if scale["labelSelectorPath"]:
            yield from _json_path(scale["labelSelectorPath"], ".spec", ".status")
    for column in holder["additionalPrinterColumns"]:
        yield from _column(column)
    if fields := holder["selectableFields"]:
        if (schema := keywords.of_version(holder.value)) is None:
            yield from fields.showing("").invalid(f"may only be set when {schema_condition}")
        else:
            if obstacle := structure.obstacle(schema):
                yield from holder["schema"]["openAPIV3Schema"].showing("").invalid(obstacle)
            yield from _selectable(fields, schema)


def _json_path(text: Field, *roots: str) -> Errors:
    if not text:
        yield from text.required()
    elif not text.value.startswith("."):
        yield from text.invalid("must be a simple json path starting with .")
    elif roots and not any(text.value.startswith(f"{root}.") for root in roots):
        yield from text.invalid(
            f"should be a json path under {'either ' if len(roots) > 1 else ''}{' or '.join(roots)}"
        )


def _column(column: Field) -> Errors:
    if not column["name"]:
        yield from column["name"].required()
    if (form := column["type"]).value not in _COLUMN_TYPES:
        why = f"must be one of {','.join(_COLUMN_TYPES)}"
        yield from form.invalid(why) if form else form.required(why)
    if column["format"].value not in (None, *_COLUMN_FORMATS):
        yield from column["format"].invalid(f"must be one of {','.join(_COLUMN_FORMATS)}")
    # Upstream spells it as v1beta1 did.
    yield from _json_path(column["jsonPath"].named_as(column["JSONPath"]))


def _selectable(fields: Field, schema: Node) -> Errors:
    seen: set[str] = set()
    for field in fields:
        text = field["jsonPath"]
        if not text:
            yield from text.required()
        elif isinstance(found := _follow(text.value, schema), str):
            yield from text.invalid(f"is an invalid path: {found}")
        else:
            if text.value.split(".")[1] == "metadata":
                yield from text.invalid("must not point to fields in metadata")
            if found.get("type") not in ("string", "boolean", "integer"):
                why = (
                    "must point to a field of type string, boolean or integer. Enum string fields and strings with "
                    "formats are allowed."
                )
                yield from text.invalid(why)
            if text.value in seen:
                yield from text.duplicate()
            seen.add(text.value)
    if len(seen) > SELECTABLE_FIELDS_MAX:
        yield from fields.too_many(len(seen), SELECTABLE_FIELDS_MAX)


def _follow(text: str, node: Node) -> Node | str:
    """Return the schema at a dotted path, or a message that says why there is none."""
    tokens = iter(re.findall(r"[.\[\]]|[^.\[\]]+", text))
    for token in tokens:
        if token != ".":
            return "array notation is not allowed" if token == "[" else f"expected [ or . but got: {token}"
        if (name := next(tokens, None)) is None:
            return "unexpected end of JSON path"
        if (below := keywords.member(node, name)) is None:
            return "does not refer to a valid field"
        node = below
    return node


def _conversion(crd: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition | None) -> Errors:
    spec = Field(crd)["spec"]
    conversion = spec["conversion"]
    strategy = conversion["strategy"].otherwise("")
    # The internal form has no `webhook` around these two.
    config = conversion["webhook"]["clientConfig"].named_as(conversion["webhookClientConfig"])
    understood = conversion["webhook"]["conversionReviewVersions"].named_as(conversion["conversionReviewVersions"])
    if strategy.value != "None" and spec["preserveUnknownFields"]:
        yield from strategy.invalid("must be None if spec.preserveUnknownFields is true")
    yield from strategy.check(field_checks.one_of, ("None", "Webhook"))
    if strategy.value != "Webhook":
        for field, is_given in ((config, config.is_set), (understood, bool(understood))):
            if is_given:
                yield from field.forbidden("should not be set when strategy is not set to Webhook")
        return
    if not config.is_set:
        yield from config.required("required when strategy is set to Webhook")
    else:
        yield from config.check(client_config.validate)
        # A placeholder only keeps a new definition from being established. A working CA bundle may not be broken.
        if (
            old is not None
            and meta.is_condition_true(old, "Established")
            and (why := authorities.fault(crd))
            and not authorities.fault(old)
        ):
            yield from config["caBundle"].invalid(why)
    yield from client_config.review_versions(understood) if understood else understood.required()


def _kept(crd: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition) -> Errors:
    spec = Field(crd)["spec"]
    before = Field(old)["spec"]
    if meta.is_condition_true(old, "Established"):
        yield from spec["scope"].otherwise("").same_as(before["scope"])
        yield from spec["names"]["kind"].otherwise("").same_as(before["names"]["kind"])
    yield from spec["group"].otherwise("").same_as(before["group"])
    yield from spec["names"]["plural"].otherwise("").same_as(before["names"]["plural"])


def _stored_versions(crd: k8s.CustomResourceDefinition) -> Errors:
    stored = Field(crd)["status"]["storedVersions"]
    if not stored:
        yield from stored.showing(None).invalid("must have at least one stored version")
        return
    unmatched = set(stored.value)
    for version in crd["spec"].get("versions", ()):
        name = version.get("name", "")
        if version["storage"] and name not in unmatched:
            yield from stored.invalid(f"must have the storage version {name}")
        unmatched.discard(name)
    for name in sorted(unmatched):
        why = (
            f"missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions "
            f"until a storage migration ensures no data remains persisted in {name} and removes {name} from "
            "status.storedVersions"
        )
        yield from stored[stored.value.index(name)].invalid(why)


def _policies(crd: k8s.CustomResourceDefinition, old: k8s.CustomResourceDefinition | None) -> Errors:
    """Check the approval annotation and `preserveUnknownFields`. An update may keep their old values."""
    approval = conditions.approval(crd)
    annotation = Field(crd)["metadata"]["annotations"].entry(conditions.APPROVAL_ANNOTATION)
    if approval is not None and (old is None or approval != conditions.approval(old)):
        if approval.reason == "MissingAnnotation":
            yield from annotation.required(approval.message)
        elif approval.reason == "InvalidAnnotation":
            yield from annotation.invalid(approval.message)
    preserves = Field(crd)["spec"]["preserveUnknownFields"]
    if preserves and not (old and old["spec"].get("preserveUnknownFields")):
        yield from preserves.invalid(
            f"cannot set to true, set {keywords.PRESERVE} to true in spec.versions[*].schema instead"
        )
