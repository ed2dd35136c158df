"""The readiness check `informer-sync`: has this server listed all that admission and authorization read?

Upstream's server has an informer for each of these resources, and is not ready until each has listed once. A single
object that cannot be decrypted or decoded prevents that. We fill the resources' watch caches instead. As upstream, a
resource that was listed once stays synced.

The caches of the other built-in resources are filled at the same time, as upstream's are. A cache has no history from
before its list, so one that waited for its first use could not resume the watches of a server that has stopped.
"""

import contextlib

from kubette.apimachinery.status import ApiError
from kubette.component_base import logs
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.storage.store import Store
from kubette.stdx import polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import together

log = logs.logger(__name__)

_RETRY = Backoff(0.5, 5.0)
# These are the informers that kube-apiserver 1.34.3 starts with kubeadm's flags.
_WATCHED = {
    "": (
        *("limitranges", "namespaces", "nodes", "persistentvolumeclaims", "persistentvolumes", "pods"),
        *("resourcequotas", "secrets", "serviceaccounts", "services"),
    ),
    "admissionregistration.k8s.io": (
        *("mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
        *("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
    ),
    "discovery.k8s.io": ("endpointslices",),
    "flowcontrol.apiserver.k8s.io": ("flowschemas", "prioritylevelconfigurations"),
    "networking.k8s.io": ("ingressclasses", "ipaddresses", "servicecidrs"),
    "node.k8s.io": ("runtimeclasses",),
    "rbac.authorization.k8s.io": ("clusterrolebindings", "clusterroles", "rolebindings", "roles"),
    "resource.k8s.io": ("resourceslices",),
    "scheduling.k8s.io": ("priorityclasses",),
    "storage.k8s.io": ("csidrivers", "storageclasses", "volumeattachments"),
}


class InformerSync:
    """Lists each watched resource until that has succeeded once."""

    def __init__(self, catalogue: Catalogue) -> None:
        self._waiting: dict[str, Store] = {}  # by the informer's Go type, which the check prints
        for group, resources in _WATCHED.items():
            for resource in resources:
                found = catalogue.current.by_group(group, resource)
                if found is not None and found.store is not None:
                    self._waiting[f"*v1.{found.kind.kind}"] = found.store
        self._others = [store for store in catalogue.current.stores() if store not in self._waiting.values()]

    async def run(self) -> None:
        await together([*map(_fill_once, self._others), *map(self._sync, self._waiting)])

    async def _sync(self, name: str) -> None:
        store = self._waiting[name]
        async for attempt in polling.Attempts(pause=_RETRY):
            try:
                await store.wait_ready()
                break
            except ApiError as error:
                if attempt == 0:
                    log.warning("Failed to list", resource=store.kind.group_resource, err=error)
        del self._waiting[name]

    async def check(self) -> str | None:
        if not self._waiting:
            return None
        return f"{len(self._waiting)} informers not started yet: [{' '.join(sorted(self._waiting))}]"


async def _fill_once(store: Store) -> None:
    with contextlib.suppress(ApiError):  # The first request for the resource tries again, and gets the error.
        await store.wait_ready()
