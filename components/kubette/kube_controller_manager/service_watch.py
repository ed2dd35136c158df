"""Which services a change of a pod concerns: the informer part that both endpoint controllers share."""

from kubette.apimachinery import k8s, meta
from kubette.client import label_index, resources
from kubette.client.controller import Controller
from kubette.client.informer import Handler
from kubette.kube_controller_manager import objects, pod_control, service_pods
from kubette.kube_controller_manager.context import Context


class ServiceWatch:
    """Enqueues services into one controller when they or their pods change."""

    def __init__(self, context: Context) -> None:
        self.services = context.informer(resources.SERVICES, {label_index.SELECTOR: label_index.by_selector(_required)})
        self.pods = context.informer(resources.PODS, {label_index.LABELS: label_index.by_labels})

    def connect(self, controller: Controller) -> None:
        def services_of(pod: k8s.Pod) -> None:
            if not meta.labels(pod):
                return
            for service in label_index.maybe_selecting(self.services.store, pod):
                if service_pods.selects(service, pod):
                    controller.enqueue_after(meta.key(service), pod_control.settling_s(len(self.pods.store)))

        def pod_updated(old: k8s.Pod, new: k8s.Pod) -> None:
            if service_pods.significant(old) != service_pods.significant(new):
                services_of(new)
                if meta.labels(old) != meta.labels(new):
                    services_of(old)

        self.services.on_change(controller.enqueue)
        self.pods.add_handler(Handler(services_of, pod_updated, services_of))

    def members(self, service: k8s.Service, include_terminating: bool) -> list[k8s.Pod]:
        """Return the service's pods that have an address, in a stable order."""
        candidates = label_index.maybe_selected(self.pods.store, meta.namespace(service), _required(service))
        found = [
            p for p in candidates if service_pods.selects(service, p) and service_pods.belongs(p, include_terminating)
        ]
        return sorted(found, key=meta.name)


def _required(service: k8s.Service) -> dict[str, str] | None:
    return objects.spec(service).get("selector")
