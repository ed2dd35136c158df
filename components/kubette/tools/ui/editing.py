"""Saves the editor's text as `kubectl edit` does: as a patch with only what the user has changed."""

import asyncio
from typing import NamedTuple

from kubette.apimachinery import codec, meta, two_way_patch
from kubette.apimachinery.objects import Object
from kubette.apimachinery.patch import PatchError
from kubette.apimachinery.schema import Schemas
from kubette.client import kubeconfig, rest
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.stdx import go_yaml

_MANAGER = "kubectl-edit"


class Patch(NamedTuple):
    body: Object
    type: rest.PatchType


def save(cluster_dir: layout.Layout, original_text: str, edited_text: str, is_dry_run: bool) -> str:
    """Send the edit, and return what kubectl would print. Raises CommandError."""
    cluster = cluster_dir.load()
    original = _parsed(original_text)
    patch = patch_of(original, _parsed(edited_text), Schemas.load(cluster.kubernetes_version))
    if not patch.body:
        return "Edit cancelled, no changes made."
    group = original["apiVersion"].rpartition("/")[0]
    name = f"{original['kind'].lower()}.{group}".removesuffix(".") + f"/{meta.name(original)}"
    try:
        config = kubeconfig.from_file(str(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
        asyncio.run(_send(config, original, patch, is_dry_run))
    except (*rest.FAILURES, kubeconfig.KubeconfigError) as error:
        raise CommandError(f"cannot edit {name}: {error}") from None
    return f"{name} edited{' (server dry run)' if is_dry_run else ''}"


def patch_of(original: Object, edited: Object, schemas: Schemas) -> Patch:
    """Pure: return the patch for an edit. A custom kind gets a JSON merge patch. Raises CommandError."""
    if _identity(edited) != _identity(original):
        raise CommandError("at least one of apiVersion, kind, namespace and name was changed")
    group, _, version = original["apiVersion"].rpartition("/")
    schema = schemas.for_gvk(group, version, original["kind"])
    try:
        body = two_way_patch.between(original, edited, schema)
    except PatchError as error:
        raise CommandError(str(error)) from None
    return Patch(body, rest.PatchType.STRATEGIC if schema else rest.PatchType.MERGE)


def _identity(obj: Object) -> tuple[object, ...]:
    metadata = obj["metadata"]
    return obj.get("apiVersion"), obj.get("kind"), metadata.get("namespace"), metadata.get("name")


def _parsed(text: str) -> Object:
    content = text.encode(errors="replace")
    try:
        obj = codec.decode_yaml(content)
        number = sum(document.value is not None for document in go_yaml.documents(content, False))
    except (codec.CodecError, go_yaml.YamlError) as error:
        raise CommandError(f"the edited text has a syntax error: {error}") from None
    if number != 1 or not isinstance(obj, dict) or not isinstance(obj.get("metadata"), dict):
        raise CommandError("the edited text must be one object with its metadata")
    return obj


async def _send(config: kubeconfig.ClientConfig, obj: Object, patch: Patch, is_dry_run: bool) -> None:
    params = {"fieldValidation": "Strict", **({"dryRun": "All"} if is_dry_run else {})}
    async with rest.Client(config, user_agent="kubette-ui", field_manager=_MANAGER) as api:
        resource = await _resource_of(api, obj)
        await api.patch(resource, meta.namespace(obj), meta.name(obj), patch.body, patch.type, "", **params)


async def _resource_of(api: rest.Client, obj: Object) -> Resource:
    group, _, version = obj["apiVersion"].rpartition("/")
    served = await api.request("GET", f"/{'apis' if group else 'api'}/{obj['apiVersion']}")
    for each in served["resources"]:
        if each["kind"] == obj["kind"] and "/" not in each["name"]:
            return Resource(group, version, each["name"], each["kind"], each["namespaced"])
    raise CommandError(f"the cluster no longer serves the kind {obj['kind']}")
