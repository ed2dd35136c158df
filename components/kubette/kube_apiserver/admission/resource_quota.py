"""ResourceQuota: refuses what would bring a namespace over a quota, and records the usage (upstream: apiserver's
plugin/resourcequota).

The usage is kept in the quota's status. It is raised by compare-and-swap before the object is stored, so that two
writers cannot spend the same amount. The quota controller releases the usage of deleted objects and corrects the total.
"""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from weakref import WeakValueDictionary

from kubette.api import device_quota, quota
from kubette.api.pod_resources import Amounts, add, amounts
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors, k8s, meta, quantity
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.status import ApiError
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kube_apiserver.admission import configuration
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, Writer, forbidden
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_IGNORED = frozenset({("", "events"), ("events.k8s.io", "events"), ("", "namespaces"), ("", "bindings")})
# The kinds whose usage can grow in an update.
_GROWING = frozenset({"services", "persistentvolumeclaims"})

_SELECTOR = Schema(
    "object",
    "ScopedResourceSelectorRequirement",
    "v1",
    properties={"scopeName": configuration.TEXT, "operator": configuration.TEXT, "values": configuration.TEXTS},
)
_LIMITED = Schema(
    "object",
    "LimitedResource",
    "v1",
    properties={
        "apiGroup": configuration.TEXT,
        "resource": configuration.TEXT,
        "matchContains": configuration.TEXTS,
        "matchScopes": Schema("array", items=_SELECTOR),
    },
)
_DOCUMENT = configuration.document("ResourceQuotaConfiguration", limitedResources=Schema("array", items=_LIMITED))
_VERSIONS = frozenset(
    {"apiserver.config.k8s.io/v1", "resourcequota.admission.k8s.io/v1beta1", "resourcequota.admission.k8s.io/v1alpha1"}
)


