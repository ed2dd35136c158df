"""Every server reconciles `default/kubernetes` and its endpoints (upstream's kubernetesservice controller)."""

from kubette.apimachinery import meta
from kubette.etcd_client import Client
from kubette.kube_apiserver.bootstrap import objects
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.bootstrap.master_leases import MasterLeases
from kubette.kube_apiserver.config import Config


class KubernetesService:
    def __init__(self, config: Config, loopback: Loopback, client: Client, port: int) -> None:
        self._loopback = loopback
        self._leases = MasterLeases(client, config.options.etcd_prefix)
        self._address = config.advertise_address
        self._port = port
        self._node_port = config.options.kubernetes_service_node_port
        self._cluster_ip = str(config.service_range.network_address + 1)

    async def reconcile(self) -> None:
        """Renew this server's lease, and bring the Service, its Endpoints and its EndpointSlice up to date."""
        service = objects.kubernetes_service(self._cluster_ip, self._port)
        if self._node_port:
            service["spec"]["type"] = "NodePort"
            service["spec"]["ports"][0]["nodePort"] = self._node_port
        await self._loopback.ensure("", "services", service)
        await self._leases.renew(self._address)
        await self._publish(await self._leases.living())

    async def withdraw(self) -> None:
        """Remove this server from the endpoints before a shutdown, so that clients go elsewhere."""
        await self._leases.remove(self._address)
        addresses = await self._leases.living()
        if addresses:
            await self._publish(addresses)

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
