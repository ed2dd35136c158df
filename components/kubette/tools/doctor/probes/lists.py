"""Lists every kind that discovery names. The lists are a probe, and they are also what the conditions read."""

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field

from kubette.api import kinds
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import discovery, resources, rest
from kubette.client.kubeconfig import ClientConfig
from kubette.client.resources import Discovered, Resource
from kubette.client.transport import TransportError
from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Need, Outcome, Probe
from kubette.tools.doctor.failures import NO_RESPONSE

TIMEOUT_S = 5.0
_CONNECTIONS = 4  # A TLS handshake costs more than a list, so the lists take turns.
_TURN_S_MAX = 0.5  # No list waits longer for its turn, because those before it may hang.
_ADMISSION = "admissionregistration.k8s.io"
# These are listed even if discovery fails.
LISTED: tuple[Resource, ...] = (
    resources.NODES,
    resources.PODS,
    resources.SERVICES,
    resources.ENDPOINTSLICES,
    resources.DEPLOYMENTS,
    resources.REPLICASETS,
    resources.DAEMONSETS,
    resources.STATEFULSETS,
    resources.REPLICATIONCONTROLLERS,
    resources.JOBS,
    resources.HORIZONTALPODAUTOSCALERS,
    resources.EVENTS,
    resources.LEASES,
    resources.NAMESPACES,
    resources.SERVICEACCOUNTS,
    resources.CONFIGMAPS,
    resources.SECRETS,
    resources.PERSISTENTVOLUMECLAIMS,
    resources.PERSISTENTVOLUMES,
    resources.STORAGECLASSES,
    resources.RESOURCEQUOTAS,
    resources.PODDISRUPTIONBUDGETS,
    resources.CERTIFICATESIGNINGREQUESTS,
    resources.NETWORKPOLICIES,
    resources.INGRESSES,
    resources.INGRESSCLASSES,
    resources.ROLES,
    resources.CLUSTERROLES,
    resources.ROLEBINDINGS,
    resources.CLUSTERROLEBINDINGS,
    resources.APISERVICES,
    resources.CUSTOMRESOURCEDEFINITIONS,
    Resource(_ADMISSION, "v1", "validatingwebhookconfigurations", "ValidatingWebhookConfiguration", namespaced=False),
    Resource(_ADMISSION, "v1", "mutatingwebhookconfigurations", "MutatingWebhookConfiguration", namespaced=False),
)
_WHOLE = frozenset(resource.group_resource for resource in LISTED)
_BUILT_IN_GROUPS = {"metrics.k8s.io", *(kind.group for kind in kinds.KINDS)}
# The API server makes this deprecated list up from health checks, which are slow when a component is down.
_SKIPPED = "componentstatuses"


@dataclass(slots=True, repr=False)  # `asyncio.run` of Python 3.11 would format every object twice.
class Listing:
    """What the API server has listed. Without a response `config` is None. `error` is the first refusal."""

    config: ClientConfig | None = None
    version: str = ""
    error: str = ""
    served: list[Discovered] = field(default_factory=list)
    items: dict[Resource, list[Object]] = field(default_factory=dict)
    probes: list[Probe] = field(default_factory=list)

    def objects(self) -> dict[str, list[Object]] | None:
        """Return the lists that have whole objects, by the plural of their kind."""
        if self.config is None:
            return None
        return {resource.resource: items for resource, items in self.items.items() if _is_whole(resource)}

    def being_deleted(self) -> dict[str, list[Object]]:
        found = {}
        for resource, items in self.items.items():
            if deleted := list(filter(meta.is_being_deleted, items)):
                found[resource.group_resource] = deleted
        return found


class Patience:
    """Ends requests when none of them has had a response for a while. So a busy server is not taken for a hung one."""

    def __init__(self, timeout_s: float = TIMEOUT_S) -> None:
        self._timeout_s = timeout_s
        self._waiting: set[asyncio.Timeout] = set()
        self._turns = asyncio.Semaphore(_CONNECTIONS)

    @contextlib.asynccontextmanager
    async def limit(self) -> AsyncIterator[None]:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._turns.acquire(), _TURN_S_MAX)
        async with asyncio.timeout(self._timeout_s) as own:
            self._waiting.add(own)
            try:
                yield
            finally:
                self._waiting.remove(own)
                self._turns.release()  # A request that has not had a turn leaves one more connection behind.
        for other in self._waiting:
            if not other.expired():
                other.reschedule(asyncio.get_running_loop().time() + self._timeout_s)


def _is_whole(resource: Resource) -> bool:
    """Return whether the doctor reads more than the metadata. The server decrypts and converts either way."""
    return resource.group_resource in _WHOLE or resource.group == _ADMISSION