class ResourceQuota(Plugin):
    name = "ResourceQuota"

    def __init__(
        self,
        lister: Lister,
        writer: Writer,
        document: object = None,
        extends_claims: bool = False,
        minor: int = NEWEST_MINOR,
    ) -> None:
        """Read which resources are limited by default.

        `extends_claims` says whether ResourceClaims count as extended resources too.
        Raises StartupError when the configuration cannot be used.
        """
        self._extends_claims = extends_claims
        self._minor = minor
        self._lister = lister
        self._writer = writer
        self._limited = limited_resources(document)
        self._queues: WeakValueDictionary[str, Queue] = WeakValueDictionary()

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if not attrs.namespace or (attrs.group, attrs.resource) in _IGNORED:
            return False
        if attrs.operation is Operation.update:
            return not attrs.group and _may_take_more(attrs)
        return attrs.operation is Operation.create and not attrs.subresource

    async def validate(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        quotas: list[k8s.ResourceQuota] = await self._lister.list("", "resourcequotas", attrs.namespace)
        limited = [
            one for one in self._limited if (one.get("apiGroup", ""), one["resource"]) == (attrs.group, attrs.resource)
        ]
        if not quotas and not limited:
            return
        kind = f"{attrs.resource}.{attrs.group}" if attrs.group else attrs.resource
        covering = [one for one in quotas if quota.covers(one, kind, attrs.object)]
        used = quota.usage(kind, attrs.object)
        if kind == quota.CLAIMS and self._extends_claims:
            around = await self._surroundings(attrs.namespace, attrs.object)
            used |= device_quota.usage(attrs.object, around)
            covering = [one for one in covering if device_quota.counts_claims(_hard(one), around.classes)]
        for one in covering if kind == "pods" else ():
            unsaid = quota.unsaid(_hard(one).keys(), attrs.object["spec"], self._minor)
            if unsaid:
                raise forbidden(attrs, f"failed quota: {meta.name(one)}: must specify {unsaid}")
        growth = used if attrs.old_object is None else _growth(quota.usage(kind, attrs.old_object), used)
        if growth:
            _check_limited(attrs, limited, covering, kind, used)
        charges: dict[str, Amounts] = {}
        for one in covering:
            # An object that enters a scope is charged in full.
            was_covered = attrs.old_object is not None and quota.covers(one, kind, attrs.old_object)
            more = growth if was_covered else used
            more = {name: amount for name, amount in more.items() if amount and name in _hard(one)}
            if more:
                _check(attrs, one, more, await self._used(attrs, one, kind, more))
                charges[meta.name(one)] = more
        if charges and not attrs.dry_run and not await self._exists(attrs):
            await self._charge(Charge(attrs, charges))

    async def _surroundings(self, namespace: str, claim: k8s.ResourceClaim) -> device_quota.Surroundings:
        pod: k8s.Pod | None = await self._lister.get("", "pods", namespace, device_quota.owner_name(claim))
        return device_quota.Surroundings(
            classes=await self._lister.list("resource.k8s.io", "deviceclasses"),
            claims=await self._lister.list("resource.k8s.io", "resourceclaims", namespace) if pod else [],
            find_pod=lambda _: pod,
        )

    async def _exists(self, attrs: AdmissionAttributes) -> bool:
        """Return whether a create will fail because the name is taken. It must not be charged then."""
        return (
            attrs.operation is Operation.create
            and await self._lister.get(attrs.group, attrs.resource, attrs.namespace, attrs.name) is not None
        )

    async def _used(
        self, attrs: AdmissionAttributes, one: k8s.ResourceQuota, kind: str, names: Iterable[str]
    ) -> Amounts:
        """Return the usage from the quota's status, or count the objects if its controller has not done so yet."""
        known = amounts(get_in(one, "status", "used"))
        if all(name in known for name in names):
            return known
        found: Amounts = dict.fromkeys(names, quantity.zero())
        for obj in await self._lister.list(attrs.group, attrs.resource, attrs.namespace):
            if quota.covers(one, kind, obj):
                add(found, quota.usage(kind, obj))
        return found

    async def _charge(self, charge: "Charge") -> None:
        """Add a request's usage to the namespace's quotas.

        Raises Forbidden when other writers were faster and have taken the rest. The first request writes the charges of
        all that wait in its namespace, so a hundred pods at once need only a few writes of the quota.
        """
        queue = self._queues.setdefault(charge.attrs.namespace, Queue())
        queue.waiting.append(charge)
        try:
            async with queue.turn:
                if not charge.is_settled:
                    await self._settle(charge.attrs.namespace, tuple(queue.waiting))
        finally:
            queue.waiting = [one for one in queue.waiting if one is not charge and not one.is_settled]
        if charge.refusal is not None:
            raise charge.refusal

    async def _settle(self, namespace: str, charges: Sequence["Charge"]) -> None:
        """Apply each charge to all of its quotas, or to none."""
        names = dict.fromkeys(name for charge in charges for name in charge.amounts)
        taken: dict[str, list[Charge]] = {}
        for name in names:
            wanted = [charge for charge in charges if name in charge.amounts and charge.refusal is None]
            taken[name] = wanted
            await self._take(namespace, name, wanted)
        for name, asked in taken.items():
            # Refund the earlier quotas for a charge that a later quota has refused.
            back = [
                charge
                for charge in asked
                if charge.refusal is not None and charge.refused_by != name and name in charge.paid
            ]
            if back:
                await self._give_back(namespace, name, back)
        for charge in charges:
            charge.is_settled = True

    async def _take(self, namespace: str, name: str, charges: Sequence["Charge"]) -> None:
        async def change(latest: k8s.ResourceQuota) -> k8s.ResourceQuota:
            status = latest.get("status") or {}
            used = amounts(status.get("used"))
            for charge in charges:
                charge.refusal = None
                charge.refused_by = ""
                # The quota controller will count the resources that are not in the status yet.
                more = {key: amount for key, amount in charge.amounts[name].items() if key in used}
                try:
                    _check(charge.attrs, latest, more, used)
                except ApiError as refusal:
                    charge.refusal = refusal
                    charge.refused_by = name
                    continue
                add(used, more)
                charge.paid[name] = more
            return (
                {**latest, "status": {**status, "used": {key: str(amount) for key, amount in used.items()}}}
                if used
                else latest
            )

        await self._writer.change("", "resourcequotas", namespace, name, change)

    async def _give_back(self, namespace: str, name: str, charges: Sequence["Charge"]) -> None:
        async def change(latest: k8s.ResourceQuota) -> k8s.ResourceQuota:
            status = latest.get("status") or {}
            used = amounts(status.get("used"))
            for charge in charges:
                add(used, {key: -amount for key, amount in charge.paid[name].items()})
            return {**latest, "status": {**status, "used": {key: str(amount) for key, amount in used.items()}}}

        await self._writer.change("", "resourcequotas", namespace, name, change)


@dataclass(slots=True, eq=False)
class Charge:
    """The amounts that one write consumes, by the name of each quota that covers it."""

    attrs: AdmissionAttributes
    amounts: dict[str, Amounts]
    paid: dict[str, Amounts] = field(default_factory=dict)
    refusal: ApiError | None = None
    refused_by: str = ""
    is_settled: bool = False


@dataclass(eq=False)
class Queue:
    """The charges of a namespace that wait for their turn."""

    waiting: list[Charge] = field(default_factory=list)
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)


