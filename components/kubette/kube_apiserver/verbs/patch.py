"""PATCH: JSON patch, merge patch, strategic merge patch and server-side apply.

A patch is applied to the object as it is; when somebody else was faster it is applied again to what they left. Only a
patch that names a resourceVersion can conflict.
"""

import functools
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import (
    apply,
    codec,
    field_errors,
    go_json,
    go_values,
    last_applied,
    meta,
    patch,
    status,
    typed,
    validation,
)
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.custom_schemas import keywords, type_meta
from kubette.kube_apiserver.filters import bodies
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import body, options, other_versions, persist, render, update, verbatim, write
from kubette.stdx import go_quoting

JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"
TYPES = (JSON_PATCH, MERGE_PATCH, STRATEGIC, APPLY)
CUSTOM_TYPES = (JSON_PATCH, MERGE_PATCH, APPLY)  # A strategic merge needs merge keys, which only Go structs have.
DECODERS_TYPE = {
    JSON_PATCH: "[]handlers.jsonPatchOp",
    MERGE_PATCH: "map[string]interface {}",
    STRATEGIC: "map[string]interface {}",
}
REJECTED = "the server rejected our request due to an error in our request"
# These releases have a bug: a field that an apply has emptied stays as `{}`, and so cannot be removed with `null`.
_KEEPING_EMPTIED_FIELDS = ((1, 36, 0), (1, 36, 1), (1, 36, 2))


@dataclass(frozen=True, slots=True)
class Change:
    """A decoded patch other than an apply."""

    type: str
    document: Any
    duplicates: tuple[str, ...]

    def applied_to(
        self, call: Call, current: Object, schema: Schema | None, api_version: str, kind: str, field_validation: str
    ) -> Object:
        """Apply the patch and return a new object, typed by the schema. Raises BadRequest or Invalid."""
        try:
            if self.type == JSON_PATCH:
                patched = patch.json_patch(current, self.document)
            elif self.type == MERGE_PATCH:
                # These two change their target, and `current` may be needed again after a conflict.
                patched = merge_patch(codec.clone(current), self.document)
            else:
                patched = patch.strategic_merge_patch(
                    codec.clone(current), validation.overflowed(self.document, schema), schema
                )
        except patch.PatchError as error:
            if self.type == JSON_PATCH:
                raise ApiError(422, "Invalid", REJECTED) from None  # Upstream does not report the cause.
            raise status.bad_request(str(error)) from None  # Upstream responds to most of these with 500.
        own = {"apiVersion": api_version, "kind": kind}
        if self.type == STRATEGIC:
            # The result gets this apiVersion and kind, whichever ones the patch names.
            patched |= {name: text for name, text in own.items() if isinstance(patched.get(name, ""), str)}
            shown = ""
        elif call.resource.kind.is_custom and schema is call.resource.schema:
            type_meta.check(patched, call.resource.kind)
            shown = keywords.canonical(patched).decode()
        else:
            if patched.get("apiVersion") in (None, "") and not call.resource.kind.is_custom:
                # Upstream decodes such an object as its internal type, and so loses the metadata.
                update.check_name(call, {"metadata": {}})
            patched |= {name: text for name, text in own.items() if patched.get(name) in (None, "")}
            shown = codec.encode(dict(sorted(patched.items()))).decode()

        def refusal(why: str, error: validation.DecodeError | None) -> ApiError:
            if error is not None and self.type == STRATEGIC:
                why = validation.unstructured_words(error)
            return status.invalid("", "", [field_errors.invalid("patch", shown or go_values.text(self.document), why)])

        if self.type != STRATEGIC and (patched["apiVersion"], patched["kind"]) != (api_version, kind):
            try:
                body.check_names(patched)
            except codec.CodecError as error:
                raise refusal(body.unreadable(error), None) from None
            raise refusal(_why_not_own_kind(call, patched, api_version, kind), None)
        body.conform(call, patched, schema, field_validation, self.duplicates, refusal, self._untouched(call))
        return patched

    def _untouched(self, call: Call) -> list[str]:
        """Return which of `spec` and `status` the patch is sure to leave as they were stored."""
        if (
            self.type == JSON_PATCH
            or not call.resource.is_stored_version
            or any(name.startswith("$") for name in self.document)
        ):
            return []
        return [name for name in ("spec", "status") if name not in self.document]


