"""Publishes the root CA into every namespace and repairs it when someone changes it."""

from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context, QueueController

NAME = "kube-root-ca.crt"
DESCRIPTION = (
    "The CAs with which pods verify the API server at the Service kubernetes. On other clusters, they may be good for "
    "nothing else."
)


class RootCAPublisher(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("root-ca-cert-publisher")
        self._ca = context.root_ca().decode(errors="replace")
        self._namespaces = context.informer(resources.NAMESPACES)
        self._config_maps = context.informer(resources.CONFIGMAPS, field_selector=f"metadata.name={NAME}")
        self._controller = context.controller(
            "root_ca_cert_publisher", self.reconcile, (self._namespaces, self._config_maps)
        )
        enqueue = self._controller.enqueue
        self._namespaces.add_handler(Handler(enqueue, lambda _, new: enqueue(new)))
        self._config_maps.add_handler(
            Handler(on_update=lambda _, new: self._enqueue_namespace(new), on_delete=self._enqueue_namespace)
        )

    def _enqueue_namespace(self, config_map: k8s.ConfigMap) -> None:
        self._controller.enqueue_key(meta.namespace(config_map))

    async def reconcile(self, name: str) -> Result:
        namespace = self._namespaces.get(name)
        if namespace is None or meta.is_being_deleted(namespace):
            return DONE
        existing = self._config_maps.get(f"{name}/{NAME}")
        annotations = {"kubernetes.io/description": DESCRIPTION}
        data = {"ca.crt": self._ca}
        if existing is None:
            try:
                await self._client.create(
                    resources.CONFIGMAPS, name, {"metadata": {"name": NAME, "annotations": annotations}, "data": data}
                )
            except status.ApiError as error:
                if not status.is_already_exists(error) and not (
                    error.code == 403 and "being terminated" in error.message
                ):
                    raise
        elif existing.get("data") != data or not meta.annotations(existing).get("kubernetes.io/description"):
            await self._client.update(resources.CONFIGMAPS, {**objects.annotated(existing, annotations), "data": data})
        return DONE
