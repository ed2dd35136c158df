"""The crictl commands that show one thing in full: a container, a pod, an image or the runtime."""

from typing import Any

from kubette.cri import api_pb2
from kubette.runtime.crictl import listing, output, selection
from kubette.runtime.crictl.client import Client, Failure
from kubette.runtime.crictl_options import Options

_TIMES = {"createdAt": "created_at", "startedAt": "started_at", "finishedAt": "finished_at"}


def _shown(options: Options, statuses: list[Any], responses: list[Any]) -> str:
    """Format one object as a document, or several as a list."""
    documents = []
    for status, response in zip(statuses, responses, strict=True):
        fields = output.document(status)
        for name, attribute in _TIMES.items():
            if name in fields:
                fields[name] = output.timestamp(getattr(status, attribute))
        documents.append({**output.verbose_info(response.info), "status": fields})
    if not documents:
        return ""
    return output.formatted(options, documents[0] if len(documents) == 1 else documents, sort_keys=True)


def _details(status: api_pb2.ContainerStatus | api_pb2.PodSandboxStatus, *lines: str) -> str:
    head = [f"ID: {status.id}", f"Name: {status.metadata.name}"]
    created = f"Created: {output.age(status.created_at, output.now_ns())}"
    return "\n".join([*head, *lines, created, *output.metadata_lines(status)])


def inspect(client: Client, options: Options) -> str:
    found = [client.container(prefix) for prefix in options.args] or selection.containers(client, options)
    responses = []
    for container in found:
        request = api_pb2.ContainerStatusRequest(container_id=container.id, verbose=not options.quiet)
        responses.append(client.call("ContainerStatus", request))
    statuses = [response.status for response in responses]
    if not output.wants_table(options):
        return _shown(options, statuses, responses)
    blocks = []
    for status in statuses:
        lines = [f"State: {api_pb2.ContainerState.Name(status.state)}"]
        if status.state == api_pb2.CONTAINER_EXITED:
            lines.append(f"Exit Code: {status.exit_code}")
        blocks.append(_details(status, *lines))
    return "\n".join(blocks)


def inspectp(client: Client, options: Options) -> str:
    found = [client.sandbox(prefix) for prefix in options.args] or selection.pods(client, options)
    responses = []
    for pod in found:
        request = api_pb2.PodSandboxStatusRequest(pod_sandbox_id=pod.id, verbose=not options.quiet)
        responses.append(client.call("PodSandboxStatus", request))
    statuses = [response.status for response in responses]
    if not output.wants_table(options):
        return _shown(options, statuses, responses)
    blocks = []
    for status in statuses:
        lines = [
            f"UID: {status.metadata.uid}",
            f"Namespace: {status.metadata.namespace}",
            f"Status: {api_pb2.PodSandboxState.Name(status.state)}",
            f"IP Addresses: {status.network.ip}",
        ]
        blocks.append(_details(status, *lines))
    return "\n".join(blocks)


def inspecti(client: Client, options: Options) -> str:
    names = options.args or [image.id for image in selection.images(client, options.name, options.filter)]
    responses = []
    for name in names:
        request = api_pb2.ImageStatusRequest(image=api_pb2.ImageSpec(image=name), verbose=not options.quiet)
        responses.append(client.call("ImageStatus", request))
        if not responses[-1].HasField("image"):
            raise Failure(f'no such image "{name}" present')
    found = [response.image for response in responses]
    if output.wants_table(options):
        return "\n".join(listing.image_details(image) for image in found)
    return _shown(options, found, responses)


def imagefsinfo(client: Client, options: Options) -> str:
    response = client.call("ImageFsInfo", api_pb2.ImageFsInfoRequest())
    if not output.wants_table(options):
        return output.formatted(options, {"status": output.document(response)})
    lines = []
    for title, usages in (("Container", response.container_filesystems), ("Image", response.image_filesystems)):
        lines.append(f"{title} Filesystem")
        for usage in usages:
            lines.append(f"TimeStamp: {usage.timestamp}")
            lines.append(f"Disk: {output.size(usage.used_bytes.value, 4)}")
            lines.append(f"Inodes: {usage.inodes_used.value}")
            lines.append(f"Mountpoint: {usage.fs_id.mountpoint}")
    return "\n".join(lines)


def info(client: Client, options: Options) -> str:
    response = client.call("Status", api_pb2.StatusRequest(verbose=not options.quiet))
    fields = output.document(response)
    # cri-tools puts the verbose keys at the top. They are also kept under `info`, where scripts have read them.
    verbose = fields["info"] = output.verbose_info(response.info)
    return output.formatted(options, {**verbose, **fields}, sort_keys=True)


def version(client: Client, options: Options) -> str:
    found = client.call("Version", api_pb2.VersionRequest(version="v1"))
    lines = (
        f"Version:  {found.version}",
        f"RuntimeName:  {found.runtime_name}",
        f"RuntimeVersion:  {found.runtime_version}",
        f"RuntimeApiVersion:  {found.runtime_api_version}",
    )
    return output.listed(options, found, lambda: "\n".join(lines))


def runtime_config(client: Client, options: Options) -> str:
    response = client.call("RuntimeConfig", api_pb2.RuntimeConfigRequest())
    if not response.HasField("linux"):
        return ""
    return f"cgroup driver:   {api_pb2.CgroupDriver.Name(response.linux.cgroup_driver)}"


def events(client: Client, options: Options) -> str:
    for event in client.events():
        print(output.formatted(options, output.document(event)), flush=True)
    return ""
