"""The API objects of add-ons: read from the manifests, applied and deleted. The user's own objects are left alone."""

from collections.abc import Sequence
from string import Template

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.cluster.errors import CommandError
from kubette.component_base.installation import shipped_files
from kubette.stdx import go_yaml

MANAGER = "kubette"
MANAGED_BY = "app.kubernetes.io/managed-by"
GATEWAY_GROUP = "gateway.networking.k8s.io"

_RESOURCES: tuple[Resource, ...] = (
    resources.CLUSTERROLEBINDINGS,
    resources.CLUSTERROLES,
    resources.CONFIGMAPS,
    resources.DEPLOYMENTS,
    resources.NAMESPACES,
    resources.PERSISTENTVOLUMECLAIMS,
    resources.SERVICEACCOUNTS,
    resources.SERVICES,
    Resource("networking.k8s.io", "v1", "ingressclasses", "IngressClass", namespaced=False),
    Resource(GATEWAY_GROUP, "v1", "gatewayclasses", "GatewayClass", namespaced=False),
    Resource(GATEWAY_GROUP, "v1", "gateways", "Gateway"),
)
_BY_KIND = {resource.kind: resource for resource in _RESOURCES}


def read(manifest: str, **values: object) -> list[k8s.KubeObject]:
    """Return the objects of a manifest, with its variables filled in and with our label."""
    template = Template((shipped_files.MANIFESTS / "addons" / f"{manifest}.yaml").read_text())
    found = [document for document in go_yaml.load_all(template.substitute(values)) if document]
    for obj in found:
        obj["metadata"].setdefault("labels", {})[MANAGED_BY] = MANAGER
    return found


async def find(client: Client, resource: Resource[Kind], namespace: str, name: str) -> Kind | None:
    try:
        return await client.get(resource, namespace, name)
    except status.ApiError as error:
        if status.is_not_found(error):
            return None
        raise


async def check_names_are_free(client: Client, objects: Sequence[k8s.KubeObject]) -> None:
    """Raise CommandError if applying the objects would overwrite one that the user made."""
    for obj in objects:
        existing = await _existing(client, obj)
        if existing is None:
            continue
        what = f'{obj["kind"]} "{meta.key(obj)}"'
        if not _is_ours(existing):
            raise CommandError(f"cannot enable the add-on: {what} exists and was not made by kubette; delete it first")
        if meta.is_being_deleted(existing):
            raise CommandError(f"cannot enable the add-on: {what} is still being deleted; try again when it is gone")


async def apply(client: Client, objects: Sequence[k8s.KubeObject]) -> None:
    await check_names_are_free(client, objects)
    for obj in objects:
        await client.apply(_BY_KIND[obj["kind"]], obj, field_manager=MANAGER, force=True)


async def delete(client: Client, objects: Sequence[k8s.KubeObject]) -> None:
    """Delete the objects that are ours, in reverse order."""
    for obj in reversed(objects):
        existing = await _existing(client, obj)
        if existing is None or not _is_ours(existing) or meta.is_being_deleted(existing):
            continue
        await client.delete(_BY_KIND[obj["kind"]], meta.namespace(obj), meta.name(obj))


async def remain(client: Client, objects: Sequence[k8s.KubeObject]) -> list[str]:
    """Return the names of our objects that still exist."""
    return [f"{obj['kind']} {meta.key(obj)}" for obj in objects if _is_ours(await _existing(client, obj) or {})]


async def count_intact(client: Client, objects: Sequence[k8s.KubeObject]) -> int:
    """Return how many of our objects exist and are not being deleted."""
    found = [await _existing(client, obj) for obj in objects]
    return sum(one is not None and _is_ours(one) and not meta.is_being_deleted(one) for one in found)


async def _existing(client: Client, obj: k8s.KubeObject) -> k8s.KubeObject | None:
    return await find(client, _BY_KIND[obj["kind"]], meta.namespace(obj), meta.name(obj))


def _is_ours(obj: k8s.KubeObject) -> bool:
    return meta.labels(obj).get(MANAGED_BY) == MANAGER
