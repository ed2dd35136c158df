"""The RBAC authorizer decides each request from the roles and bindings in the watch cache (upstream:
plugin/pkg/auth/authorizer/rbac).
"""

from kubette.api.policy_rules import Rule
from kubette.apimachinery import k8s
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
from kubette.kube_apiserver.lister import Lister
from kubette.stdx import derived

_GROUP = "rbac.authorization.k8s.io"
USERS_MAX = 10_000  # whose cluster-wide bindings are remembered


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
        # by name and groups, as of a version
        self._bound = derived.Dict[tuple[str, ...], tuple[int, list[tuple[k8s.RoleBinding, k8s.Subject]]]]()

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        # Most requests are allowed by one of the first bindings, and then the other roles are not looked up.
        decision = await self._decide(attrs, await self._cluster_bindings(attrs.user), "")
        if decision.allowed or not (attrs.is_resource and attrs.namespace):
            return decision
        return await self._decide(attrs, await self._bindings(attrs.user, attrs.namespace), attrs.namespace)

    async def _decide(
        self, attrs: AuthzAttributes, bindings: list[tuple[k8s.RoleBinding, k8s.Subject]], namespace: str
    ) -> Decision:
        for binding, subject in bindings:
            for rule in await self.role_rules(binding["roleRef"], namespace):
                if rbac_rules.allows(rule, attrs):
                    return Decision(Verdict.allow, "RBAC: allowed by " + rbac_rules.describe_grant(binding, subject))
        return NO_OPINION

    async def rules_of(self, user: UserInfo, namespace: str) -> list[Rule]:
        """Return all rules that bindings give this user, with the cluster-wide ones first."""
        rules: list[Rule] = []
        for binding, _ in await self._cluster_bindings(user):
            rules += await self.role_rules(binding["roleRef"], "")
        if namespace:
            for binding, _ in await self._bindings(user, namespace):
                rules += await self.role_rules(binding["roleRef"], namespace)
        return rules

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
        if reference["kind"] == "ClusterRole":
            role = await self._lister.get(_GROUP, "clusterroles", "", reference["name"])
        else:
            role = await self._lister.get(_GROUP, "roles", namespace, reference["name"])
        return (role or {}).get("rules") or []


def _subject(binding: k8s.RoleBinding, user: UserInfo, namespace: str) -> k8s.Subject | None:
    return next(
        (subject for subject in binding.get("subjects") or () if rbac_rules.subject_matches(subject, user, namespace)),
        None,
    )
