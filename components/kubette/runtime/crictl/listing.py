"""`crictl ps`, `pods` and `images`."""

from kubette.cri import api_pb2
from kubette.runtime.crictl import output, selection
from kubette.runtime.crictl.client import Client
from kubette.runtime.crictl_options import Options


def ps(client: Client, options: Options) -> str:
    found = selection.containers(client, options)
    response = api_pb2.ListContainersResponse(containers=found)
    return output.listed(options, response, lambda: _container_table(client, options, found))


def _container_table(client: Client, options: Options, found: list[api_pb2.Container]) -> str:
    if options.quiet:
        return "\n".join(container.id for container in found)
    now = output.now_ns()  # one reading for every row
    rows = []
    details = []
    for container in found:
        pod_name, namespace = selection.pod_of(container)
        state = api_pb2.ContainerState.Name(container.state).removeprefix("CONTAINER_").title()
        created = output.age(container.created_at, now)
        image_id = container.image_id or container.image_ref
        image = container.image.image
        if image.startswith("sha256:"):
            image = output.short(image, options.no_trunc)
        if options.resolve_image_path:
            image = next(iter(client.image(image_id).repo_tags), image)
        rows.append(
            [
                output.short(container.id, options.no_trunc),
                image,
                created,
                state,
                container.metadata.name,
                str(container.metadata.attempt),
                output.short(container.pod_sandbox_id, options.no_trunc),
                pod_name,
                namespace,
            ]
        )
        details += [
            f"ID: {container.id}",
            f"PodID: {container.pod_sandbox_id}",
            f"Namespace: {namespace}",
            f"Name: {container.metadata.name}",
            f"Attempt: {container.metadata.attempt}",
            f"State: {state}",
            f"Image: {container.image.image}",
            f"Created: {created}",
            *output.metadata_lines(container),
            "",
        ]
    header = ["CONTAINER", "IMAGE", "CREATED", "STATE", "NAME", "ATTEMPT", "POD ID", "POD", "NAMESPACE"]
    return "\n".join(details) if options.verbose else output.table(header, rows)


def pods(client: Client, options: Options) -> str:
    found = selection.pods(client, options)
    return output.listed(options, api_pb2.ListPodSandboxResponse(items=found), lambda: _pod_table(options, found))


def _pod_table(options: Options, found: list[api_pb2.PodSandbox]) -> str:
    if options.quiet:
        return "\n".join(pod.id for pod in found)
    now = output.now_ns()
    rows = []
    details = []
    for pod in found:
        state = "Ready" if pod.state == api_pb2.SANDBOX_READY else "NotReady"
        handler = pod.runtime_handler or "(default)"
        metadata = pod.metadata
        identifier = output.short(pod.id, options.no_trunc)
        created = output.age(pod.created_at, now)
        rows.append([identifier, created, state, metadata.name, metadata.namespace, str(metadata.attempt), handler])
        details += [
            f"ID: {pod.id}",
            f"Name: {metadata.name}",
            f"UID: {metadata.uid}",
            f"Namespace: {metadata.namespace}",
            *([f"Attempt: {metadata.attempt}"] if metadata.attempt else []),
            f"Status: {state}",
            f"Created: {output.go_time(pod.created_at)}",
            *output.metadata_lines(pod),
            f"Runtime: {handler}",
            "",
        ]
    header = ["POD ID", "CREATED", "STATE", "NAME", "NAMESPACE", "ATTEMPT", "RUNTIME"]
    return "\n".join(details) if options.verbose else output.table(header, rows)


def images(client: Client, options: Options) -> str:
    found = selection.images(client, next(iter(options.args), ""), options.filter)
    return output.listed(options, api_pb2.ListImagesResponse(images=found), lambda: _image_table(options, found))


def _image_table(options: Options, found: list[api_pb2.Image]) -> str:
    if options.quiet:
        return "\n".join(image.id for image in found)
    if options.verbose:
        return "\n".join(f"{image_details(image)}\n" for image in found)
    header = ["IMAGE", "TAG", *["DIGEST"] * options.digests, "IMAGE ID", "SIZE", *["PINNED"] * options.pinned]
    rows = []
    for image in found:
        repository, _, digest = next(iter(image.repo_digests), "<none>@<none>").partition("@")
        for tag in image.repo_tags or [f"{repository}:<none>"]:
            name, _, label = tag.rpartition(":")
            cells = {
                "IMAGE": name,
                "TAG": label,
                "DIGEST": output.short(digest, options.no_trunc),
                "IMAGE ID": output.short(image.id, options.no_trunc),
                "SIZE": output.size(image.size),
                "PINNED": str(image.pinned).lower(),
            }
            rows.append([cells[column] for column in header])
    return output.table(header, rows)


def image_details(image: api_pb2.Image) -> str:
    lines = [f"ID: {image.id}"]
    lines += [f"RepoTags: {tag}" for tag in image.repo_tags]
    lines += [f"RepoDigests: {digest}" for digest in image.repo_digests]
    lines.append(f"Size: {image.size}")
    if image.HasField("uid"):
        lines.append(f"Uid: {image.uid.value}")
    if image.username:
        lines.append(f"Username: {image.username}")
    if image.pinned:
        lines.append("Pinned: true")
    return "\n".join(lines)
