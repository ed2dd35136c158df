"""ctr's commands for containers and tasks. To containerd, a pod's sandbox is a container too."""

import json
import subprocess
from dataclasses import dataclass

from kubette.component_base.configuration.containerd import document, known
from kubette.cri import api_pb2
from kubette.runtime.crictl.client import Client, Failure
from kubette.runtime.ctr import output
from kubette.runtime.ctr.options import NAMESPACE, Options


@dataclass(frozen=True, slots=True)
class _Container:
    id: str
    image: str
    labels: dict[str, str]
    is_sandbox: bool
    is_running: bool


def _all(client: Client, options: Options) -> list[_Container]:
    if options.namespace != NAMESPACE:
        return []
    status = client.call("Status", api_pb2.StatusRequest(verbose=True))
    configured = json.loads(status.info["config"]).get("sandboxImage")
    pause = str(configured or known.DEFAULTS[*document.IMAGES, "pinned_images", "sandbox"])
    found = [
        _Container(pod.id, pause, dict(pod.labels), True, pod.state == api_pb2.SANDBOX_READY)
        for pod in client.sandboxes()
    ]
    for one in client.containers():
        image = next(iter(client.image(one.image_id or one.image_ref).repo_tags), one.image.image)
        found.append(_Container(one.id, image, dict(one.labels), False, one.state == api_pb2.CONTAINER_RUNNING))
    return sorted(found, key=lambda container: container.id)


def _named(client: Client, options: Options) -> _Container:
    if not options.args:
        raise Failure("container id must be provided")
    for container in _all(client, options):
        if container.id == options.args[0]:
            return container
    raise Failure(f'container "{options.args[0]}" in namespace "{options.namespace}": not found')


def _details(client: Client, container: _Container) -> dict[str, object]:
    if container.is_sandbox:
        pod_request = api_pb2.PodSandboxStatusRequest(pod_sandbox_id=container.id, verbose=True)
        response = client.call("PodSandboxStatus", pod_request)
    else:
        request = api_pb2.ContainerStatusRequest(container_id=container.id, verbose=True)
        response = client.call("ContainerStatus", request)
    return dict(json.loads(response.info["info"]))


def list_containers(client: Client, options: Options) -> str:
    rows = [(container.id, container.image, known.RUNC) for container in _all(client, options)]
    return output.listing(options, ("CONTAINER", "IMAGE", "RUNTIME"), rows, gap=4)


def info(client: Client, options: Options) -> str:
    container = _named(client, options)
    kind = {"io.cri-containerd.kind": "sandbox" if container.is_sandbox else "container"}
    described = {"ID": container.id, "Labels": kind | container.labels, "Image": container.image}
    return json.dumps({**described, "Runtime": {"Name": known.RUNC}, "SnapshotKey": container.id}, indent=4)


def list_tasks(client: Client, options: Options) -> str:
    running = [container for container in _all(client, options) if container.is_running]
    rows = [(container.id, str(_details(client, container)["pid"]), "RUNNING") for container in running]
    return output.listing(options, ("TASK", "PID", "STATUS"), rows, gap=4)


def kill(client: Client, options: Options) -> str:
    container = _named(client, options)
    if not container.is_running:
        raise Failure(f"no running task found: task {container.id} not found")
    whom = "all" if options.all else "main"
    unit = str(_details(client, container)["unit"])
    command = ["systemctl", "kill", f"--kill-whom={whom}", f"--signal={options.signal}", unit]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(done.stderr.strip())
    return ""
