"""Which containers, pods and images the filter flags of a crictl command select."""

import re
from collections.abc import Mapping, Sequence
from typing import TypeVar

from kubette.cri import api_pb2
from kubette.oci import reference as image_reference
from kubette.runtime.crictl.client import Client, Failure, warn_of_difference
from kubette.runtime.crictl_options import Options

_Item = TypeVar("_Item", api_pb2.Container, api_pb2.PodSandbox)

_CONTAINER_STATES = {
    "created": api_pb2.CONTAINER_CREATED,
    "running": api_pb2.CONTAINER_RUNNING,
    "exited": api_pb2.CONTAINER_EXITED,
    "unknown": api_pb2.CONTAINER_UNKNOWN,
}
_POD_STATES = {"ready": api_pb2.SANDBOX_READY, "notready": api_pb2.SANDBOX_NOTREADY}


def containers(client: Client, options: Options) -> list[api_pb2.Container]:
    """Return the selected containers, newest first."""
    state = options.state.lower() or ("" if options.all else "running")
    if state and state not in _CONTAINER_STATES:
        raise Failure("--state should be one of created, running, exited or unknown")
    if options.latest or options.last > 0:
        state = ""
    labels = pairs(options.label)
    name = _pattern(options.name)
    namespace = _pattern(options.namespace)
    image_id = (client.image(options.image).id or "none") if options.image else ""

    def is_selected(container: api_pb2.Container) -> bool:
        return (
            container.id.startswith(options.id)
            and container.pod_sandbox_id.startswith(options.pod)
            and (not state or container.state == _CONTAINER_STATES[state])
            and has_labels(container.labels, labels)
            and name.search(container.metadata.name) is not None
            and namespace.search(pod_of(container)[1]) is not None
            and (not image_id or image_id == image_id_of(client, container))
        )

    return _newest([container for container in client.containers() if is_selected(container)], options)


def pod_of(container: api_pb2.Container) -> tuple[str, str]:
    """Return the name and the namespace of a container's pod, from the labels that the kubelet has given it."""
    labels = container.labels
    return labels.get("io.kubernetes.pod.name", "unknown"), labels.get("io.kubernetes.pod.namespace", "unknown")


def pods(client: Client, options: Options) -> list[api_pb2.PodSandbox]:
    """Return the selected pods, newest first."""
    state = options.state.lower()
    if state and state not in _POD_STATES:
        raise Failure("--state should be ready or notready")
    labels = pairs(options.label)
    name = _pattern(options.name)
    namespace = _pattern(options.namespace)

    def is_selected(pod: api_pb2.PodSandbox) -> bool:
        return (
            pod.id.startswith(options.id)
            and (not state or pod.state == _POD_STATES[state])
            and has_labels(pod.labels, labels)
            and name.search(pod.metadata.name) is not None
            and namespace.search(pod.metadata.namespace) is not None
        )

    return _newest([pod for pod in client.sandboxes() if is_selected(pod)], options)


def images(client: Client, name: str, filters: Sequence[str]) -> list[api_pb2.Image]:
    """Return the images by name. A name without a tag selects all tags of the repository."""
    found = list(client.call("ListImages", api_pb2.ListImagesRequest()).images)
    found.sort(key=lambda image: (list(image.repo_tags), image.id))
    if name:
        warn_of_difference("would show all images, because containerd ignores the name; use --filter reference=")
    if name and ":" in name.rpartition("/")[2]:
        wanted = client.image(name).id
        found = [image for image in found if image.id == wanted]
    elif name:
        prefix = f"{image_reference.parse(name).repository}:"
        found = [image for image in found if _has_tag_starting(image, prefix)]
    for condition in filters:
        found = _filtered(client, found, condition)
    return found


def _has_tag_starting(image: api_pb2.Image, prefix: str) -> bool:
    return any(tag.startswith(prefix) for tag in image.repo_tags)


def _filtered(client: Client, found: list[api_pb2.Image], condition: str) -> list[api_pb2.Image]:
    kind, _, value = condition.partition("=")
    if kind == "dangling":
        return [image for image in found if value == ("false" if image.repo_tags else "true")]
    if kind == "reference":
        return [image for image in found if any(map(_pattern(value).search, image.repo_tags))]
    if kind not in ("before", "since"):
        raise Failure(f"unknown filter flag: {condition}")
    # CRI does not tell when an image was made, so cri-tools goes by the order of the list too.
    ids = [image.id for image in found]
    named = client.image(value).id
    if named not in ids:
        raise Failure(f'no such image "{value}"')
    return found[: ids.index(named)] if kind == "since" else found[ids.index(named) + 1 :]


def image_id_of(client: Client, container: api_pb2.Container) -> str:
    return container.image_id or client.image(container.image_ref).id


def pairs(texts: Sequence[str]) -> dict[str, str]:
    """Parse the values of `--label` or `--annotation`."""
    found = {}
    for text in texts:
        if text.count("=") != 1:
            raise Failure(f"incorrectly specified label: {text}")
        key, _, value = text.partition("=")
        found[key] = value
    return found


def has_labels(labels: Mapping[str, str], wanted: Mapping[str, str]) -> bool:
    return all(labels.get(key) == value for key, value in wanted.items())


def _pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise Failure(f'invalid regular expression "{text}": {error}') from None


def _newest(items: list[_Item], options: Options) -> list[_Item]:
    items.sort(key=lambda item: -item.created_at)
    if options.last > 0:
        return items[: options.last]
    return items[:1] if options.latest else items
