"""Impersonation that is limited to certain requests (upstream: endpoints/filters/impersonation/mode.go).

A requester needs two permissions of one mode: `impersonate-on:MODE:VERB` for the request, and `impersonate:MODE` for
the identity. The kind of identity decides which modes can apply.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from kubette.api.changes import Change
from kubette.apimachinery import field_errors, names, prefixed_paths
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes, UserInfo

IS_ON = Change(36)
_GROUP = "authentication.k8s.io"
_NODE_OF_ACCOUNT = "authentication.kubernetes.io/node-name"
_MANY = 4  # From this number of groups or extra values on, a permission for the name `*` is tried first.


class Refusal(NamedTuple):
    attrs: AuthzAttributes
    reason: str


def service_account(name: str) -> tuple[str, str] | None:
    """Return the namespace and the name of the service account that a user's name stands for."""
    namespace, _, account = name.removeprefix("system:serviceaccount:").partition(":")
    is_valid = not names.dns1123_label(namespace) and not names.dns1123_subdomain(account)
    return (namespace, account) if is_valid and name.startswith("system:serviceaccount:") else None


def _node(name: str) -> str:
    node = name.removeprefix("system:node:")
    return node if node != name and not names.dns1123_subdomain(node) else ""


def modes(requester: UserInfo, wanted: UserInfo) -> Iterator[str]:
    """Yield the modes that could allow this impersonation, in the order in which they are tried."""
    node = _node(wanted.name)
    if not node and not service_account(wanted.name):
        yield "user-info"
    elif wanted.uid or wanted.groups or wanted.extra:
        return
    elif not node:
        yield "serviceaccount"
    else:
        if service_account(requester.name) and tuple(requester.extra.get(_NODE_OF_ACCOUNT, ())) == (node,):
            yield "associated-node"
        yield "arbitrary-node"


def with_implied_groups(wanted: UserInfo) -> UserInfo:
    """Give a node its group, which needs no permission."""
    return replace(wanted, groups=("system:nodes",)) if _node(wanted.name) else wanted


async def refusal(authorizer: Authorizer, mode: str, request: AuthzAttributes, wanted: UserInfo) -> Refusal | None:
    """Return why the mode does not let the request's user act as `wanted`, or None if it does."""
    requester = request.user
    if mode == "associated-node":
        # The decision holds for every node, so an authorizer does not learn which one it is.
        keys = tuple(sorted(requester.extra))
        requester = replace(requester, extra={"authentication.kubernetes.io/associated-node-keys": keys})
    action = replace(request, user=requester, verb=f"impersonate-on:{mode}:{request.verb}")
    identity = AuthzAttributes(requester, f"impersonate:{mode}", _GROUP, "v1")
    questions = [action, _about_name(identity, mode, wanted.name)]
    if wanted.uid:
        questions.append(replace(identity, resource="uids", name=wanted.uid))
    return (
        await _first_refusal(authorizer, questions)
        or await _of_groups(authorizer, replace(identity, resource="groups"), wanted)
        or await _of_extra(authorizer, replace(identity, resource="userextras"), wanted)
    )


def _about_name(identity: AuthzAttributes, mode: str, name: str) -> AuthzAttributes:
    if account := service_account(name):
        return replace(identity, resource="serviceaccounts", namespace=account[0], name=account[1])
    if node := _node(name):
        return replace(identity, resource="nodes", name="*" if mode == "associated-node" else node)
    return replace(identity, resource="users", name=name)


async def _of_groups(authorizer: Authorizer, groups: AuthzAttributes, wanted: UserInfo) -> Refusal | None:
    if "" in wanted.groups:
        return Refusal(groups, "impersonating the empty string group is not allowed")
    if "system:masters" in wanted.groups:
        return Refusal(replace(groups, name="system:masters"), "impersonating the system:masters group is not allowed")
    questions = [replace(groups, name=name) for name in wanted.groups]
    return await _unless_all_are_allowed(authorizer, replace(groups, name="*"), questions)


async def _of_extra(authorizer: Authorizer, extra: AuthzAttributes, wanted: UserInfo) -> Refusal | None:
    questions = []
    for key, values in wanted.extra.items():
        if not key:
            return Refusal(extra, "impersonating the empty string key in extra is not allowed")
        if errors := prefixed_paths.domain_prefixed_path(key, "extra.key"):
            return Refusal(
                extra, f"impersonating an invalid key in extra is not allowed: {field_errors.joined(errors)}"
            )
        if "" in values:
            return Refusal(extra, "impersonating the empty string value in extra is not allowed")
        questions += [replace(extra, subresource=key, name=value) for value in values]
    return await _unless_all_are_allowed(authorizer, replace(extra, subresource="*", name="*"), questions)


async def _unless_all_are_allowed(
    authorizer: Authorizer, about_all: AuthzAttributes, questions: list[AuthzAttributes]
) -> Refusal | None:
    if len(questions) >= _MANY and (await authorizer.authorize(about_all)).allowed:
        return None
    return await _first_refusal(authorizer, questions)


async def _first_refusal(authorizer: Authorizer, questions: list[AuthzAttributes]) -> Refusal | None:
    for attrs in questions:
        decision = await authorizer.authorize(attrs)
        if not decision.allowed:
            return Refusal(attrs, decision.reason)
    return None
