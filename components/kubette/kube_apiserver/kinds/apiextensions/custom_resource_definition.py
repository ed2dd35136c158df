"""Pure: CustomResourceDefinition. What is asked of its schemas is in `extensions.custom_resources`.

Errors name the fields of upstream's internal form, in which what all versions have alike stands once, beside them: `spec.validation.openAPIV3Schema`.
"""

import re
from collections.abc import Iterator
from typing import Any

from kubette.apimachinery import meta, names, object_meta
from kubette.apimachinery.field_errors import FieldError, duplicate, forbidden, invalid, not_supported, required, show, too_many
from kubette.kube_apiserver.custom_schemas import formats, internal_form, keywords, markers, schema_checks
from kubette.kube_apiserver.custom_schemas.keywords import Node
from kubette.kube_apiserver.kinds.apiextensions import authorities, conditions
from kubette.kube_apiserver.kinds.shared import client_config
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, immutable, restore

Object = dict[str, Any]
Errors = Iterator[FieldError]

SELECTABLE_FIELDS_MAX = 8
WARNING_BYTES_MAX = 256
_ONE_STORED = "must have exactly one version marked as storage version"
_SHAREABLE = ("schema", "subresources", "additionalPrinterColumns", "selectableFields")
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")


class CustomResourceDefinitionStrategy(Strategy):
    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False
    status_keeps_labels = True
    initial_status = {"conditions": None, "acceptedNames": {"plural": "", "kind": ""}}

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        given = spec.setdefault("names", {})
        if kind := given.get("kind"):
            given.setdefault("singular", kind.lower())
            given.setdefault("listKind", kind + "List")
        for version in spec.get("versions", ()):
            version |= {name: version.get(name, False) for name in ("served", "storage")}
        conversion = spec.setdefault("conversion", {"strategy": "None"})
        if not any(value != [] for value in conversion.get("webhook", {}).values()):
            conversion.pop("webhook", None)
        client_config.default(conversion.get("webhook", {}).get("clientConfig", {}))

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _note_storage_version(obj)

    def prepare_for_update(self, obj: Object, old: Object, subresource: str = "", context: Context | None = None) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if subresource:
            restore(obj["metadata"], old["metadata"], "annotations")
        if not subresource or not obj.setdefault("status", {}).get("storedVersions"):
            _note_storage_version(obj)

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        return (("metadata",), ("spec",)) if subresource else (("status",),)

    def validate(self, obj: Object) -> list[FieldError]:
        wanted = f"{obj['spec']['names'].get('plural', '')}.{obj['spec'].get('group', '')}"

        def name_check(name: str) -> list[str]:
            return names.dns1123_subdomain(name) + ([] if name == wanted else ['must be spec.names.plural+"."+spec.group'])

        return [*object_meta.validate(obj, False, name_check), *_spec(obj, None, self.minor), *_stored_versions(obj), *_policies(obj, None)]

    def validate_update(self, obj: Object, old: Object, subresource: str = "") -> list[FieldError]:
        errors = object_meta.validate_update(obj, old)
        if subresource:
            return [*errors, *_names(conditions.accepted_names(obj), "status.acceptedNames")]
        errors += [*_spec(obj, old, self.minor), *_kept(obj, old), *_stored_versions(obj), *_policies(obj, old)]
        return errors or object_meta.generated_name(obj, names.path_segment)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if old is not None and obj["spec"] == old["spec"]:
            return []
        before = _string_formats(old) if old is not None else []
        return [f"unrecognized format {show(name)}" for name in _string_formats(obj) if name not in before and not formats.check_of(name, self.minor)]


def _schemas(crd: Object) -> list[Node]:
    return [schema for schema in map(keywords.of_version, crd["spec"].get("versions", ())) if schema is not None]


def _string_formats(crd: Object) -> list[str]:
    return [node["format"] for schema in _schemas(crd) for node in keywords.every(schema) if "format" in node and node.get("type") == "string"]


def _note_storage_version(obj: Object) -> None:
    storage = [version.get("name", "") for version in obj["spec"].get("versions", ()) if version.get("storage")][:1]
    obj["status"] = {**obj["status"], "storedVersions": list(dict.fromkeys([*(obj["status"].get("storedVersions") or ()), *storage]))}


def _label(value: str, path: str) -> Errors:
    if faults := names.dns1035_label(value):
        yield invalid(path, value, ",".join(faults))


def _choice(value: str | None, choices: tuple[str, ...], path: str) -> Errors:
    if value not in choices:
        yield not_supported(path, value, choices) if value else required(path)


