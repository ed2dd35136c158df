"""POST of a new object; its name may be left to the server (`generateName`)."""

from typing import Any

from kubette.apimachinery import codec, meta, names, status
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.verbs import allocating, body, options, persist, render, write

GENERATE_ATTEMPTS = 8  # upstream's maxNameGenerationCreateAttempts


async def handle(call: Call) -> Answer:
    kind = call.resource.kind
    await call.batch.pause()
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""))
    obj = await body.read_object(call, kind.api_version, kind.kind, call.resource.schema, opts.validation)
    if call.recorded is not None and isinstance(metadata := obj.get("metadata"), dict):
        call.recorded.add_name(str(metadata.get("name") or metadata.get("generateName") or ""))
    return render.one(call, await create(call, obj, opts), 201)


async def create(call: Call, obj: dict[str, Any], opts: options.WriteOptions) -> Record:
    """Admit, validate and store a decoded object of the served version."""
    write.settle_metadata(call, obj)
    obj = call.resource.to_stored(obj)
    write.wipe_system_fields(obj)
    write.track_create(call, obj, opts)
    await call.batch.pause()
    obj = await write.admit_create(call, obj, opts)
    await call.batch.pause()
    prefix = meta.metadata(obj).get("generateName") if not meta.name(obj) else ""
    attempts = GENERATE_ATTEMPTS if prefix else 1
    for attempt in range(attempts):
        candidate = codec.clone(obj) if attempts > 1 else obj
        if prefix:
            meta.metadata(candidate)["name"] = names.generate(prefix, call.core.rng)
        try:
            return await create_named(call, candidate, opts)
        except status.ApiError as error:
            if not (prefix and status.is_already_exists(error)):
                raise
            if attempt == attempts - 1:
                raise status.generate_name_conflict(call.resource.kind.group_resource, meta.name(candidate)) from error
    raise AssertionError("unreachable")


async def create_named(call: Call, obj: dict[str, Any], opts: options.WriteOptions) -> Record:
    async def store() -> Record:
        await allocating.fill_in(call, obj, None)
        return await persist.create(call, await write.prepare_create(call, obj, opts), opts.dry_run)

    record = await allocating.around(call, store, opts.dry_run)
    call.trail.named(record.name)
    return record
