"""`…/scale`: replicas of a workload as an autoscaling/v1 Scale, whatever the workload."""

from collections.abc import Callable
from typing import Any

from kubette.apimachinery import apply, field_errors, meta, selectors, status, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.custom_schemas import scale_paths
from kubette.kube_apiserver.custom_schemas.scale_paths import ScalePaths
from kubette.kube_apiserver.extensions.custom_resources.strategy import CustomStrategy
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import body, options, patch, persist, render, write
from kubette.stdx.mappings import get_in

API_VERSION = "autoscaling/v1"
_UNSET = -(2**31)  # marks unset replicas in a patched Scale, where zero and absence look alike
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
    return render.plain(call, scale_of(call, obj))


def _lacks_replicas(call: Call, obj: Object) -> bool:
    return call.resource.kind.is_custom and _at(obj, _paths(call).spec, int) is None


def _schema(call: Call) -> Schema:
    return call.core.resources.schemas.for_gvk("autoscaling", "v1", "Scale") or ANY


async def replace(call: Call) -> Answer:
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "UpdateOptions")
    wanted = await body.read_object(call, API_VERSION, "Scale", _schema(call), opts.validation)
    return await _write(call, lambda current: wanted, opts)


async def change(call: Call) -> Answer:
    """Handle a PATCH of any type."""
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "PatchOptions")
    schema = _schema(call)
    patch_type = patch.media_type(call)
    patch.check_options(call, patch_type)
    if patch_type == patch.APPLY:
        config = await patch.read_configuration(call, API_VERSION, "Scale", opts.validation)
        apply.check(config, schema)
        return await _write(call, lambda current: {**current, **config}, opts)
    change = await patch.read(call, opts.validation)
    return await _write(
        call, lambda current: change.applied_to(call, current, schema, API_VERSION, "Scale", opts.validation), opts
    )


async def _write(call: Call, make: Callable[[Object], Object], opts: options.WriteOptions) -> Answer:
    async def set_replicas(old: Object) -> Object | Remove:
        wanted = make(scale_of(call, old) | ({"spec": {"replicas": _UNSET}} if _lacks_replicas(call, old) else {}))
        given = meta.name(wanted)
        if given and given != meta.name(old):
            raise status.bad_request(
                f"the name of the object ({given}) does not match the name on the URL ({meta.name(old)})"
            )
        version = write.expected_version(wanted)
        uid = meta.uid(wanted)
        if version and version != meta.resource_version(old):
            raise status.conflict(call.resource.kind.group_resource, meta.name(old))
        if uid and uid != meta.uid(old):
            raise write.precondition_failed(call, meta.name(old), "UID", uid, meta.uid(old))
        wanted = await write.admit_body(call, Operation.update, wanted, scale_of(call, old), opts.dry_run)
        replicas = get_in(wanted, "spec", "replicas") or 0
        if replicas == _UNSET and _lacks_replicas(call, old):
            raise status.bad_request(f'the spec replicas field "{_paths(call).spec}" cannot be empty')
        if replicas < 0 and not call.resource.kind.is_custom:
            error = field_errors.invalid("spec.replicas", replicas, "must be greater than or equal to 0")
            raise status.invalid("Scale.autoscaling", meta.name(old), [error])
        new = validation.copy(old)
        _paths(call).set_replicas(new, replicas)
        return await write.prepare_update(call, new, old, opts, "scale")

    found = await persist.update(call, set_replicas, opts.dry_run)
    return render.plain(call, scale_of(call, found.object()))
