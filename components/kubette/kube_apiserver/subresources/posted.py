"""The first steps for a posted body that is not stored: a Binding, an Eviction, a TokenRequest or a review.

As upstream, mutating admission sees the body as it was decoded. Its handler then checks and completes it, and only then
runs validating admission.
"""

from kubette.apimachinery import status
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.verbs import body, delete, options, render, write


async def read(call: Call, kind: GroupVersionKind) -> tuple[Object, options.WriteOptions]:
    """Return the decoded body and the request's options."""
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""))
    schema = call.core.resources.schemas.for_gvk(*kind)
    obj = await body.read_object(call, kind.api_version, kind.kind, schema, opts.validation)
    write.settle_metadata(call, obj)
    if call.info.subresource not in ("binding", "token"):  # For these two, the UID is a precondition.
        write.wipe_system_fields(obj)
    return obj, opts


async def mutated(call: Call, attrs: AdmissionAttributes[Object]) -> Object:
    """Run mutating admission, and return the body that validating admission will see."""
    await call.core.chain.admit(attrs)
    assert attrs.object is not None
    return attrs.object


def success(call: Call, pod: Object) -> Answer:
    """Respond to a Binding or an Eviction that has left the pod in this state."""
    return render.plain(call, delete.with_version(status.success(), pod, call.resource.minor) | {"code": 201}, 201)
