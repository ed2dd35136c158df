"""The CRDs of the Gateway API. They do not come with kubette: they are downloaded once, or read from a file."""

import hashlib
from dataclasses import dataclass
from pathlib import Path

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import Client
from kubette.cluster.errors import CommandError
from kubette.oci import downloads
from kubette.oci.transport import Transport
from kubette.stdx import files, go_yaml, input_files
from kubette.stdx.mappings import get_in
from kubette.tools.addons import objects, site

CACHE = ".downloads"  # beside the clusters; no cluster can have this name
DOWNLOAD_TIMEOUT_S = 30.0
DOWNLOAD_BYTES_MAX = 16 << 20
# Traefik serves no route at all while one of these is missing.
REQUIRED = (
    "backendtlspolicies",
    "gatewayclasses",
    "gateways",
    "grpcroutes",
    "httproutes",
    "referencegrants",
    "tlsroutes",
)
_BUNDLE_VERSION = f"{objects.GATEWAY_GROUP}/bundle-version"


@dataclass(frozen=True, slots=True)
class Release:
    version: str
    url: str
    sha256: str


# The release that the pinned Traefik is built for.
RELEASE = Release(
    "v1.5.1",
    "https://github.com/kubernetes-sigs/gateway-api/releases/download/v1.5.1/standard-install.yaml",
    "751002b3b91a87f7ae3bd2517c79a47a8d7ed6702901808a1cf9bd97d284f9b8",
)


class UnavailableError(Exception):
    """The CRDs are not available at the moment. The message gives the reason."""


async def ensure(where: site.Site, file: Path | None, timeout_s: float) -> None:
    """Install the CRDs unless the cluster has them. Raises UnavailableError, or CommandError for a bad file."""
    if file is None:
        installed = await _installed(where.client)
        if not _missing(installed):
            return
        versions = {meta.annotations(each).get(_BUNDLE_VERSION) for each in installed}
        if versions - {RELEASE.version}:
            lacking = ", ".join(_missing(installed))
            raise UnavailableError(f"the cluster has another release of them, without v1 of {lacking}")
        file = download(RELEASE, where.cluster_dir.root.parent / CACHE, where.cluster.offline)
    for definition in read(file):
        await where.client.apply(
            resources.CUSTOMRESOURCEDEFINITIONS, definition, field_manager=objects.MANAGER, force=True
        )

    async def obstacle() -> str:
        installed = await _installed(where.client)
        return ", ".join(_missing([each for each in installed if meta.is_condition_true(each, "Established")]))

    await site.wait(obstacle, "CRDs of the Gateway API are not established", timeout_s)


def download(release: Release, cache: Path, offline: bool) -> Path:
    """Return the release's file in the cache. Raises UnavailableError."""
    path = cache / f"gateway-api-{release.version}.yaml"
    if path.is_file() and hashlib.sha256(input_files.read(path)).hexdigest() == release.sha256:
        return path
    if offline:
        raise UnavailableError("the cluster is offline")
    try:
        content = downloads.read(
            Transport(offline, DOWNLOAD_TIMEOUT_S), release.url, DOWNLOAD_BYTES_MAX, release.sha256
        )
    except OSError as error:
        raise UnavailableError(f"the download failed: {error}") from error
    try:
        cache.mkdir(exist_ok=True)
        files.write_atomic(path, content, 0o644)
    except OSError as error:
        raise UnavailableError(f"{path} cannot be written: {error.strerror}") from error
    return path


def read(file: Path) -> list[k8s.CustomResourceDefinition]:
    """Return the CRDs in a file. Its admission policy is left out, because that would restrict the user's own CRDs."""
    failure = f"cannot read the Gateway API's CRDs from {file}"
    try:
        documents = go_yaml.load_all(input_files.read(file))
    except OSError as error:
        raise CommandError(f"{failure}: {error.strerror}") from error
    except ValueError as error:
        raise CommandError(f"{failure}: {error}") from error
    try:
        definitions = [each for each in documents if each and _is_gateway_crd(each)]
        lacking = _missing(definitions)
    except (AttributeError, TypeError) as error:
        raise CommandError(f"{failure}: it has a document that is not a valid Kubernetes object") from error
    if lacking:
        raise CommandError(f"{failure}: it lacks v1 of {', '.join(lacking)}; use {RELEASE.url}")
    return definitions


async def _installed(client: Client) -> list[k8s.CustomResourceDefinition]:
    found = []
    for plural in REQUIRED:
        name = f"{plural}.{objects.GATEWAY_GROUP}"
        definition = await objects.find(client, resources.CUSTOMRESOURCEDEFINITIONS, "", name)
        if definition is not None:
            found.append(definition)
    return found


def _is_gateway_crd(document: k8s.CustomResourceDefinition) -> bool:
    name = str(get_in(document, "metadata", "name"))
    return document.get("kind") == "CustomResourceDefinition" and name.endswith(f".{objects.GATEWAY_GROUP}")


def _missing(definitions: list[k8s.CustomResourceDefinition]) -> list[str]:
    """Return the required resources that the definitions do not serve as v1."""
    served = set()
    for definition in definitions:
        versions = get_in(definition, "spec", "versions") or ()
        if any(version.get("name") == "v1" and version.get("served") for version in versions):
            served.add(meta.name(definition).partition(".")[0])
    return [plural for plural in REQUIRED if plural not in served]
