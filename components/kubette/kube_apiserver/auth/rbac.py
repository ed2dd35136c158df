"""The RBAC authorizer decides each request from the roles and bindings in the watch cache (upstream:
plugin/pkg/auth/authorizer/rbac).
"""

from kubette.api.policy_rules import Rule
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.auth import rbac_rules
from kubette.kube_apiserver.auth.interfaces import (
    ALLOW,
    NO_OPINION,
    PRIVILEGED_GROUP,
    AuthzAttributes,
    Decision,
    UserInfo,
    Verdict,
)
from kubette.kube_apiserver.lister import Lister, not_found
from kubette.stdx import derived

_GROUP = "rbac.authorization.k8s.io"
ROLE_RESOURCES = {"Role": "roles", "ClusterRole": "clusterroles"}
USERS_MAX = 10_000  # the most users whose ClusterRoleBindings are cached


class PrivilegedGroups:
    """system:masters may do everything; no role can take that away."""

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        return ALLOW if PRIVILEGED_GROUP in attrs.user.groups else NO_OPINION


class AlwaysAllow:
    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        return ALLOW


class AlwaysDeny:
    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        return Decision(NO_OPINION.verdict, "Everything is forbidden.")


class Rbac:
    """Purely additive: a request is allowed when some rule of some binding of its user allows it."""

    def __init__(self, lister: Lister) -> None:
        self._lister = lister
        # The cached bindings by user name and groups, each with the lister's version.
        self._bound = derived.Dict[tuple[str, ...], tuple[int, list[tuple[k8s.RoleBinding, k8s.Subject]]]]()

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        missing: list[k8s.RoleRef] = []
        # Most requests are allowed by one of the first bindings, and then the other roles are not looked up.
        decision = await self._decide(attrs, await self._cluster_bindings(attrs.user), missing)
        if not decision.allowed and attrs.is_resource and attrs.namespace:
            decision = await self._decide(attrs, await self._bindings(attrs.user, attrs.namespace), missing)
        if missing and not decision.allowed:
            return Decision(Verdict.no_opinion, f"RBAC: {describe_missing(missing)}")
        return decision

    async def _decide(
        self, attrs: AuthzAttributes, bindings: list[tuple[k8s.RoleBinding, k8s.Subject]], missing: list[k8s.RoleRef]
    ) -> Decision:
        """Decide by these bindings, and add the roles that do not exist to `missing`."""
        for binding, subject in bindings:
            role = await self.find_role(binding["roleRef"], attrs.namespace)
            if role is None:
                missing.append(binding["roleRef"])
                continue
            for rule in role.get("rules") or ():
                if rbac_rules.allows(rule, attrs):
                    return Decision(Verdict.allow, "RBAC: allowed by " + rbac_rules.describe_grant(binding, subject))
        return NO_OPINION

    async def rules_of(self, user: UserInfo, namespace: str) -> list[Rule]:
        """Return all rules that bindings give this user, with the cluster-wide ones first."""
        rules: list[Rule] = []
        for reference in await self._references(user, namespace):
            rules += await self.role_rules(reference, namespace)
        return rules

    async def missing_roles(self, user: UserInfo, namespace: str) -> list[k8s.RoleRef]:
        """Return the roles that are bound to this user but do not exist."""
        return [one for one in await self._references(user, namespace) if await self.find_role(one, namespace) is None]

    async def _references(self, user: UserInfo, namespace: str) -> list[k8s.RoleRef]:
        bindings = await self._cluster_bindings(user)
        if namespace:
            bindings = bindings + await self._bindings(user, namespace)
        return [binding["roleRef"] for binding, _ in bindings]

    async def _bindings(self, user: UserInfo, namespace: str) -> list[tuple[k8s.RoleBinding, k8s.Subject]]:
        """Return each RoleBinding of the namespace that names the user, with the subject that does."""
        bindings: list[k8s.RoleBinding] = await self._lister.list(_GROUP, "rolebindings", namespace)
        return [(one, subject) for one in bindings if (subject := _subject(one, user, namespace)) is not None]

    async def _cluster_bindings(self, user: UserInfo) -> list[tuple[k8s.RoleBinding, k8s.Subject]]:
        """Return the user's ClusterRoleBindings. They are cached, or each request would search some sixty."""
        who = (user.name, *user.groups)
        version = await self._lister.version(_GROUP, "clusterrolebindings")
        kept = self._bound.get(who)
        if kept is None or kept[0] != version:
            bindings: list[k8s.ClusterRoleBinding] = await self._lister.list(_GROUP, "clusterrolebindings")
            if len(self._bound) >= USERS_MAX:
                self._bound.clear()
            kept = self._bound[who] = (
                version,
                [(one, subject) for one in bindings if (subject := _subject(one, user, "")) is not None],
            )
        return kept[1]

    async def role_rules(self, reference: k8s.RoleRef, namespace: str) -> list[Rule]:
        """Return the rules of the role that a binding names. A missing role has none."""
        role = await self.find_role(reference, namespace)
        return (role or {}).get("rules") or []

    async def find_role(self, reference: k8s.RoleRef, namespace: str) -> Object | None:
        """Return the role that a binding in this namespace names."""
        if reference["kind"] == "ClusterRole":
            return await self._lister.get(_GROUP, "clusterroles", "", reference["name"])
        return await self._lister.get(_GROUP, "roles", namespace, reference["name"])


def describe_missing(references: list[k8s.RoleRef]) -> str:
    errors = [not_found(_GROUP, ROLE_RESOURCES[one["kind"]], one["name"]).message for one in references]
    return field_errors.joined(dict.fromkeys(errors))


def _subject(binding: k8s.RoleBinding, user: UserInfo, namespace: str) -> k8s.Subject | None:
    return next(
        (subject for subject in binding.get("subjects") or () if rbac_rules.subject_matches(subject, user, namespace)),
        None,
    )
