"""The crictl commands that show one thing in full: a container, a pod, an image or the runtime."""

from collections.abc import Mapping, Sequence
from typing import Any

from kubette.cri import api_pb2
from kubette.runtime.crictl import output, selection
from kubette.runtime.crictl.client import Client, Failure, WrongArguments, log, warn_of_difference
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
    return output.formatted(options, documents[0] if len(documents) == 1 else documents, sort_keys=True)


def _details(
    status: api_pb2.ContainerStatus | api_pb2.PodSandboxStatus, lines: list[str], info: Mapping[str, str]
) -> str:
    head = [f"ID: {status.id}", f"Name: {status.metadata.name}"]
    return "\n".join([*head, *lines, *output.metadata_lines(status), *_info_lines(info)])


def _info_lines(info: Mapping[str, str]) -> list[str]:
    pairs = " ".join(f"{key}:{info[key]}" for key in sorted(info))
    return [f"Info: map[{pairs}]"] if info else []


def _require(found: Sequence[object]) -> None:
    if not found:
        log("ERRO", "No IDs provided or nothing found per filter")
        raise WrongArguments


def inspect(client: Client, options: Options) -> str:
    if not options.args and (options.name or options.namespace):
        warn_of_difference("ignores --name and --namespace here, and shows all containers")
    found = [client.container(prefix) for prefix in options.args] or selection.containers(client, options)
    _require(found)
    responses = []
    for container in found:
        request = api_pb2.ContainerStatusRequest(container_id=container.id, verbose=not options.quiet)
        responses.append(client.call("ContainerStatus", request))
    if not output.wants_table(options):
        return _shown(options, [response.status for response in responses], responses)
    return "\n".join(_details(each.status, _container_lines(each.status), each.info) for each in responses)


def _container_lines(status: api_pb2.ContainerStatus) -> list[str]:
    now = output.now_ns()
    lines = [f"Attempt: {status.metadata.attempt}"] if status.metadata.attempt else []
    lines.append(f"State: {api_pb2.ContainerState.Name(status.state)}")
    lines.append(f"Created: {output.age(status.created_at, now)}")
    if status.state != api_pb2.CONTAINER_CREATED:
        lines.append(f"Started: {output.age(status.started_at, now)}")
    if status.state == api_pb2.CONTAINER_EXITED:
        lines.append(f"Finished: {output.age(status.finished_at, now)}")
        lines.append(f"Exit Code: {status.exit_code}")
    return lines


def inspectp(client: Client, options: Options) -> str:
    found = [client.sandbox(prefix) for prefix in options.args] or selection.pods(client, options)
    _require(found)
    responses = []
    for pod in found:
        request = api_pb2.PodSandboxStatusRequest(pod_sandbox_id=pod.id, verbose=not options.quiet)
        responses.append(client.call("PodSandboxStatus", request))
    if not output.wants_table(options):
        return _shown(options, [response.status for response in responses], responses)
    return "\n".join(_details(each.status, _pod_lines(each.status), each.info) for each in responses)


def _pod_lines(status: api_pb2.PodSandboxStatus) -> list[str]:
    return [
        f"UID: {status.metadata.uid}",
        f"Namespace: {status.metadata.namespace}",
        f"Attempt: {status.metadata.attempt}",
        f"Status: {api_pb2.PodSandboxState.Name(status.state)}",
        f"Created: {output.go_time(status.created_at)}",
        f"IP Addresses: {status.network.ip}",
        *(f"Additional IP: {each.ip}" for each in status.network.additional_ips),
    ]


def inspecti(client: Client, options: Options) -> str:
    names = options.args or [image.id for image in selection.images(client, options.name, options.filter)]
    _require(names)
    responses = []
    for name in names:
        request = api_pb2.ImageStatusRequest(image=api_pb2.ImageSpec(image=name), verbose=not options.quiet)
        responses.append(client.call("ImageStatus", request))
        if not responses[-1].HasField("image"):
            raise Failure(f'no such image "{name}" present')
    if not output.wants_table(options):
        return _shown(options, [response.image for response in responses], responses)
    lines = []
    for response in responses:
        image = response.image
        lines.append(f"ID: {image.id}")
        lines += [f"Tag: {tag}" for tag in image.repo_tags]
        lines += [f"Digest: {digest}" for digest in image.repo_digests]
        lines += [f"Size: {output.size(image.size)}", *_info_lines(response.info)]
    return "\n".join(lines)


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
    if "output" in options.changed:
        warn_of_difference("has no --output for its version")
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
    form = options.output if "output" in options.changed else "json"
    if form not in ("json", "yaml", "go-template"):
        raise Failure(f'don\'t support "{form}" format')
    if options.template and form != "go-template":
        raise Failure(f'template can\'t be used with "{form}" format')
    for event in client.events():
        print(output.formatted(options, output.document(event)), flush=True)
    return ""
