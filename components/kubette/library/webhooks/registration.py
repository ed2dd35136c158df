"""Reads an operator's webhook configurations, and makes the cluster call its endpoint."""

import contextlib
import functools
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.cluster.errors import ClusterError
from kubette.library import worker
from kubette.library.api import LOST, Api
from kubette.library.webhooks import at_switch, configurations
from kubette.library.webhooks.endpoint import Endpoint
from kubette.stdx import go_urls, go_yaml, input_files, look_alikes, system_errors

_SUFFIXES = (".json", ".yaml", ".yml")
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def read(paths: Sequence[Path]) -> list[Object]:
    """Return the webhook configurations in these files and directories. As in envtest, other objects are skipped."""
    found: list[Object] = []
    for path in paths:
        inside = sorted(file for file in path.glob("*") if file.suffix in _SUFFIXES)
        for file in inside if path.is_dir() else [path]:
            found += _read_file(file)
    return found


def _read_file(file: Path) -> list[Object]:
    try:
        return look_alikes.parse(input_files.read(file), _configurations_in)
    except OSError as error:
        raise ClusterError(f"cannot read the webhooks in {file}: {system_errors.cause(error)}") from None
    except ValueError as error:
        raise ClusterError(f"cannot read the webhooks in {file}: {error}") from None


def _configurations_in(content: str | bytes) -> list[Object]:
    """Return the configurations that have webhooks. Raises ValueError."""
    found = []
    for document in go_yaml.load_all(content):
        if not isinstance(document, dict) or document.get("kind") not in configurations.KINDS:
            continue
        if problem := _problem(document):
            raise ValueError(f"a {document['kind']} {problem}")
        if document.get("webhooks"):
            found.append(document)
    return found


def _problem(configuration: Object) -> str:
    """Check what we read ourselves. The API server validates the rest."""
    if configuration.get("apiVersion") != configurations.API_VERSION:
        return f"must have the apiVersion {configurations.API_VERSION}"
    metadata = configuration.get("metadata")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        return "must have a name"
    webhooks = configuration.get("webhooks") or []
    if not isinstance(webhooks, list):
        return "must have a list of webhooks"
    for webhook in webhooks:
        client = webhook.get("clientConfig") if isinstance(webhook, dict) else None
        if not isinstance(client, dict) or not isinstance(client.get("service") or {}, dict):
            return "has a webhook without a valid clientConfig"
    return ""


@contextlib.contextmanager
def admission(api: Api, endpoint: Endpoint, wanted: Sequence[Object]) -> Iterator[None]:
    """Register the configurations before the block starts their program.

    If the block fails, the new ones are deleted again, because they would refuse requests for good.
    """
    with contextlib.ExitStack() as undo:
        for configuration in wanted:
            redirected = configurations.redirected(configuration, endpoint.url, endpoint.certificate)
            with _explained(f"register {configuration['kind']} {meta.name(configuration)}"):
                created = _write(api, redirected)
            if created:
                undo.callback(_delete, api, created)
        yield
        undo.pop_all()


def _write(api: Api, configuration: Object) -> str:
    """Create or replace a configuration. Return its path if it is new."""
    collection = f"/apis/{configurations.API_VERSION}/{configuration['kind'].lower()}s"
    present = {meta.name(each): each for each in api.get(collection)["items"] or ()}
    existing = present.get(meta.name(configuration))
    if existing and configurations.is_of_another_operator(existing, configuration):
        configuration = configurations.with_longer_name(configuration)
        existing = present.get(meta.name(configuration))
    path = f"{collection}/{meta.name(configuration)}"
    if existing is None:
        api.write("POST", collection, json.dumps(configuration).encode())
        return path
    metadata = {**configuration["metadata"], "resourceVersion": existing["metadata"]["resourceVersion"]}
    api.write("PUT", path, json.dumps({**configuration, "metadata": metadata}).encode())
    return ""


def _delete(api: Api, path: str) -> None:
    with _explained(f"delete {path}"):
        api.write("DELETE", path)


def conversions(api: Api, endpoint: Endpoint) -> list[str]:
    """Point the conversion webhook of each CRD that the running program can convert at it. Return their names."""
    with _explained("read the CRDs"):
        candidates = [each for each in api.get(_DEFINITIONS)["items"] or () if _needs_converter(api, endpoint, each)]
    if not candidates:
        return []
    questions = {}
    for definition in candidates:
        url = endpoint.url + configurations.conversion_path(definition)
        questions[meta.name(definition)] = (url, configurations.conversion_question(definition))
    job = functools.partial(at_switch.convertible, endpoint.cluster_dir, endpoint.certificate_file, questions)
    names = worker.call(job, endpoint.cluster_dir.root.parent)
    for definition in candidates:
        name = meta.name(definition)
        if name in names:
            patch = configurations.conversion_patch(definition, endpoint.url, endpoint.certificate)
            with _explained(f"register the conversion webhook of {name}"):
                api.write("PATCH", f"{_DEFINITIONS}/{name}", json.dumps(patch).encode(), "application/json-patch+json")
    return names


def _needs_converter(api: Api, endpoint: Endpoint, definition: Object) -> bool:
    """Return whether a CRD needs a converter.

    One that runs elsewhere stays, but that of an earlier `spawn` does not.
    """
    if len(definition["spec"]["versions"]) < 2:
        return False
    client = configurations.conversion_client(definition)
    if url := client.get("url"):
        return go_urls.parse_or_empty(url).hostname == endpoint.address
    if service := client.get("service"):
        selector = {"fieldSelector": f"metadata.name={service['name']}"}
        return not api.get(f"/api/v1/namespaces/{service['namespace']}/services", selector)["items"]
    return True


@contextlib.contextmanager
def _explained(action: str) -> Iterator[None]:
    try:
        yield
    except (ApiError, *LOST) as error:
        raise ClusterError(f"cannot {action}: {error}") from None
