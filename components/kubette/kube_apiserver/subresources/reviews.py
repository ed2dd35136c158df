"""Serves token reviews, access reviews and token requests. They get a response, but are not stored."""

from typing import cast

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.auth import reviews, token_request
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.verbs import body, options, render, write
from kubette.stdx.mappings import get_in


async def _read(call: Call) -> Object:
    kind = call.resource.kind
    opts = options.write_options(call.query, call.request.headers.get("User-Agent", ""))
    obj = await body.read_object(call, kind.api_version, kind.kind, call.resource.schema, opts.validation)
    write.settle_metadata(call, obj)
    for name in ("creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "selfLink", "uid"):
        obj["metadata"].pop(name, None)
    write.track_create(call, obj, opts)
    return await write.admit_body(call, Operation.create, obj, dry_run=opts.dry_run)


async def create(call: Call) -> Answer:
    """Handle a POST of any kind of review."""
    obj = await _read(call)
    core = call.core
    match call.resource.kind.kind:
        case "TokenReview":
            answer = await reviews.token_review(obj, core.identity.authenticate_token, core.identity.audiences)
        case "SelfSubjectReview":
            answer = reviews.self_subject_review(obj, call.user)
        case "SelfSubjectAccessReview":
            answer = await reviews.self_subject_access_review(obj, call.user, core.authorizer)
        case "SubjectAccessReview":
            answer = await reviews.subject_access_review(obj, core.authorizer)
        case "LocalSubjectAccessReview":
            answer = await reviews.subject_access_review(obj, core.authorizer, call.info.namespace)
        case "SelfSubjectRulesReview":
            answer = await reviews.self_subject_rules_review(obj, call.user, core.identity.chain)
        case _:
            raise status.path_not_found()
    return render.plain(call, answer, 201)


async def create_token(call: Call) -> Answer:
    """Handle a TokenRequest to `serviceaccounts/token`."""
    identity = call.core.identity
    schema = call.core.resources.schemas.for_gvk("authentication.k8s.io", "v1", "TokenRequest")
    obj = await body.read_object(call, "authentication.k8s.io/v1", "TokenRequest", schema, "Ignore")
    if identity.issuer is None:
        raise status.path_not_found()
    meta.metadata(obj).setdefault("name", call.info.name)
    write.settle_metadata(call, obj)
    if not call.core.features["TokenRequestServiceAccountUIDValidation"]:
        meta.metadata(obj).pop("uid", None)
    obj = await write.admit_body(call, Operation.create, obj)
    made = await token_request.create(
        cast(k8s.TokenRequest, obj),
        call.info.namespace,
        call.info.name,
        identity.issuer,
        call.core.lister,
        identity.audiences,
    )
    asked_s = get_in(obj, "spec", "expirationSeconds")
    given_s = made["spec"]["expirationSeconds"]
    if asked_s and asked_s > given_s:
        call.warn(f"requested expiration of {asked_s} seconds shortened to {given_s} seconds")
    return render.plain(call, dict(made), 201)
