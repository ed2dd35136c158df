"""Follows the objects of CSI drivers from the moment that the first pod could need them.

Each watch is a connection, which costs memory in the scheduler and in the API server.
"""

from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.stdx.tasks import Scope

RESOURCES = (resources.CSIDRIVERS, resources.CSINODES, resources.CSISTORAGECAPACITIES, resources.VOLUMEATTACHMENTS)
_VOLUME_SOURCES = frozenset({"persistentVolumeClaim", "ephemeral", "csi"})


class CsiWatch:
    def __init__(self, client: Client, scope: Scope) -> None:
        self.factory = InformerFactory(client)
        self._scope = scope

    async def start_for(self, pod: k8s.Pod) -> None:
        """If the pod may use a CSI volume, return only when the first lists have arrived."""
        if any(_VOLUME_SOURCES.intersection(volume) for volume in pod["spec"].get("volumes") or ()):
            self.factory.start(self._scope)
            await self.factory.wait_synced()
