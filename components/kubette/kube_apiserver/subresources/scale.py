"""`…/scale`: replicas of a workload as an autoscaling/v1 Scale, whatever the workload."""

from collections.abc import Callable
from typing import Any

from kubette.api.changes import Change
from kubette.api.validation import wording
from kubette.apimachinery import (
    apply,
    codec,
    field_errors,
    field_set,
    meta,
    names,
    object_meta,
    selectors,
    status,
    timestamps,
    validation,
)
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.custom_schemas import scale_paths
from kubette.kube_apiserver.custom_schemas.scale_paths import ScalePaths
from kubette.kube_apiserver.extensions.custom_resources.strategy import CustomStrategy
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.subresources import posted, scale_managers
from kubette.kube_apiserver.verbs import body, options, patch, persist, render, update, write
from kubette.stdx.mappings import get_in

_IGNORES_METADATA = Change(37)
API_VERSION = "autoscaling/v1"
_UNSET = -(2**31)  # marks unset replicas in a patched Scale, where zero and absence look alike
_COLUMNS = (("Name", "string"), ("Desired", "integer"), ("Available", "integer"), ("Age", "string"))
_ORDER_OF_MANAGERS = ("operation", "time", "manager", "apiVersion", "subresource")
_BUILT_IN = ScalePaths(".spec.replicas", ".status.replicas", "")


def _paths(call: Call) -> ScalePaths:
    strategy = call.resource.strategy
    return strategy.scale if isinstance(strategy, CustomStrategy) and strategy.scale is not None else _BUILT_IN


def _at(obj: Object, path: str, wanted: type) -> Any:
    try:
        return scale_paths.read(obj, path, wanted)
    except scale_paths.AccessError as error:
        raise status.untyped(str(error)) from None


def _selector(call: Call, obj: Object) -> str:
    if call.resource.kind.is_custom:
        return _at(obj, _paths(call).selector, str) or ""
    selector = get_in(obj, "spec", "selector")
    if isinstance(selector, dict) and obj.get("kind") == "ReplicationController":
        return ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
    return str(selectors.from_label_selector(selector)) if selector is not None else ""


def scale_of(call: Call, obj: Object) -> Object:
    """Return the Scale of a workload."""
    metadata = obj["metadata"]
    paths = _paths(call)
    out: Object = {
        "kind": "Scale",
        "apiVersion": API_VERSION,
        "metadata": {
            key: metadata[key]
            for key in ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
            if key in metadata
        },
        "spec": {},
        "status": {"replicas": _at(obj, paths.status, int) or 0},
    }
    if replicas := _at(obj, paths.spec, int):
        out["spec"]["replicas"] = replicas
    if text := _selector(call, obj):
        out["status"]["selector"] = text
    return out


async def read(call: Call) -> Answer:
    store = call.resource.store
    assert store is not None
    obj = (await call.resource.read_one(await store.get(call.info.namespace, call.info.name))).object()
    if _lacks_replicas(call, obj):
        raise status.internal(f'the spec replicas field "{_paths(call).spec}" does not exist')
    return _response(call, scale_of(call, obj))


def _response(call: Call, scale: Object) -> Answer:
    if call.form.transform != "Table":
        return render.plain(call, scale)
    version = f"meta.k8s.io/{call.form.version}"
    age = timestamps.age(meta.creation_timestamp(scale), call.core.clock.wall())
    row = {
        "cells": [meta.name(scale), scale["spec"].get("replicas", 0), scale["status"]["replicas"], age],
        "object": render.partial_metadata(scale, version),
    }
    table = {"kind": "Table", "apiVersion": version, "metadata": {"resourceVersion": meta.resource_version(scale)}}
    columns = [{"name": name, "type": form, "format": "", "description": "", "priority": 0} for name, form in _COLUMNS]
    return render.finish(call, render.encode(table | {"columnDefinitions": columns, "rows": [row]}))


def _lacks_replicas(call: Call, obj: Object) -> bool:
    return call.resource.kind.is_custom and _at(obj, _paths(call).spec, int) is None


def _schema(call: Call) -> Schema:
    return call.core.resources.schemas.for_gvk("autoscaling", "v1", "Scale") or ANY


async def replace(call: Call) -> Answer:
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "UpdateOptions")
    wanted = await body.read_object(call, API_VERSION, "Scale", _schema(call), opts.validation)
    write.settle_metadata(call, wanted)
    update.check_name(call, wanted)
    return await _write(call, lambda current: validation.copy(wanted), opts)