def _may_take_more(attrs: AdmissionAttributes) -> bool:
    """Return whether an update of a core kind can raise its usage or move it into another scope."""
    if attrs.resource == "pods" and not attrs.subresource:
        return _has_deadline(attrs.object) != _has_deadline(attrs.old_object)
    if attrs.subresource:
        return (attrs.resource, attrs.subresource) in (("pods", "resize"), ("persistentvolumeclaims", "status"))
    return attrs.resource in _GROWING


def _has_deadline(pod: k8s.Pod | None) -> bool:
    return pod is not None and pod["spec"].get("activeDeadlineSeconds") is not None


def _growth(before: Amounts, after: Amounts) -> Amounts:
    """Return the amounts that grew. The quota controller releases those that shrank when the change is stored."""
    changes = {name: amount - before.get(name, quantity.zero()) for name, amount in after.items()}
    return {name: change for name, change in changes.items() if change.nanos > 0}


def _hard(one: k8s.ResourceQuota) -> Amounts:
    return amounts(get_in(one, "spec", "hard"))


def _check(attrs: AdmissionAttributes, one: k8s.ResourceQuota, more: Amounts, used: Amounts) -> None:
    """Raise Forbidden if a quota would be exceeded. An amount that shrinks or stays may be above the limit."""
    if attrs.subresource == "status":
        return  # A status reports what has already happened.
    hard = _hard(one)
    over = sorted(
        name for name, amount in more.items() if name in hard and amount.nanos > 0 and used[name] + amount > hard[name]
    )
    if over:
        requested = ",".join(f"{name}={more[name]}" for name in over)
        taken = ",".join(f"{name}={used[name]}" for name in over)
        limited = ",".join(f"{name}={hard[name]}" for name in over)
        raise forbidden(
            attrs, f"exceeded quota: {meta.name(one)}, requested: {requested}, used: {taken}, limited: {limited}"
        )


def limited_resources(document: object) -> list[Object]:
    """Return the entries of the plugin's configuration. Raises StartupError."""
    if document is None:
        return []
    try:
        decoded = configuration.decode(document, _DOCUMENT, _VERSIONS, configuration.refuses_unknown_fields())
        found: list[Object] = decoded.get("limitedResources") or []
    except ShapeError as error:
        raise configuration.unusable(ResourceQuota.name, error) from None
    errors = [
        str(field_errors.required(f"limitedResources[{number}].resource"))
        for number, one in enumerate(found)
        if not one.get("resource")
    ]
    if errors:
        raise configuration.unusable(ResourceQuota.name, field_errors.joined(errors))
    return found


def _check_limited(
    attrs: AdmissionAttributes, limited: list[Object], covering: list[k8s.ResourceQuota], kind: str, used: Amounts
) -> None:
    """Refuse a resource or a scope that is limited by default, and that no quota covers."""
    assert attrs.object is not None
    allowed = {name for one in covering for name in _hard(one)}
    parts = [part for one in limited for part in one.get("matchContains") or ()]
    consumed = {name for name, amount in used.items() if amount}
    open_names = []
    for name in sorted(consumed - allowed):
        if any(part in name for part in parts):
            open_names.append(name)
    if open_names:
        raise forbidden(attrs, f"insufficient quota to consume: {','.join(open_names)}")
    scopes = [
        scope for one in limited for scope in one.get("matchScopes") or () if quota.matches(scope, kind, attrs.object)
    ]
    held = [scope["scopeName"] for one in covering for scope in quota.selectors(one)]
    missing = [scope for scope in scopes if scope["scopeName"] not in held]
    if missing:
        shown = " ".join(
            f"{{{one['scopeName']} {one.get('operator', '')} [{' '.join(one.get('values') or ())}]}}" for one in missing
        )
        # Upstream returns a plain error here, which its server sends as 500.
        raise ApiError(500, "", f"insufficient quota to match these scopes: [{shown}]")
