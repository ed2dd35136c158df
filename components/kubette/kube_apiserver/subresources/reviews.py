"""Serves token reviews, access reviews and token requests. They get a response, but are not stored."""

from typing import cast

from kubette.apimachinery import apply, k8s, meta, status
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.auth import reviews, token_request
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.subresources import posted
from kubette.kube_apiserver.verbs import render, write
from kubette.stdx.mappings import get_in

_TOKEN_REQUEST = GroupVersionKind("authentication.k8s.io", "v1", "TokenRequest")


async def _read(call: Call) -> Object:
    obj, opts = await posted.read(call, GroupVersionKind(*call.resource.kind.gvk))
    write.track_create(call, obj, opts)
    attrs = write.attributes(call, Operation.create, obj, None, opts.dry_run)
    obj = await posted.mutated(call, attrs)
    obj.get("spec", {}).pop("authorizationOptions", None)  # ConditionalAuthorization is off.
    reviews.check(obj, call.info.namespace, call.resource.minor)
    await call.core.chain.validate(attrs)
    return obj


async def create(call: Call) -> Answer:
    """Handle a POST of any kind of review."""
    obj = await _read(call)
    core = call.core
    match call.resource.kind.kind:
        case "TokenReview":
            answer = await reviews.token_review(obj, core.identity.authenticate_token, core.identity.audiences)
        case "SelfSubjectReview":
            answer = reviews.self_subject_review(obj | {"metadata": {"creationTimestamp": core.now()}}, call.user)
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
    if identity.issuer is None:
        raise status.path_not_found()
    obj = await _admitted_token_request(call)
    is_for_node = get_in(obj, "spec", "boundObjectRef", "kind") == "Node"
    if is_for_node and not call.core.features["ServiceAccountTokenNodeBinding"]:
        raise status.bad_request(
            'cannot bind token to a Node object as the "ServiceAccountTokenNodeBinding" feature-gate is disabled'
        )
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


async def _admitted_token_request(call: Call) -> Object:
    core = call.core
    obj, opts = await posted.read(call, _TOKEN_REQUEST)
    token_request.default(cast(k8s.TokenRequest, obj))
    schema = core.resources.schemas.for_gvk(*_TOKEN_REQUEST) or ANY
    apply.track_update(None, obj, opts.manager, obj["apiVersion"], core.now(), schema, "token")
    attrs = write.attributes(call, Operation.create, obj, None, opts.dry_run)
    obj = await posted.mutated(call, attrs)
    has_uid = core.features["TokenRequestServiceAccountUIDValidation"]
    if not has_uid:
        obj["metadata"].pop("uid", None)
    request = cast(k8s.TokenRequest, obj)
    account = await token_request.complete(
        request, call.info.namespace, call.info.name, core.lister, core.identity.audiences
    )
    obj["metadata"]["creationTimestamp"] = core.now()
    if has_uid:
        obj["metadata"]["uid"] = meta.uid(account)
    await core.chain.validate(attrs)
    return obj
