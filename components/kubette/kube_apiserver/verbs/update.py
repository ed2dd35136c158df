"""PUT of a whole object."""

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import body, options, persist, render, write


async def handle(call: Call, subresource: str = "") -> Answer:
    """Handle a PUT of an object, or of a subresource such as `status` whose body is the object itself."""
    kind = call.resource.kind
    info = call.info
    await call.batch.pause()
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""), "UpdateOptions")
    obj = await body.read_object(call, kind.api_version, kind.kind, call.resource.schema, opts.validation)
    write.settle_metadata(call, obj)
    check_name(call, obj)
    wanted = call.resource.to_stored(obj)
    creates = call.resource.strategy.allow_create_on_update and not subresource
    created = False

    async def change(old: Object) -> Object | Remove:
        nonlocal created
        created = not old
        new = copy(wanted)
        if not old:
            if meta.uid(new):
                # The client means an object that has been deleted since it was read.
                raise write.precondition_failed(call, info.name, "UID", meta.uid(new), "")
            write.track_create(call, new, opts)
            return await write.create_in_update(call, new, opts)
        return await write.prepare_update(call, new, old, opts, subresource)

    found = await persist.update(call, change, opts.dry_run, create=creates)
    return render.one(call, found, 201 if created else 200)


def check_name(call: Call, obj: Object) -> None:
    """Raise BadRequest unless the object's name matches the name in the path."""
    given = meta.name(obj)
    if given and given != call.info.name:
        raise status.bad_request(
            f"the name of the object ({given}) does not match the name on the URL ({call.info.name})"
        )
    if not given:
        raise status.bad_request(
            f"the name of the object ({call.info.name} based on URL) was undeterminable: name must be provided"
        )