async def run(
    config: ClientConfig, discovers: bool = True, timeout_s: float = TIMEOUT_S, is_asked: bool = True
) -> Listing:
    """Return all lists. Raises one of `rest.FAILURES` if the API server does not respond at all.

    Without `discovers` only `LISTED` is asked for, which needs no aggregated API and no conversion webhook.
    Without `is_asked` only the kinds that need one of those are left out.
    """
    try:
        return await _run(config, discovers, timeout_s, is_asked)
    except TransportError as error:
        if "certificate is valid for" not in str(error) or config.tls_server_name:
            raise
    # A certificate that the user has made again has no reason to name the host's loopback address.
    return await _run(dataclasses.replace(config, tls_server_name="kubernetes"), discovers, timeout_s, is_asked)


async def _run(config: ClientConfig, discovers: bool, timeout_s: float, is_asked: bool) -> Listing:
    async with rest.Client(config, user_agent="kubette") as api:
        version = await api.request("GET", "/version", timeout_s=timeout_s)
        patience = Patience(timeout_s)
        listing = Listing(config, str(version.get("gitVersion", "")))
        async with asyncio.TaskGroup() as group:
            known = [group.create_task(_list(api, patience, resource, listing)) for resource in LISTED]
            if discovers:
                await _discover(api, patience, listing)
            if not is_asked:
                await asyncio.wait(known)
                listing.served = [each for each in listing.served if _needs_no_other_server(listing, each.resource)]
            for each in listing.served:
                if "list" in each.verbs and each.resource.group_resource not in (*_WHOLE, _SKIPPED):
                    group.create_task(_list(api, patience, each.resource, listing))
            await asyncio.wait(known)
            for resource in _converted_versions(listing):
                group.create_task(_list(api, patience, resource, listing))
    listing.error = next(filter(None, (task.result() for task in known)), "")
    listing.probes.sort(key=lambda probe: probe.subject)
    return listing


async def _discover(api: rest.Client, patience: Patience, listing: Listing) -> None:
    try:
        async with patience.limit():
            found = await discovery.discover(api)
    except (*rest.FAILURES, TimeoutError) as error:
        listing.probes.append(Probe(Need.LIST, "API groups", Outcome.FAILED, describe(error)))
        return
    listing.served = found.resources
    if not found.resources:
        listing.probes.append(Probe(Need.LIST, "most kinds", Outcome.UNTRIED, "the server has no aggregated discovery"))
    for group_version, why in found.failed.items():
        listing.probes.append(Probe(Need.LIST, group_version, Outcome.FAILED, why))


def _needs_no_other_server(listing: Listing, resource: Resource) -> bool:
    """Return whether a resource surely has neither an aggregated API nor a conversion webhook."""
    for service in listing.items.get(resources.APISERVICES, ()):
        if get_in(service, "spec", "service") and get_in(service, "spec", "group") == resource.group:
            return False
    for definition in listing.items.get(resources.CUSTOMRESOURCEDEFINITIONS, ()):
        if meta.name(definition) == resource.group_resource:
            return bool(get_in(definition, "spec", "conversion", "strategy") != "Webhook")
    return resources.APISERVICES in listing.items and resource.group in _BUILT_IN_GROUPS


def _converted_versions(listing: Listing) -> Iterator[Resource]:
    """Yield the other versions of custom resources. The preferred one may need no conversion webhook."""
    preferred = {each.resource.group_resource: each.resource for each in listing.served}
    for definition in listing.items.get(resources.CUSTOMRESOURCEDEFINITIONS, ()):
        resource = preferred.get(meta.name(definition))
        if resource and get_in(definition, "spec", "conversion", "strategy") == "Webhook":
            for version in definition["spec"]["versions"]:
                if version.get("served") and version["name"] != resource.version:
                    yield dataclasses.replace(resource, version=version["name"])


async def _list(api: rest.Client, patience: Patience, resource: Resource, listing: Listing) -> str | None:
    """Add a list to the listing, or return why there is none."""
    subject = f"{resource.resource}.{resource.version}.{resource.group}" if resource.group else resource.resource
    try:
        listing.items[resource] = await fetch(api, patience, resource)
    except (*rest.FAILURES, TimeoutError) as error:
        # A kind may be removed between discovery and its list.
        if not (isinstance(error, ApiError) and error.code == 404):
            listing.probes.append(Probe(Need.LIST, subject, Outcome.FAILED, describe(error)))
        return describe(error)
    listing.probes.append(Probe(Need.LIST, subject, Outcome.WORKED))
    return None


async def fetch(api: rest.Client, patience: Patience, resource: Resource) -> list[Object]:
    """Return all objects of a resource. Raises TimeoutError or one of `rest.FAILURES`."""
    metadata_only = not _is_whole(resource)
    # The client would go on for minutes with a server that keeps asking for a retry.
    async with patience.limit():
        page = await api.list(resource, limit=rest.PAGE_SIZE, metadata_only=metadata_only)
    if get_in(page, "metadata", "continue"):
        return (await api.list_all(resource, metadata_only=metadata_only))[0]
    return page.get("items") or []


def describe(error: Exception) -> str:
    return NO_RESPONSE if isinstance(error, TimeoutError) else str(error)