async def read(call: Call, field_validation: str) -> Change:
    """Read the request's patch. Raises UnsupportedMediaType or BadRequest."""
    patch_type = media_type(call)
    raw = await bodies.read(call.request)
    call.trail.patched(raw, patch_type)
    prefix = "" if patch_type == STRATEGIC else "error decoding patch: "
    try:
        document = codec.decode_json(raw)
        if document is None and patch_type != MERGE_PATCH:
            document = [] if patch_type == JSON_PATCH else {}
        if patch_type == JSON_PATCH:
            patch.check_operations(document)
        elif not isinstance(document, dict):
            raise codec.CodecError(
                f"json: cannot unmarshal {go_values.kind(document)} into Go value of type {DECODERS_TYPE[patch_type]}"
            )
    except patch.PatchTooLarge as error:
        raise status.request_entity_too_large(str(error)) from None
    except (codec.CodecError, patch.PatchError) as error:
        raise status.bad_request(f"{prefix}{error}") from None
    body.check_depth(call, document)
    body.check_containers(call, document)
    if patch_type == JSON_PATCH:
        _check_tested_strings(document, raw)
    repeated: Iterable[str] = ()
    # Finding repeated keys takes a second, slow parse. A cheap test rules them out in most patches.
    if field_validation != validation.IGNORE and codec.may_repeat(raw, document):
        repeated = codec.duplicate_keys(raw)
    words = "json patch duplicate field" if patch_type == JSON_PATCH else "duplicate field"
    reports = [f'{words} "{path}"' for path in repeated]
    if patch_type == JSON_PATCH:
        reports += _unknown_fields(document)
    return Change(patch_type, document, tuple(reports[: validation.UNKNOWN_FIELDS_MAX]))


def _unknown_fields(operations: list[Object]) -> Iterator[str]:
    for index, operation in enumerate(operations):
        for name in operation:
            if name not in ("op", "path", "from", "value"):
                yield f"json patch unknown field {go_quoting.quoted(f'[{index}].{name}')}"


def _check_tested_strings(operations: list[Object], raw: bytes) -> None:
    """Fail a `test` of a string that is not escaped in Go's way, such as a plain `&`, unless the patch has written it.

    Upstream compares the patch's text with the text that Go has made of the object.
    """
    if all(operation.get("op") != "test" for operation in operations):
        return
    unmatchable = go_json.spelt_differently(raw.decode(errors="replace"))
    for operation in operations:
        if operation.get("op") != "test":
            unmatchable.difference_update(_strings(operation.get("value")))
        elif not unmatchable.isdisjoint(_strings(operation.get("value"))):
            raise ApiError(422, "Invalid", REJECTED)


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings(item)


def media_type(call: Call) -> str:
    """Return the kind of patch that the request's Content-Type names. Raises UnsupportedMediaType."""
    given = call.request.headers.get("Content-Type", "").partition(";")[0].strip()
    if call.resource.kind.is_custom and given not in CUSTOM_TYPES:
        raise status.unsupported_media_type(CUSTOM_TYPES)
    if given not in TYPES:
        raise ApiError(415, "UnsupportedMediaType", "415: Unsupported Media Type")
    return given


