"""Which handler of the container runtime a pod's RuntimeClass names (kubelet/runtimeclass)."""

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError, is_not_found
from kubette.client import resources
from kubette.client.rest import Client
from kubette.client.transport import TransportError


class RuntimeClassError(Exception):
    """The class cannot be read; the text is upstream's."""


class RuntimeClasses:
    """Looks up RuntimeClasses. That happens once per sandbox, and only for pods that name a class."""

    def __init__(self, client: Client | None) -> None:
        self._client = client

    async def handler_of(self, pod: k8s.Pod) -> str:
        """Return the pod's runtime handler, or an empty string for the default. Raises RuntimeClassError."""
        name = pod["spec"].get("runtimeClassName")
        if not name or self._client is None:
            return ""
        try:
            found = await self._client.get(resources.RUNTIMECLASSES, "", name)
        except (ApiError, TransportError) as error:
            missing = isinstance(error, ApiError) and is_not_found(error)
            text = (
                f'runtimeclass.node.k8s.io "{name}" not found'
                if missing
                else f"failed to lookup RuntimeClass {name}: {error}"
            )
            raise RuntimeClassError(text) from error
        return str(found.get("handler") or "")
