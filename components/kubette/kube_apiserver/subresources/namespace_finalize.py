"""Serves `namespaces/finalize`, by which the namespace controller removes its finalizer from the spec. Removing the
last finalizer deletes the namespace.
"""

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import body, options, persist, render, update, write
from kubette.stdx.mappings import get_in


async def replace(call: Call) -> Answer:
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""))
    wanted = await body.read_object(call, "v1", "Namespace", call.resource.schema, opts.validation)
    update.check_name(call, wanted)

    async def change(old: Object) -> Object | Remove:
        said = copy(wanted)
        write.check_update(call, said, old)
        said = await write.admit_body(call, Operation.update, said, old, opts.dry_run)
        new = copy(old)
        finalizers = get_in(said, "spec", "finalizers")
        if finalizers:
            new.setdefault("spec", {})["finalizers"] = finalizers
        else:
            new.get("spec", {}).pop("finalizers", None)
        gone = meta.is_being_deleted(new) and not finalizers and not meta.finalizers(new)
        return Remove(new) if gone else new

    return render.one(call, await persist.update(call, change, opts.dry_run))