async def handle(call: Call, subresource: str = "") -> Answer:
    """Handle a PATCH of an object, or of a subresource whose body is the object itself."""
    await call.batch.pause()
    patch_type = media_type(call)
    if call.resource.codec is not None and call.resource.codec.keeps_versions:
        await _use_stored_version(call, patch_type)
    kind = call.resource.kind
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "PatchOptions")
    check_options(call, patch_type)
    if patch_type == APPLY:
        return await _apply(call, opts, subresource)
    change = await read(call, opts.validation)

    # This runs again after each conflict, with the newer object. So it must not change `change`.
    async def apply_patch(old: Object) -> Object | Remove:
        current = call.resource.to_served(old)
        if patch_type == JSON_PATCH:
            # The patch's paths refer to the object as the client read it.
            current = call.resource.with_zero_values(current)
        patched = change.applied_to(call, current, call.resource.schema, kind.api_version, kind.kind, opts.validation)
        update.check_name(call, patched)
        return await _finish(call, patched, old, opts, subresource, tracked=False)

    return render.one(call, await persist.update(call, apply_patch, opts.dry_run))


async def _use_stored_version(call: Call, patch_type: str) -> None:
    """Patch an object that cannot be converted in its own version, in which the client has also read it."""
    kind = call.resource.kind
    assert call.resource.store is not None
    found = await call.resource.store.find(call.info.namespace, call.info.name)
    stored = found.shared()["apiVersion"] if found else kind.api_version
    if stored == kind.api_version:
        return
    own = call.core.resources.find(kind.group, stored.rpartition("/")[2], kind.resource)
    if own is None or patch_type == APPLY:
        raise status.bad_request(
            f'{kind.group_resource} "{call.info.name}" is stored as {stored}, and a copy cannot convert it to '
            f"{kind.api_version}; replace the whole object instead"
        )
    call.resource = own


def check_options(call: Call, patch_type: str) -> None:
    """Check the options that depend on the patch type. Raises Invalid."""
    errors = []
    if patch_type == APPLY:
        if not call.query.get("fieldManager"):
            errors.append(field_errors.required("fieldManager", "is required for apply patch"))
    elif "force" in call.query:
        errors.append(field_errors.forbidden("force", "may not be specified for non-apply patch"))
    if errors:
        raise status.invalid("PatchOptions.meta.k8s.io", "", errors)


async def _finish(
    call: Call, patched: Object, old: Object, opts: options.WriteOptions, subresource: str, tracked: bool
) -> Object | Remove:
    write.settle_metadata(call, patched)
    new = call.resource.to_stored(patched)
    return await write.prepare_update(call, new, old, opts, subresource, tracked)


async def read_configuration(call: Call, api_version: str, kind: str, field_validation: str) -> Object:
    """Read the configuration of a server-side apply. Raises BadRequest."""
    raw = await bodies.read(call.request)
    call.trail.patched(raw, APPLY)
    repeated: list[str] = []
    try:
        config = codec.decode_yaml(raw, repeated, is_request=True)
    except codec.CodecError as error:
        raise status.bad_request(f"error decoding YAML: {error}") from None
    if config is None:
        config = {}
    if not isinstance(config, dict):
        why = f"json: cannot unmarshal {go_values.kind(config)} into Go value of type map[string]interface {{}}"
        raise status.bad_request(f"error decoding YAML: error unmarshaling JSON: while decoding JSON: {why}")
    if repeated and field_validation == validation.STRICT:
        lines = "".join(f"\n  {one}" for one in repeated)
        raise status.bad_request(
            f"error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal errors:{lines}"
        )
    if (config.get("apiVersion"), config.get("kind")) != (api_version, kind):
        given = _text(config.get("apiVersion"))
        named = _text(config.get("kind"))
        if given.count("/") > 1:  # This is no group and version at all, and the message then names neither.
            given = ""
            named = ""
        group, _, version = given.rpartition("/")
        raise status.bad_request(f"invalid object type: {group}/{version}, Kind={named}")
    if field_validation == validation.WARN:
        for text in repeated:
            call.warn(text)
    body.check_depth(call, config)
    body.check_containers(call, config)
    return config