async def change(call: Call) -> Answer:
    """Handle a PATCH of any type."""
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "PatchOptions")
    schema = _schema(call)
    patch_type = patch.media_type(call)
    patch.check_options(call, patch_type)
    if patch_type == patch.APPLY:
        config = await patch.read_configuration(call, API_VERSION, "Scale", opts.validation)
        apply.check(config, schema)
        return await _write(call, lambda current: _applied(call, current, config, opts), opts, is_apply=True)
    change = await patch.read(call, opts.validation)
    return await _write(
        call, lambda current: change.applied_to(call, current, schema, API_VERSION, "Scale", opts.validation), opts
    )


def _applied(call: Call, current: Object, config: Object, opts: options.WriteOptions) -> Object:
    schema = _schema(call)
    config = validation.overflowed(config, schema)
    merged = apply.apply(current, config, opts.manager, opts.force, API_VERSION, call.core.now(), schema, "scale")
    scale: Object = validation.copy(merged)
    body.conform(call, scale, schema, validation.IGNORE)
    return scale


async def _write(
    call: Call, make: Callable[[Object], Object], opts: options.WriteOptions, is_apply: bool = False
) -> Answer:
    paths = _paths(call)
    field = field_set.of_paths(tuple(paths.spec.split(".")[1:]))

    async def set_replicas(old: Object) -> Object | Remove:
        current = scale_of(call, old) | ({"spec": {"replicas": _UNSET}} if _lacks_replicas(call, old) else {})
        managers = apply.managers_of(old)
        apply.set_managers(current, scale_managers.of_scale(managers, field))
        wanted = make(current)
        write.settle_metadata(call, wanted)
        update.check_name(call, wanted)
        if not is_apply:
            apply.track_update(current, wanted, opts.manager, API_VERSION, call.core.now(), _schema(call), "scale")
        attrs = write.attributes(call, Operation.update, wanted, scale_of(call, old), opts.dry_run)
        wanted = await posted.mutated(call, attrs)
        new = codec.clone(old)
        paths.set_replicas(new, _checked_replicas(call, wanted, old))
        _carry_managers(wanted, new, managers, field)
        prepared = await write.prepare_update(call, new, old, opts, "scale", tracked=True)
        # Validating admission sees the workload's own status and metadata, whatever the client has claimed.
        attrs.object = scale_of(call, new)
        await call.core.chain.validate(attrs)
        return prepared

    found = await persist.update(call, set_replicas, opts.dry_run)
    return _response(call, scale_of(call, found.object()))


def _carry_managers(scale: Object, workload: Object, before: apply.Managed, replicas: field_set.Trie) -> None:
    """Give the workload's replicas to their managers in the Scale.

    Upstream does not recognise an updater under the Scale's version. If a write leaves the replicas with one, they
    therefore move into a second entry of the same name, which has no time.
    """
    version = workload["apiVersion"]
    appliers: apply.Managed = {}
    updaters: apply.Managed = {}
    for manager, entry in apply.managers_of(scale).items():
        group = appliers if manager.operation == apply.APPLY else updaters
        group[manager] = entry
    entries = apply.encode(scale_managers.of_workload({}, replicas, updaters, version))
    entries += apply.encode(scale_managers.of_workload(before, replicas, appliers, version))
    entries.sort(key=lambda entry: [entry.get(name, "") for name in _ORDER_OF_MANAGERS])
    workload["metadata"].pop("managedFields", None)
    if entries:
        workload["metadata"]["managedFields"] = entries


def _checked_replicas(call: Call, scale: Object, workload: Object) -> int:
    """Return the replicas that a Scale asks for. Raises BadRequest, Invalid or Conflict."""
    kind = call.resource.kind
    name = meta.name(workload)
    is_of_other = meta.uid(scale) not in ("", meta.uid(workload))
    if is_of_other and call.info.verb == "update":
        raise write.precondition_failed(call, name, "UID", meta.uid(scale), meta.uid(workload))
    replicas: int = get_in(scale, "spec", "replicas") or 0
    if replicas == _UNSET and _lacks_replicas(call, workload):
        raise status.bad_request(f'the spec replicas field "{_paths(call).spec}" cannot be empty')
    if not kind.is_custom:
        unmanaged = {"metadata": scale["metadata"] | {"managedFields": []}}
        is_checked = not _IGNORES_METADATA.is_in(call.resource.minor)
        errors = object_meta.validate(unmanaged, True, names.dns1123_subdomain) if is_checked else []
        if replicas < 0:
            errors.append(field_errors.invalid("spec.replicas", replicas, "must be greater than or equal to 0"))
        if errors:
            raise status.invalid("Scale.autoscaling", name, wording.of_release(errors, call.resource.minor))
        if is_of_other:
            why = (
                f"Precondition failed: UID in precondition: {meta.uid(scale)}, UID in object meta: {meta.uid(workload)}"
            )
            raise status.conflict(f"{kind.resource}/scale.{kind.group}".rstrip("."), name, why)
    if write.expected_version(scale) not in ("", meta.resource_version(workload)):
        raise status.conflict(kind.group_resource, name)
    return replicas
