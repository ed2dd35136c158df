"""Every server reconciles `default/kubernetes` and its endpoints (upstream's kubernetesservice controller)."""

from kubette.apimachinery import k8s, meta
from kubette.etcd_client import Client
from kubette.kube_apiserver.bootstrap import master_count, objects
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.bootstrap.master_leases import MasterLeases
from kubette.kube_apiserver.config import Config


class KubernetesService:
    def __init__(self, config: Config, loopback: Loopback, client: Client, port: int) -> None:
        self._loopback = loopback
        self._leases = MasterLeases(client, config.options.etcd_prefix)
        self._address = config.advertise_address
        self._port = port
        self._has_leases = config.options.endpoint_reconciler_type != "master-count"
        self._count = config.options.apiserver_count
        self._node_port = config.options.kubernetes_service_node_port
        self._cluster_ip = str(config.service_range.network_address + 1)

    async def reconcile(self) -> None:
        """Announce this server, and bring the Service, its Endpoints and its EndpointSlice up to date."""
        service = objects.kubernetes_service(self._cluster_ip, self._port)
        if self._node_port:
            service["spec"]["type"] = "NodePort"
            service["spec"]["ports"][0]["nodePort"] = self._node_port
        await self._loopback.ensure("", "services", service)
        if self._has_leases:
            await self._leases.renew(self._address)
            addresses = await self._leases.living()
        else:
            addresses = master_count.with_address(await self._listed(), self._address, self._count)
        await self._publish(addresses)

    async def withdraw(self) -> None:
        """Remove this server from the endpoints before a shutdown, so that clients go elsewhere."""
        if self._has_leases:
            await self._leases.remove(self._address)
            addresses = await self._leases.living()
        else:
            addresses = [address for address in await self._listed() if address != self._address]
        if addresses:
            await self._publish(addresses)

    async def _listed(self) -> list[str]:
        endpoints: k8s.Endpoints | None = await self._loopback.get("", "endpoints", "default", "kubernetes")
        subsets = (endpoints or {}).get("subsets") or []
        if len(subsets) != 1:
            return []  # No API server wrote this, so it is replaced.
        return [address["ip"] for address in subsets[0].get("addresses") or []]

    async def _publish(self, addresses: list[str]) -> None:
        for group, resource, wanted, fields in (
            ("", "endpoints", objects.endpoints(addresses, self._port), ("subsets",)),
            (
                "discovery.k8s.io",
                "endpointslices",
                objects.endpoint_slice(addresses, self._port),
                ("endpoints", "ports"),
            ),
        ):
            current = await self._loopback.get(group, resource, "default", meta.name(wanted))
            if current is None:
                await self._loopback.ensure(group, resource, wanted)
            elif any(current.get(field) != wanted.get(field) for field in fields):
                await self._loopback.update(group, resource, current | {field: wanted.get(field) for field in fields})
