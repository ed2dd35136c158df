"""Pure: which dry runs reach each webhook and admission policy, and what their responses mean.

A *gate* is a webhook, or a policy with one of its bindings. Whether a gate can be called hardly depends on the object,
so one write that reaches it is enough. Each gate gets a few candidates, because an earlier check may refuse the first.
"""

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.api import admission_rules
from kubette.api.admission_rules import Rule
from kubette.apimachinery import meta, selectors
from kubette.apimachinery.gvk import GroupVersionResource
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Discovered, Resource
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.commands import Ref, ref
from kubette.tools.doctor.facts import Facts, Outcome
from kubette.tools.doctor.probes import samples

CANDIDATES_MAX = 5
WEBHOOK_RESOURCES = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_POLICY_RESOURCES = {
    "mutatingadmissionpolicies": "mutatingadmissionpolicybindings",
    "validatingadmissionpolicies": "validatingadmissionpolicybindings",
}
# Admission never sees these, so that a broken gate can always be removed.
_EXEMPT_GROUP = "admissionregistration.k8s.io"
_PERMANENT_NAMESPACES = ("default", "kube-system", "kube-public")  # Their deletion is refused before any gate.
_BROKEN_GATE = re.compile(
    r"failed calling webhook|conversion webhook|failed to configure (policy|binding)|compilation (error|failed)"
)
_NOT_SERVED = re.compile(r'is forbidden: User "[^"]*" cannot|^Too many requests')
_AFTER_ALL_GATES = re.compile(r"(exceeded|failed) quota|already exists|disruption budget")


@dataclass(frozen=True, slots=True)
class Gate:
    """A webhook or a policy that writes must pass.

    `matchers` has the webhook itself, or the policy's constraints and the binding's. All of them must match.
    """

    name: str
    subject: str
    matchers: tuple[Mapping[str, Any], ...]
    has_conditions: bool = False


@dataclass(frozen=True, slots=True)
class Write:
    """One request, which is always sent as a dry run. A CREATE with `original` sends a copy of that object."""

    operation: str
    resource: Resource
    namespace: str
    name: str
    body: Object
    subresource: str = ""
    original: str = ""

    def __str__(self) -> str:
        target = "/".join(filter(None, (self.resource.group_resource, self.subresource)))
        return f"{self.operation.lower()} {target}" + (f" in {self.namespace}" if self.namespace else "")


def plain() -> list[Write]:
    """Return the writes that are tried in every cluster."""
    everyday: tuple[Resource, ...] = (resources.CONFIGMAPS, resources.SECRETS, resources.PODS, resources.SERVICES)
    return [_creation(resource, "default", samples.BODIES[resource.resource], {}) for resource in everyday]


def gates(facts: Facts) -> Iterator[Gate]:
    """Yield the gates whose failure refuses a request."""
    yield from (_gate_of(hook) for _, hook in webhooks(facts) if fails_closed(hook))
    for resource, bindings in _POLICY_RESOURCES.items():
        policies = {meta.name(policy): policy["spec"] for policy in facts.listed(resource)}
        for binding in facts.listed(bindings):
            name = binding["spec"].get("policyName")
            if name in policies and fails_closed(policies[name]):
                matchers = (policies[name].get("matchConstraints") or {}, binding["spec"].get("matchResources") or {})
                yield Gate(name, f"policy {name}", matchers, bool(policies[name].get("matchConditions")))


def webhooks(facts: Facts) -> Iterator[tuple[Ref, Object]]:
    """Yield each admission webhook with its configuration."""
    for resource in WEBHOOK_RESOURCES:
        for configuration in facts.listed(resource):
            yield from ((ref(resource, configuration), hook) for hook in configuration.get("webhooks") or ())


def _gate_of(hook: Object) -> Gate:
    matcher = {**hook, "resourceRules": hook.get("rules") or [{}]}
    return Gate(hook["name"], f"webhook {hook['name']}", (matcher,), bool(hook.get("matchConditions")))


def fails_closed(gate: Mapping[str, Any]) -> bool:
    return bool(gate.get("failurePolicy", "Fail") == "Fail")


def may_call_webhook(facts: Facts, write: Write) -> bool:
    """Return whether a webhook's server might see a write. Selectors and conditions are taken to match."""
    if not all(map(facts.knows, WEBHOOK_RESOURCES)):
        return True
    name = write.name or samples.NAME
    for _, hook in webhooks(facts):
        is_matched = _matches(_gate_of(hook), write.operation, write.resource, write.subresource, name)
        if is_matched and has_server(facts, hook):
            return True
    return False


def has_server(facts: Facts, hook: Object) -> bool:
    """Return False only if a call of the webhook surely fails inside the API server."""
    service = get_in(hook, "clientConfig", "service")
    if service is None or not facts.knows("services"):
        return True
    key = f"{service.get('namespace')}/{service.get('name')}"
    found = facts.find(resources.SERVICES, key)
    is_unknown = get_in(found, "spec", "type") == "ExternalName" or not facts.knows("endpointslices")
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    return found is not None and (is_unknown or bool(reading.ready_endpoints(slices.get(key, ()))))


