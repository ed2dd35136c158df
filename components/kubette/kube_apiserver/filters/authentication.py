"""Authenticates a request by its credentials, and handles impersonation."""

import html
import json
from dataclasses import replace

from aiohttp import web

from kubette.apimachinery import status
from kubette.component_base import logs
from kubette.component_base.crypto import tls
from kubette.kube_apiserver.auth import constrained_impersonation as constrained
from kubette.kube_apiserver.auth import extra_keys
from kubette.kube_apiserver.auth.authenticators import with_authenticated_group
from kubette.kube_apiserver.auth.interfaces import (
    ALL_UNAUTHENTICATED,
    ANONYMOUS,
    Authenticator,
    Authorizer,
    AuthzAttributes,
    Credentials,
    Unauthorized,
    UserInfo,
)
from kubette.kube_apiserver.filters import answer
from kubette.stdx import go_quoting

USER = "Impersonate-User"
GROUP = "Impersonate-Group"
UID = "Impersonate-Uid"
EXTRA = "Impersonate-Extra-"
PREFIX = "impersonate-"

log = logs.logger(__name__)


def credentials_of(request: web.BaseRequest) -> Credentials:
    transport = request.transport
    peer = tls.peer_of(transport.get_extra_info("ssl_object") if transport is not None else None)
    certificate = peer.certificate.encoded if peer else None
    return Credentials(
        request.headers, certificate, request.remote or "", request.query, request.rel_url.raw_path, peer=peer
    )


async def authenticate(authenticator: Authenticator, request: web.BaseRequest) -> UserInfo:
    """Return the request's user, or raise a 401 as an ApiError. Only the log says why the credentials were refused."""
    try:
        user = await authenticator.authenticate(credentials_of(request))
    except Unauthorized as error:
        log.error("Unable to authenticate the request", err=error)
        raise status.unauthorized() from None
    if user is None:
        raise status.unauthorized()
    return user


def is_impersonating(request: web.BaseRequest) -> bool:
    return f"\n{PREFIX}" in "\n".join(("", *request.headers)).lower()


async def impersonate(
    authorizer: Authorizer, request: web.BaseRequest, attrs: AuthzAttributes, minor: int
) -> tuple[UserInfo, str]:
    """Return the impersonated user, and the constraint under which the request's user may act as that one, if any."""
    wanted = _wanted_user(request)
    if wanted is None:
        return attrs.user, ""
    refusals = []
    for mode in constrained.modes(attrs.user, wanted) if constrained.IS_ON.is_in(minor) else ():
        refusal = await constrained.refusal(authorizer, mode, attrs, wanted)
        if refusal is None:
            return _with_groups(constrained.with_implied_groups(wanted)), f"impersonate:{mode}"
        refusals.append(refusal)
    try:
        await _check_unconstrained(authorizer, attrs.user, wanted)
    except status.ApiError:
        if refusals:  # Upstream reports the first mode that it has tried.
            raise forbidden(*refusals[0]) from None
        raise
    return _with_groups(wanted), ""


def _wanted_user(request: web.BaseRequest) -> UserInfo | None:
    headers = request.headers
    name = headers.get(USER, "")
    groups = tuple(headers.getall(GROUP, []))
    uid = headers.get(UID, "")
    extra: dict[str, tuple[str, ...]] = {}
    for header in headers:
        if header.lower().startswith(EXTRA.lower()):
            extra[extra_keys.unescape(header[len(EXTRA) :])] = tuple(headers.getall(header))
    if name:
        return UserInfo(name, uid, groups, extra)
    # Upstream prints the object references that it asks authorization for.
    asked = [f"{{Group  {group}    }}" for group in groups]
    asked += [
        f"{{UserExtra  {value}  authentication.k8s.io/v1  {key}}}" for key, values in extra.items() for value in values
    ]
    asked += [f"{{UID  {uid}  authentication.k8s.io/v1  }}"] if uid else []
    if asked:
        raise status.bad_request(f"requested [{' '.join(asked)}] without impersonating a user")
    return None


def _with_groups(wanted: UserInfo) -> UserInfo:
    """Add the groups that need no permission."""
    groups = wanted.groups
    if not groups and (account := constrained.service_account(wanted.name)):
        groups = ("system:serviceaccounts", f"system:serviceaccounts:{account[0]}")
    if wanted.name == ANONYMOUS and ALL_UNAUTHENTICATED not in groups:
        groups = (*groups, ALL_UNAUTHENTICATED)
    return with_authenticated_group(replace(wanted, groups=groups))


async def _check_unconstrained(authorizer: Authorizer, user: UserInfo, wanted: UserInfo) -> None:
    """Require the verb `impersonate` for each part of the wanted identity."""
    if account := constrained.service_account(wanted.name):
        await _check(authorizer, user, "serviceaccounts", account[1], namespace=account[0])
    else:
        await _check(authorizer, user, "users", wanted.name)
    for group in wanted.groups:
        await _check(authorizer, user, "groups", group)
    for key, values in wanted.extra.items():
        for value in values:
            await _check(authorizer, user, "userextras", value, group="authentication.k8s.io", subresource=key)
    if wanted.uid:
        await _check(authorizer, user, "uids", wanted.uid, group="authentication.k8s.io")


async def _check(
    authorizer: Authorizer,
    user: UserInfo,
    resource: str,
    name: str,
    *,
    namespace: str = "",
    group: str = "",
    subresource: str = "",
) -> None:
    attrs = AuthzAttributes(user, "impersonate", group, "v1", resource, subresource, namespace, name)
    decision = await authorizer.authorize(attrs)
    if not decision.allowed:
        raise forbidden(attrs, decision.reason)


def authorizer_failure(request: web.BaseRequest, error: str) -> answer.Answer:
    """Return the response to a request that was not allowed while an authorizer failed. Upstream's is plain text."""
    log.error("Unable to authorize the request", err=error, uri=request.path_qs)
    uri = html.escape(request.path_qs, quote=False)
    return answer.text(f"Internal Server Error: {json.dumps(uri)}: {error}\n", 500)


def forbidden(attrs: AuthzAttributes, reason: str) -> status.ApiError:
    """Return a 403 with upstream's message."""

    def quote(text: str) -> str:
        return html.escape(go_quoting.quoted(text), quote=False)

    user = quote(attrs.user.name)
    suffix = f": {reason}" if reason else ""
    if not attrs.is_resource:
        return status.forbidden("", "", f"User {user} cannot {attrs.verb} path {quote(attrs.path)}{suffix}")
    resource = f"{attrs.resource}/{attrs.subresource}" if attrs.subresource else attrs.resource
    where = f"in the namespace {quote(attrs.namespace)}" if attrs.namespace else "at the cluster scope"
    text = (
        f"User {user} cannot {attrs.verb} resource {quote(resource)} in API group {quote(attrs.group)} {where}{suffix}"
    )
    return status.forbidden(f"{attrs.resource}.{attrs.group}" if attrs.group else attrs.resource, attrs.name, text)
