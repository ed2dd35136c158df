"""The authorizers that --authorization-mode or --authorization-config name, and the chain that asks them in order."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kubette.api.policy_rules import EVERYTHING, Rule
from kubette.component_base.configuration.versioned_config import ConfigError, Source, aggregate
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Counter, Registry
from kubette.kube_apiserver.auth import abac, config_reload, node, rbac
from kubette.kube_apiserver.auth.interfaces import NO_OPINION, Authorizer, AuthzAttributes, Decision, UserInfo, Verdict
from kubette.kube_apiserver.auth.mode_settings import Mode, WebhookSettings
from kubette.kube_apiserver.connections import Connections
from kubette.kube_apiserver.lister import Lister
from kubette.program_options.kube_apiserver.auth_options import AuthOptions

if TYPE_CHECKING:
    from kubette.kube_apiserver.auth.webhook_authorizer import WebhookMetrics


@dataclass(frozen=True, slots=True)
class RuleList:
    """The rules that apply to a user. The list is incomplete if an authorizer cannot name its rules."""

    rules: list[Rule]
    error: str = ""
    is_incomplete: bool = False


class UnionAuthorizer:
    """Asks authorizers in order. The first with an opinion decides; if none has one, all their reasons are returned."""

    def __init__(self, modes: list[Authorizer]) -> None:
        self._modes = tuple(modes)

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        reasons = []
        errors = []
        for mode in self._modes:
            decision = await mode.authorize(attrs)
            if decision.verdict is not Verdict.no_opinion:
                return decision
            if decision.reason:
                reasons.append(decision.reason)
            if decision.error:
                errors.append(decision.error)
        if not reasons and not errors:
            return NO_OPINION
        return Decision(Verdict.no_opinion, "\n".join(reasons), aggregate(errors) if errors else "")


@dataclass(frozen=True, slots=True)
class _Counted:
    """Counts the final decisions of one authorizer."""

    mode: Mode
    authorizer: Authorizer
    decisions: Counter

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        decision = await self.authorizer.authorize(attrs)
        if decision.verdict is not Verdict.no_opinion:
            self.decisions.inc("allowed" if decision.allowed else "denied", self.mode.name, self.mode.type)
        return decision


class Chain:
    """The API server's authorizer. A reload may change the order and the webhooks, but no other authorizer.

    The constructor raises ConfigError.
    """

    def __init__(
        self,
        options: AuthOptions,
        lister: Lister,
        gates: FeatureGates,
        minor: int,
        registry: Registry,
        connections: Connections,
    ) -> None:
        self._minor = minor
        self._has_selectors = gates["AuthorizeWithSelectors"]
        self._registry = registry
        self._connections = connections
        self._webhook_metrics: WebhookMetrics | None = None
        self._decisions = registry.counter(
            "apiserver_authorization_decisions_total",
            "[ALPHA] The final decisions of each authorizer.",
            ("decision", "name", "type"),
        )
        self.reloader: config_reload.Reloader | None = None
        if options.authorization_config:
            if not gates["StructuredAuthorizationConfiguration"]:
                raise ConfigError(
                    "--authorization-config cannot be used without enabling StructuredAuthorizationConfiguration "
                    "feature flag"
                )
            source = config_reload.read(options.authorization_config)
            self._modes = self._load(source)
            self.reloader = config_reload.Reloader("authorization", source, self._reload, registry)
        else:
            self._modes = [_mode_of_flags(name, options) for name in options.authorization_mode]
        types = {mode.type for mode in self._modes}
        self.rbac = rbac.Rbac(lister) if "RBAC" in types else None
        self._abac = abac.load(options.authorization_policy_file) if "ABAC" in types else None
        self._built_in: dict[str, Authorizer | None] = {
            "AlwaysAllow": rbac.AlwaysAllow(),
            "AlwaysDeny": rbac.AlwaysDeny(),
            "Node": node.NodeAuthorizer(lister, gates) if "Node" in types else None,
            "RBAC": self.rbac,
            "ABAC": self._abac,
        }
        self._required_types = types - {"Webhook"}
        self._union = self._build(self._modes)

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        return await self._union.authorize(attrs)

    async def rules_of(self, user: UserInfo, namespace: str) -> RuleList:
        """Return what `kubectl auth can-i --list` shows."""
        rules: list[Rule] = []
        errors = []
        is_incomplete = False
        for mode in self._modes:
            if mode.type == "RBAC" and self.rbac is not None:
                rules += await self.rbac.rules_of(user, namespace)
                errors += [rbac.describe_missing([one]) for one in await self.rbac.missing_roles(user, namespace)]
            elif mode.type == "ABAC" and self._abac is not None:
                rules += self._abac.rules_of(user, namespace)
            elif mode.type == "AlwaysAllow":
                rules += EVERYTHING
            elif mode.type == "Webhook" or (mode.type == "Node" and node.is_node(user)):
                is_incomplete = True
                errors.append(f"{mode.type.lower()} authorizer does not support user rule resolution")
        return RuleList(rules, aggregate(list(dict.fromkeys(errors))) if errors else "", is_incomplete)

    def _load(self, source: Source) -> list[Mode]:
        from kubette.kube_apiserver.auth import authorization_config

        return authorization_config.load(source, self._minor, self._has_selectors)

    async def _reload(self, source: Source) -> None:
        modes = self._load(source)
        if missing := self._required_types - {mode.type for mode in modes}:
            raise source.error(f"missing required types: [{' '.join(sorted(missing))}]")
        self._union = self._build(modes)
        self._modes = modes

    def _build(self, modes: Sequence[Mode]) -> UnionAuthorizer:
        counted = [_Counted(mode, self._authorizer(mode), self._decisions) for mode in modes]
        return UnionAuthorizer([rbac.PrivilegedGroups(), *counted])

    def _authorizer(self, mode: Mode) -> Authorizer:
        if mode.webhook is not None:
            from kubette.kube_apiserver.auth.webhook_authorizer import WebhookAuthorizer, WebhookMetrics

            if self._webhook_metrics is None:
                self._webhook_metrics = WebhookMetrics(self._registry)
            return WebhookAuthorizer(
                mode.name, mode.webhook, self._connections, self._webhook_metrics, self._has_selectors
            )
        authorizer = self._built_in[mode.type]
        if authorizer is None:
            raise ConfigError(
                f"authorizer type {mode.type} is not allowed if it was not enabled at initial server startup"
            )
        return authorizer


def _mode_of_flags(name: str, options: AuthOptions) -> Mode:
    if name != "Webhook":
        return Mode(name, name.lower())
    settings = WebhookSettings(
        options.authorization_webhook_config_file,
        options.authorization_webhook_version,
        options.authorization_webhook_cache_authorized_ttl,
        options.authorization_webhook_cache_unauthorized_ttl,
    )
    return Mode(name, "default", settings)