def _spec(crd: Object, old: Object | None, minor: int) -> Errors:
    spec = crd["spec"]
    versions = spec.get("versions", [])
    shared = {name: versions[0][name] for name in _SHAREABLE if versions and all(name in one and one[name] == versions[0][name] for one in versions)}
    own = [{name: value for name, value in version.items() if name not in shared} for version in versions]
    former = _schemas(old) if old is not None else []
    # What an older cluster let in may stay as it is.
    is_legacy = old is not None and old["spec"].get("preserveUnknownFields") and spec.get("preserveUnknownFields")

    def schema_errors(holder: Object, users: list[Object], path: str) -> list[FieldError]:
        schema = keywords.of_version(holder)
        if schema is None or (is_legacy and schema in former):
            return []
        has_status = any("status" in version.get("subresources", ()) for version in users)
        return schema_checks.errors(schema, f"{path}.openAPIV3Schema", has_status, minor, former)

    yield from _group(spec.get("group"))
    yield from _choice(spec.get("scope"), ("Cluster", "Namespaced"), "spec.scope")
    for index, version in enumerate(versions):
        if keywords.of_version(version) is None and not is_legacy:
            yield required(f"spec.versions[{index}].schema.openAPIV3Schema")
    if spec.get("preserveUnknownFields") and any("default" in node for schema in _schemas(crd) for node in keywords.every(schema)):
        yield invalid("spec.preserveUnknownFields", True, "must be false in order to use defaults in the schema")
    for index, version in enumerate(own):
        path = f"spec.versions[{index}]"
        yield from _label(version.get("name", ""), f"{path}.name")
        yield from (invalid(f"{path}.deprecationWarning", version["deprecationWarning"], why) for why in _warning_faults(version))
        yield from schema_errors(version, [versions[index]], f"{path}.schema")
        yield from _views(version, path, "`version.schema.openAPIV3Schema` is not included")
    yield from _versions_together(own) if "versions" in spec else [invalid("spec.versions", None, _ONE_STORED)]
    yield from (required(f"spec.names.{name}") for name in ("plural", "singular", "kind", "listKind") if not spec["names"].get(name))
    yield from _names(spec["names"], "spec.names")
    yield from schema_errors(shared, versions, "spec.validation")
    yield from _views(shared, "spec", "validations.schema is included")
    yield from _conversion(crd, old)


def _group(group: str | None) -> Errors:
    if not group:
        yield required("spec.group")
    elif faults := names.dns1123_subdomain(group):
        yield invalid("spec.group", group, ",".join(faults))
    elif "." not in group:
        yield invalid("spec.group", group, "should be a domain with at least one dot")


def _names(given: Object, path: str) -> Errors:
    for name in ("plural", "singular"):
        if given.get(name):
            yield from _label(given[name], f"{path}.{name}")
    for name in ("kind", "listKind"):
        yield from markers.kind_name(given.get(name, ""), f"{path}.{name}")
    for index, name in enumerate(given.get("shortNames", ())):
        yield from _label(name, f"{path}.shortNames[{index}]")
    if given.get("kind") and given["kind"] == given.get("listKind"):
        yield invalid(f"{path}.listKind", given["listKind"], "kind and listKind may not be the same")
    for index, name in enumerate(given.get("categories", ())):
        yield from _label(name, f"{path}.categories[{index}]")


def _warning_faults(version: Object) -> Iterator[str]:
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
        yield f"must only contain printable UTF-8 characters; non-printable character found at index {len(text[:index].encode())}"


def _versions_together(versions: list[Object]) -> Errors:
    if len({version.get("name", "") for version in versions}) < len(versions):
        yield invalid("spec.versions", internal_form.versions(versions), "must contain unique version names")
    if sum(version["storage"] for version in versions) != 1:
        yield invalid("spec.versions", internal_form.versions(versions), _ONE_STORED)
    if versions and versions[0].get("name"):
        yield from _label(versions[0]["name"], "spec.version")


def _views(holder: Object, path: str, schema_condition: str) -> Errors:
    """The paths into objects: of the scale, of columns, of selectable fields."""
    if (scale := holder.get("subresources", {}).get("scale")) is not None:
        where = f"{path}.subresources.scale"
        yield from _json_path(scale.get("specReplicasPath"), f"{where}.specReplicasPath", ".spec")
        yield from _json_path(scale.get("statusReplicasPath"), f"{where}.statusReplicasPath", ".status")
        if scale.get("labelSelectorPath"):
            yield from _json_path(scale["labelSelectorPath"], f"{where}.labelSelectorPath", ".spec", ".status")
    for index, column in enumerate(holder.get("additionalPrinterColumns", ())):
        yield from _column(column, f"{path}.additionalPrinterColumns[{index}]")
    if fields := holder.get("selectableFields"):
        if (schema := keywords.of_version(holder)) is None:
            yield invalid(f"{path}.selectableFields", "", f"may only be set when {schema_condition}")
        else:
            yield from _selectable([field.get("jsonPath", "") for field in fields], schema, f"{path}.selectableFields")


def _json_path(text: str | None, path: str, *roots: str) -> Errors:
    if not text:
        yield required(path)
    elif not text.startswith("."):
        yield invalid(path, text, "must be a simple json path starting with .")
    elif roots and not any(text.startswith(f"{root}.") for root in roots):
        yield invalid(path, text, f"should be a json path under {'either ' if len(roots) > 1 else ''}{' or '.join(roots)}")


