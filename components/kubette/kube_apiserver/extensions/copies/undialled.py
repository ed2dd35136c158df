"""Takes the place of the API server's clients for webhooks, kubelets, pods and Services."""

import asyncio
from collections.abc import Collection

from kubette.apimachinery import k8s, status
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.bootstrap.loopback import USER
from kubette.kube_apiserver.extensions.services import Resolver, Unresolved
from kubette.kube_apiserver.extensions.webhooks import client
from kubette.kube_apiserver.extensions.webhooks.credentials import Credentials
from kubette.kube_apiserver.proxying import node_proxy
from kubette.kube_apiserver.proxying.kubelet_location import Location

# A webhook that is down must not keep a copy from starting, because its objects may be all that the user wants.
_NEEDED_TO_START = ("leases", "nodes")
_NOTHING_TO_DIAL = "this cluster is a copy, so its pods have no processes, logs or ports"


class Dialer(node_proxy.Dialer):
    """Refuses logs, exec, port forwarding and proxying."""

    async def resolve(self, location: Location) -> Location:
        raise status.bad_request(_NOTHING_TO_DIAL)

    async def open(self, location: Location, kubelet: bool) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        raise status.bad_request(_NOTHING_TO_DIAL)


class WebhookClient(client.WebhookClient):
    """Allows every request with a warning. But a webhook whose Service has no ready pod fails, as in the original.

    `lacks` are the resources of which the copy may not have all objects.
    """

    can_convert = False

    def __init__(self, resolver: Resolver, lacks: Collection[str]) -> None:
        super().__init__(resolver)
        self._services = resolver
        self._knows_services = "services" not in lacks

    async def post(
        self,
        client_config: k8s.AdmissionregistrationWebhookClientConfig,
        review: Object,
        timeout_s: float = 30.0,
        credentials: Credentials | None = None,
    ) -> Object:
        request = review["request"]
        _, origin, path = client.destination(client_config)
        service = client_config.get("service")
        is_spared = (
            request["userInfo"].get("username") == USER.name or request["resource"]["resource"] in _NEEDED_TO_START
        )
        if service and not is_spared:
            try:
                await self._check_endpoints(service)
            except Unresolved as error:
                raise client.WebhookError(f'Post "https://{origin}{path}": {error}') from error
        warning = f"this copy has not called the admission webhook at {origin}{path}, which might refuse or change this"
        response = {"uid": request["uid"], "allowed": True, "warnings": [warning]}
        return {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response}

    async def _check_endpoints(self, service: k8s.AdmissionregistrationServiceReference) -> None:
        if self._knows_services or await self._services.service(service) is not None:
            await self._services.resolve(service)
