"""Pure: the user's file, as a custom resource and the objects that it needs."""

from typing import NamedTuple

from kubette.api import kinds
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import Resource
from kubette.stdx import go_yaml
from kubette.stdx.mappings import get_in

_KEPT_METADATA = ("name", "namespace", "labels", "annotations")
# `kubectl get` prints these too. They would tell the operator that it has seen the object before.
_RECORDS = ("kubectl.kubernetes.io/last-applied-configuration", "kopf.zalando.org/")


class Sample(NamedTuple):
    resource: Object
    needs: list[Object]


class Setup(NamedTuple):
    """The CRDs and the other objects that a new cluster needs before the sample's resource."""

    definitions: list[Object]
    objects: list[Object]


class Subject(NamedTuple):
    """The sample's custom resource, with what its CRD says about it."""

    manifest: Object
    resource: Resource
    schema: Object

    @property
    def name(self) -> str:
        return meta.name(self.manifest)

    @property
    def namespace(self) -> str:
        return meta.namespace(self.manifest)

    @property
    def path(self) -> str:
        return self.resource.path(self.namespace, self.name)

    @property
    def label(self) -> str:
        """Return what a finding calls it, such as `Database default/shop`."""
        return f"{self.resource.kind} {meta.key(self.manifest)}"


def read(content: str | bytes) -> Sample:
    """Of several custom resources, the last is the sample, since what it needs comes first. Raises ValueError."""
    objects = []
    for number, document in enumerate(go_yaml.load_all(content), 1):
        objects += [as_written(each, number) for each in _items(document)]
    built_in = {kind.group for kind in kinds.KINDS}
    custom = [each for each in objects if _group(each) not in built_in]
    if not custom:
        found = ", ".join(dict.fromkeys(each["kind"] for each in objects))
        raise ValueError(f"it has no custom resource, only {found}" if found else "it has no objects")
    return Sample(custom[-1], [each for each in objects if each is not custom[-1]])


def _items(document: object) -> list[object]:
    if isinstance(document, dict) and str(document.get("kind")).endswith("List") and "items" in document:
        document = document["items"] or []
    return document if isinstance(document, list) else [document]


def as_written(obj: object, number: int = 1) -> Object:
    """Return an object without what a server has added to it."""
    if not isinstance(obj, dict) or not all(isinstance(obj.get(key), str) for key in ("apiVersion", "kind")):
        raise ValueError(f"document {number} is not an object with an apiVersion and a kind")
    given = obj["metadata"] if isinstance(obj.get("metadata"), dict) else {}
    metadata = {key: given[key] for key in _KEPT_METADATA if given.get(key)}
    if "name" not in metadata and given.get("generateName"):
        metadata["name"] = f"{given['generateName']}sample"
    for key in ("name", "namespace"):
        if not isinstance(metadata.get(key, None if key == "name" else ""), str):
            raise ValueError(f"the {obj['kind']} in document {number} needs a string as metadata.{key}")
    for key in ("labels", "annotations"):
        if not isinstance(metadata.get(key, {}), dict):
            raise ValueError(f"the {obj['kind']} in document {number} needs a map as metadata.{key}")
    if annotations := metadata.get("annotations"):
        metadata["annotations"] = {key: value for key, value in annotations.items() if not key.startswith(_RECORDS)}
    return {**{key: value for key, value in obj.items() if key != "status"}, "metadata": metadata}


def _group(obj: Object) -> str:
    return str(obj["apiVersion"].rpartition("/")[0])


def is_secret(obj: Object) -> bool:
    return (obj["apiVersion"], obj["kind"]) == ("v1", "Secret")


def is_definition_of(definition: Object, obj: Object) -> bool:
    defined = (get_in(definition, "spec", "group"), get_in(definition, "spec", "names", "kind"))
    return defined == (_group(obj), obj["kind"])


def subject(manifest: Object, definition: Object) -> Subject:
    """Return the sample with its resource and its schema.

    Raises ValueError if the CRD does not serve the sample's version.
    """
    spec = definition["spec"]
    wanted = manifest["apiVersion"].rpartition("/")[2]
    served = {each["name"]: each for each in spec["versions"] if each.get("served")}
    if wanted not in served:
        raise ValueError(f"its CRD serves {' and '.join(served) or 'no version'}, but not {wanted}")
    resource = Resource(spec["group"], wanted, spec["names"]["plural"], manifest["kind"], spec["scope"] == "Namespaced")
    metadata = {key: value for key, value in manifest["metadata"].items() if key != "namespace"}
    if resource.namespaced:
        metadata["namespace"] = meta.namespace(manifest) or "default"
    schema = get_in(served[wanted], "schema", "openAPIV3Schema") or {}
    return Subject({**manifest, "metadata": metadata}, resource, schema)
