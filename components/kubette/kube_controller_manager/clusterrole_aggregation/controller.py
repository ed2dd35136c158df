"""Fills the rules of ClusterRoles that have an aggregationRule."""

from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.stdx.mappings import get_in


def aggregate(role: k8s.ClusterRole, all_roles: list[k8s.ClusterRole]) -> list[k8s.PolicyRule]:
    """Pure: return the rules of all roles that the selectors match, without duplicates and ordered by role name."""
    rules: list[k8s.PolicyRule] = []
    ordered = sorted(all_roles, key=meta.name)
    for selector in get_in(role, "aggregationRule", "clusterRoleSelectors") or []:
        matching = selectors.from_label_selector(selector)
        for other in ordered:
            if meta.name(other) == meta.name(role) or not matching.matches(meta.labels(other)):
                continue
            rules += [r for r in other.get("rules") or [] if r not in rules]
    return rules


class ClusterRoleAggregationController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("clusterrole-aggregation-controller")
        self._roles = context.informer(resources.CLUSTERROLES)
        self._controller = context.controller("ClusterRoleAggregator", self.reconcile, (self._roles,))
        self._roles.on_change(lambda _: self._enqueue_all())

    def _enqueue_all(self) -> None:
        """Queue all aggregated roles. There are few, and any role may be part of any of them."""
        for role in self._roles.list():
            if role.get("aggregationRule"):
                self._controller.enqueue(role)

    async def reconcile(self, name: str) -> Result:
        role = self._roles.get(name)
        if role is None or not role.get("aggregationRule"):
            return DONE
        rules = aggregate(role, self._roles.list())
        current = role.get("rules") or []
        if len(rules) == len(current) and all(r in current for r in rules):
            return DONE
        body: k8s.ClusterRole = {"metadata": {"name": name}, "rules": rules}
        await self._client.apply(
            resources.CLUSTERROLES, body, field_manager="clusterrole-aggregation-controller", force=True
        )
        return DONE