async def _apply(call: Call, opts: options.WriteOptions, subresource: str) -> Answer:
    """Server-side apply: the object is created if it does not exist."""
    kind = call.resource.kind
    schema = call.resource.schema or ANY
    config = await read_configuration(call, kind.api_version, kind.kind, opts.validation)
    apply.check(config, schema)
    config = validation.overflowed(config, schema)
    created = False

    def refusal(why: str, error: validation.DecodeError | None) -> ApiError:
        return apply.not_converted(config, validation.unstructured_words(error) if error is not None else why)

    def conform(merged: Object) -> None:
        if call.resource.codec is None:
            return body.conform(call, merged, schema, validation.IGNORE, refusal=refusal)
        try:
            return call.resource.codec.conform_applied(merged)
        except validation.DecodeError as error:
            raise refusal(str(error), error) from None

    async def change(old: Object) -> Object | Remove:
        nonlocal created
        # After a conflict this runs again, and the object may have appeared or gone by then.
        created = not old
        live = call.resource.to_served(old) if old else None
        try:
            merged = await _merge_configuration(call, live, config, opts.force, subresource, conform)
        except typed.TypedError as error:
            # The configuration has been checked, so it is a stored item that lacks its key.
            raise status.bad_request(f"failed to create typed live object ({apply.describe(old)}): {error}") from None
        # The result shares parts with `live` and `config`, and the following steps change it in place.
        merged = validation.copy(merged)
        if live is not None and call.resource.strategy.verbatim:
            await verbatim.note_applied(call, merged, call.resource.with_zero_values(live))
        if opts.manager == last_applied.MANAGER:
            last_applied.renew(merged["metadata"], config)
        conform(merged)
        update.check_name(call, merged)
        if old:
            return await _finish(call, merged, old, opts, subresource, tracked=True)
        if meta.uid(merged):
            why = (
                f"uid mismatch: the provided object specified uid {meta.uid(merged)}, and no existing object was found"
            )
            raise status.conflict(kind.group_resource, meta.name(merged), why)
        write.settle_metadata(call, merged)
        new = call.resource.to_stored(merged)
        call.resource.strategy.default(new)
        return await write.create_in_update(call, new, opts)

    # A subresource cannot create its object.
    found = await persist.update(call, change, opts.dry_run, create=not subresource)
    return render.one(call, found, 201 if created else 200)


async def _merge_configuration(
    call: Call, live: Object | None, config: Object, force: bool, subresource: str, conform: Callable[[Object], None]
) -> Object:
    """Run the field manager for an apply, with the managers of all versions. Raises ApiError."""
    resource = call.resource
    applier = apply.Manager(call.query["fieldManager"], apply.APPLY, resource.kind.api_version, subresource)
    other_versions.check_live(call, live)
    merge = functools.partial(
        apply.apply,
        live,
        config,
        applier.name,
        api_version=applier.api_version,
        time=call.core.now(),
        schema=resource.schema or ANY,
        subresource=subresource,
        reset_fields=resource.strategy.reset_fields(subresource),
        renamed=await other_versions.renamed_fields(call, live or {}, applier),
        minor=resource.minor,
        versions=resource.versions,
        leaves_nulls=call.core.release[:3] not in _KEEPING_EMPTIED_FIELDS,
    )
    if live is None or not any(other_versions.managed_in(call, live)):
        return merge(force=force)
    # Conflicts in another version show only in the converted result, so a forced trial comes first.
    trial = validation.copy(merge(force=True))
    other_versions.check_merged(call, live, trial, applier)
    if not resource.kind.is_custom:
        conform(trial)
    return merge(force=force, changes_by_version=await other_versions.changes(call, live, trial))


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""


def _why_not_own_kind(call: Call, patched: Object, api_version: str, kind: str) -> str:
    """Return why a patch cannot change the type. Upstream decodes the result as its new kind, and then converts it."""
    group, _, version = api_version.rpartition("/")
    is_same_version = patched["apiVersion"] == api_version
    schema = call.core.resources.schemas.for_gvk(group, version, patched["kind"]) if is_same_version else None
    if schema is None:
        return body.not_registered(patched["apiVersion"], patched["kind"])
    try:
        validation.conform(patched, schema)
    except validation.DecodeError as error:
        return str(error)
    internal = group.partition(".")[0] or "core"
    return f"converting ({version}.{patched['kind']}) to ({internal}.{kind}): unknown conversion"