def _column(column: Object, path: str) -> Errors:
    if not column.get("name"):
        yield required(f"{path}.name")
    if (form := column.get("type")) not in _COLUMN_TYPES:
        why = f"must be one of {','.join(_COLUMN_TYPES)}"
        yield invalid(f"{path}.type", form, why) if form else required(f"{path}.type", why)
    if "format" in column and column["format"] not in _COLUMN_FORMATS:
        yield invalid(f"{path}.format", column["format"], f"must be one of {','.join(_COLUMN_FORMATS)}")
    yield from _json_path(column.get("jsonPath"), f"{path}.JSONPath")


def _selectable(fields: list[str], schema: Node, path: str) -> Errors:
    seen: set[str] = set()
    for index, text in enumerate(fields):
        where = f"{path}[{index}].jsonPath"
        if not text:
            yield required(where)
        elif isinstance(found := _follow(text, schema), str):
            yield invalid(where, text, f"is an invalid path: {found}")
        else:
            if text.split(".")[1] == "metadata":
                yield invalid(where, text, "must not point to fields in metadata")
            if found.get("type") not in ("string", "boolean", "integer"):
                why = "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed."
                yield invalid(where, text, why)
            if text in seen:
                yield duplicate(where, text)
            seen.add(text)
    if len(seen) > SELECTABLE_FIELDS_MAX:
        yield too_many(path, len(seen), SELECTABLE_FIELDS_MAX)


def _follow(text: str, node: Node) -> Node | str:
    """The schema at a path of dots, or why there is none."""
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


def _conversion(crd: Object, old: Object | None) -> Errors:
    strategy, webhook = crd["spec"]["conversion"].get("strategy", ""), crd["spec"]["conversion"].get("webhook", {})
    config, understood = webhook.get("clientConfig"), webhook.get("conversionReviewVersions")
    config_path, versions_path = "spec.conversion.webhookClientConfig", "spec.conversion.conversionReviewVersions"
    if strategy != "None" and crd["spec"].get("preserveUnknownFields"):
        yield invalid("spec.conversion.strategy", strategy, "must be None if spec.preserveUnknownFields is true")
    yield from _choice(strategy, ("None", "Webhook"), "spec.conversion.strategy")
    if strategy != "Webhook":
        for path, is_given in ((config_path, config is not None), (versions_path, understood)):
            if is_given:
                yield forbidden(path, "should not be set when strategy is not set to Webhook")
        return
    if config is None:
        yield required(config_path, "required when strategy is set to Webhook")
    else:
        yield from client_config.validate(config, config_path)
        # A placeholder keeps a new definition from being established; one that works may not be broken.
        if old is not None and meta.is_condition_true(old, "Established") and (why := authorities.fault(crd)) and not authorities.fault(old):
            yield invalid(f"{config_path}.caBundle", config["caBundle"], why)
    yield from _review_versions(understood, versions_path) if understood else [required(versions_path)]


def _review_versions(understood: list[str], path: str) -> Errors:
    for index, version in enumerate(understood):
        faults = ["duplicate version"] if version in understood[:index] else names.dns1035_label(version)
        yield from (invalid(f"{path}[{index}]", version, why) for why in faults)
    if set(understood).isdisjoint(client_config.REVIEW_VERSIONS):
        yield invalid(path, understood, f"must include at least one of {', '.join(client_config.REVIEW_VERSIONS)}")


def _kept(crd: Object, old: Object) -> Errors:
    spec, before = crd["spec"], old["spec"]
    if meta.is_condition_true(old, "Established"):
        yield from immutable(spec.get("scope", ""), before["scope"], "spec.scope")
        yield from immutable(spec["names"].get("kind", ""), before["names"]["kind"], "spec.names.kind")
    yield from immutable(spec.get("group", ""), before["group"], "spec.group")
    yield from immutable(spec["names"].get("plural", ""), before["names"]["plural"], "spec.names.plural")


def _stored_versions(crd: Object) -> Errors:
    stored, path = crd["status"]["storedVersions"], "status.storedVersions"
    if not stored:
        yield invalid(path, None, "must have at least one stored version")
        return
    unmatched = set(stored)
    for version in crd["spec"].get("versions", ()):
        name = version.get("name", "")
        if version["storage"] and name not in unmatched:
            yield invalid(path, stored, f"must have the storage version {name}")
        unmatched.discard(name)
    for name in sorted(unmatched):
        why = (
            f"missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions until a storage migration "
            f"ensures no data remains persisted in {name} and removes {name} from status.storedVersions"
        )
        yield invalid(f"{path}[{stored.index(name)}]", name, why)


def _policies(crd: Object, old: Object | None) -> Errors:
    """What is refused only when it is new."""
    approval, path = conditions.approval(crd), f"metadata.annotations[{conditions.APPROVAL_ANNOTATION}]"
    if approval is not None and (old is None or approval != conditions.approval(old)):
        if approval.reason == "MissingAnnotation":
            yield required(path, approval.message)
        elif approval.reason == "InvalidAnnotation":
            yield invalid(path, meta.annotations(crd)[conditions.APPROVAL_ANNOTATION], approval.message)
    if crd["spec"].get("preserveUnknownFields") and not (old and old["spec"].get("preserveUnknownFields")):
        why = f"cannot set to true, set {keywords.PRESERVE} to true in spec.versions[*].schema instead"
        yield invalid("spec.preserveUnknownFields", True, why)
