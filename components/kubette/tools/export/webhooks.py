"""Pure: the admission webhooks that would stop the move.

No webhook's pod runs until the nodes have joined and have a pod network. A webhook that must approve of those things
could never start, so the steps turn it off for that time. All other webhooks stay on.
The failure policy `Ignore` would not be enough, because a call hangs for as long as kubeadm waits for a response.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from kubette.api import admission_rules
from kubette.apimachinery import meta, selectors
from kubette.apimachinery.gvk import GroupVersionResource
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.export.facts import Facts

_RESOURCES = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_WRITES = ("CREATE", "UPDATE", "DELETE")
_RBAC = "rbac.authorization.k8s.io"
# kubeadm, the kubelets, the steps and the manifest of a CNI plugin write these resources.
_OF_THE_CLUSTER = (
    *("nodes", "nodes/status", "namespaces", "persistentvolumes", "csinodes.storage.k8s.io"),
    *(f"clusterroles.{_RBAC}", f"clusterrolebindings.{_RBAC}", "apiservices.apiregistration.k8s.io"),
    *("certificatesigningrequests.certificates.k8s.io", "customresourcedefinitions.apiextensions.k8s.io"),
)
_OF_A_SERVER_POD = ("pods", "pods/binding", "pods/status", "endpointslices.discovery.k8s.io")
_OF_THE_SYSTEM = (
    *_OF_A_SERVER_POD,
    *("configmaps", "secrets", "serviceaccounts", "services", "leases.coordination.k8s.io"),
    *("daemonsets.apps", "deployments.apps", "replicasets.apps", f"roles.{_RBAC}", f"rolebindings.{_RBAC}"),
)
# The last name stands for the namespace that a CNI plugin makes for itself.
_SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease", "a-new-namespace")


@dataclass(frozen=True, slots=True)
class _Request:
    resource: str
    namespace: str = ""
    operations: tuple[str, ...] = _WRITES


def listed(facts: Facts) -> Iterator[tuple[str, Object]]:
    """Yield every webhook, with kubectl's name of its configuration."""
    for resource in _RESOURCES:
        for configuration in facts.objects[resource]:
            for webhook in configuration.get("webhooks") or ():
                yield f"{resource}/{meta.key(configuration)}", webhook


def blocking(facts: Facts) -> dict[str, list[str]]:
    """Return the names of the webhooks that would stop the move, by their configurations."""
    requests = set(_requests(facts))
    found: dict[str, list[str]] = {}
    for configuration, webhook in listed(facts):
        if any(_is_called(facts, webhook, request) for request in requests):
            found.setdefault(configuration, []).append(webhook["name"])
    return found


def _requests(facts: Facts) -> Iterator[_Request]:
    """Yield what must succeed before the webhooks can run."""
    yield from map(_Request, _OF_THE_CLUSTER)
    for namespace in _SYSTEM_NAMESPACES:
        yield from (_Request(resource, namespace) for resource in _OF_THE_SYSTEM)
    for _, webhook in listed(facts):
        if own := get_in(webhook, "clientConfig", "service", "namespace"):
            yield from (_Request(resource, own) for resource in _OF_A_SERVER_POD)
    for pod in facts.all(resources.PODS):
        yield _Request("pods", meta.namespace(pod), ("DELETE",))
    for service in facts.all(resources.SERVICES):
        if get_in(service, "spec", "type") == "LoadBalancer":
            yield from (
                _Request(name, meta.namespace(service), ("UPDATE",)) for name in ("services", "services/status")
            )


def _is_called(facts: Facts, webhook: Object, request: _Request) -> bool:
    """Return whether the request may reach the webhook. Its object is taken to have no labels."""
    if not selectors.from_label_selector(webhook.get("objectSelector") or {}).matches({}):
        return False
    if request.namespace:
        known = (each for each in facts.objects.get("namespaces", ()) if meta.name(each) == request.namespace)
        labels = next(map(meta.labels, known), {"kubernetes.io/metadata.name": request.namespace})
        if not selectors.from_label_selector(webhook.get("namespaceSelector") or {}).matches(labels):
            return False
    return any(_covers(rule, request) for rule in webhook.get("rules") or ())


def _covers(rule: admission_rules.Rule, request: _Request) -> bool:
    qualified, _, subresource = request.resource.partition("/")
    name, _, group = qualified.partition(".")
    resource = GroupVersionResource(group, "v1", name)
    is_namespaced = bool(request.namespace)
    return any(
        admission_rules.covers_some_version(rule, operation, resource, subresource, is_namespaced=is_namespaced)
        for operation in request.operations
    )