def candidates(
    gate: Gate, facts: Facts, served: Sequence[Discovered], items: Mapping[Resource, list[Object]]
) -> list[Write]:
    """Return the writes that match a gate, the most promising ones first."""
    # An aggregated server might ignore dryRun, so it never gets a write.
    aggregated = {get_in(one, "spec", "group") for one in facts.listed("apiservices") if get_in(one, "spec", "service")}
    if not facts.knows("apiservices"):
        aggregated = {each.resource.group for each in served}
    order = list(samples.BODIES)
    usable = [each.resource for each in served if "create" in each.verbs and each.resource in items]
    usable = [resource for resource in usable if resource.group not in (*aggregated, _EXEMPT_GROUP)]
    usable.sort(key=lambda one: order.index(one.group_resource) if one.group_resource in order else len(order))
    namespaces = _namespaces(gate, facts)
    creations = (write for one in usable for write in _creations(gate, facts, one, namespaces, items[one]))
    changes = (write for one in usable for write in _changes(gate, one, namespaces, items[one]))
    # They take turns, because what refuses one creation often refuses the next.
    mixed = itertools.chain.from_iterable(itertools.zip_longest(creations, changes))
    return list(itertools.islice(filter(None, mixed), CANDIDATES_MAX))


def _namespaces(gate: Gate, facts: Facts) -> list[str]:
    active = [one for one in facts.all(resources.NAMESPACES) if not meta.is_being_deleted(one)]
    names = [meta.name(one) for one in active if _selects(gate, "namespaceSelector", meta.labels(one))]
    return sorted(names, key=lambda name: name != "default")


def _selects(gate: Gate, field: str, labels: dict[str, str]) -> bool:
    return all(selectors.from_label_selector(matcher.get(field) or {}).matches(labels) for matcher in gate.matchers)


def _labels(gate: Gate, *fields: str) -> dict[str, str]:
    labels: dict[str, str] = {}
    for matcher, field in itertools.product(gate.matchers, fields):
        labels |= samples.labels_for(matcher.get(field) or {})
    return labels


def _creations(
    gate: Gate, facts: Facts, resource: Resource, namespaces: list[str], existing: list[Object]
) -> Iterator[Write]:
    if not _matches(gate, "CREATE", resource, "", samples.NAME) or (resource.namespaced and not namespaces):
        return
    namespace = namespaces[0] if resource.namespaced else ""
    labels = _labels(gate, "objectSelector")
    if resource == resources.NAMESPACES:
        labels = _labels(gate, "objectSelector", "namespaceSelector")
        if not _selects(gate, "namespaceSelector", labels | {"kubernetes.io/metadata.name": samples.NAME}):
            return
    if resource.group_resource in samples.BODIES:
        yield _creation(resource, namespace, samples.BODIES[resource.group_resource], labels)
    elif existing:
        yield _creation(resource, namespace, {}, labels, original=meta.key(existing[0]))
    else:
        definition = facts.find(resources.CUSTOMRESOURCEDEFINITIONS, resource.group_resource)
        body = samples.of_definition(dict(definition), resource.version) if definition else {}
        yield _creation(resource, namespace, body, labels)


def _creation(resource: Resource, namespace: str, body: Object, labels: dict[str, str], original: str = "") -> Write:
    metadata = {"name": samples.NAME, "labels": labels}
    head = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}
    return Write("CREATE", resource, namespace, "", body | head, original=original)


def _changes(gate: Gate, resource: Resource, namespaces: list[str], existing: list[Object]) -> Iterator[Write]:
    """Yield the writes that need an existing object."""
    is_namespace = resource == resources.NAMESPACES
    ways = [("UPDATE", ""), ("DELETE", ""), ("UPDATE", "status"), ("UPDATE", "scale")]
    if resource == resources.PODS:
        ways += [("UPDATE", "ephemeralcontainers"), ("CREATE", "eviction")]
    for operation, subresource in ways:
        # A new label makes an update match an object selector, and no other write can bring one.
        added = _labels(gate, "objectSelector") if (operation, subresource) == ("UPDATE", "") else {}
        for obj in existing:
            namespace = meta.namespace(obj)
            name = meta.name(obj)
            if (namespace or is_namespace) and (namespace or name) not in namespaces:
                continue
            if is_namespace and operation == "DELETE" and name in _PERMANENT_NAMESPACES:
                continue
            if not _matches(gate, operation, resource, subresource, name):
                continue
            if _selects(gate, "objectSelector", meta.labels(obj) | added):
                yield Write(operation, resource, namespace, name, _change(subresource, name, added), subresource)
                break


def _change(subresource: str, name: str, labels: dict[str, str]) -> Object:
    if subresource == "eviction":
        return {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    return {"metadata": {"labels": labels}} if labels else {}


def _matches(gate: Gate, operation: str, resource: Resource, subresource: str, name: str) -> bool:
    target = GroupVersionResource(resource.group, resource.version, resource.resource)

    def covers(rule: Rule) -> bool:
        if not admission_rules.covers_name(rule, name):
            return False
        # Any version will do, because the default match policy converts a request to the rule's version.
        return admission_rules.covers_some_version(
            rule, operation, target, subresource, is_namespaced=resource.namespaced
        )

    for matcher in gate.matchers:
        rules = matcher.get("resourceRules")
        if (rules and not any(map(covers, rules))) or any(map(covers, matcher.get("excludeResourceRules") or ())):
            return False
    return True


def judge(gate: Gate | None, code: int, message: str) -> Outcome:
    """Return what a refusal says. A deliberate one is no fault, but it may come before the gate is called."""
    is_denial = "denied the request" in message  # A webhook may choose any code for that.
    if _BROKEN_GATE.search(message) or _NOT_SERVED.search(message) or code == 401 or (code >= 500 and not is_denial):
        return Outcome.FAILED
    if gate is None or f'"{gate.name}"' in message or f"'{gate.name}'" in message:
        return Outcome.UNTRIED if "does not support dry run" in message else Outcome.WORKED
    return Outcome.WORKED if _AFTER_ALL_GATES.search(message) and not gate.has_conditions else Outcome.UNTRIED
