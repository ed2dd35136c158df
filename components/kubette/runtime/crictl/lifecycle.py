"""The crictl commands that create, start, change, stop and remove pods and containers."""

import contextlib
import glob
import os

from kubette.cri import api_pb2
from kubette.runtime.crictl import config_files, images, selection
from kubette.runtime.crictl.client import Client, Failure, WrongArguments, doing, log, remove_each, until_failure
from kubette.runtime.crictl_options import Options

_CHANGE_S_MAX = 60.0


def _ids(options: Options) -> list[str]:
    if not options.args:
        raise Failure("ID cannot be empty")
    return options.args


def _arguments(options: Options, count: int) -> list[str]:
    if options.args[:1] in (["jsonschema"], ["js"]):
        raise Failure("jsonschema is not supported by kubette: the fields are those of CRI's api.proto")
    if len(options.args) != count:
        raise WrongArguments
    return options.args


def _run_pod(client: Client, options: Options, pod: api_pb2.PodSandboxConfig) -> str:
    request = api_pb2.RunPodSandboxRequest(config=pod, runtime_handler=options.runtime)
    return str(client.call("RunPodSandbox", request, options.cancel_timeout or _CHANGE_S_MAX).pod_sandbox_id)


def _create(
    client: Client, options: Options, pod_id: str, container: api_pb2.ContainerConfig, pod: api_pb2.PodSandboxConfig
) -> str:
    container.image.user_specified_image = container.image.user_specified_image or container.image.image
    if options.with_pull:
        images.pull_image(client, options, container.image, pod)
    request = api_pb2.CreateContainerRequest(pod_sandbox_id=pod_id, config=container, sandbox_config=pod)
    return str(client.call("CreateContainer", request, options.cancel_timeout or _CHANGE_S_MAX).container_id)


def _start(client: Client, prefix: str) -> str:
    request = api_pb2.StartContainerRequest(container_id=client.container(prefix).id)
    client.call("StartContainer", request, _CHANGE_S_MAX)
    return prefix


def runp(client: Client, options: Options) -> str:
    (path,) = _arguments(options, 1)
    with doing("load podSandboxConfig"):
        pod = config_files.pod(path)
    with doing("run pod sandbox"):
        return _run_pod(client, options, pod)


def create(client: Client, options: Options) -> str:
    prefix, container_path, pod_path = _arguments(options, 3)
    with doing("creating container"):
        container = config_files.container(container_path)
        return _create(client, options, client.sandbox(prefix).id, container, config_files.pod(pod_path))


def run(client: Client, options: Options) -> str:
    container_path, pod_path = _arguments(options, 2)
    with doing("running container"):
        container = config_files.container(container_path)
        pod = config_files.pod(pod_path)
        return _start(client, _create(client, options, _run_pod(client, options, pod), container, pod))


def start(client: Client, options: Options) -> str:
    return until_failure(_ids(options), lambda prefix: _start(client, prefix), "starting the container")


def update(client: Client, options: Options) -> str:
    resources = api_pb2.LinuxContainerResources(
        cpu_period=options.cpu_period,
        cpu_quota=options.cpu_quota,
        cpu_shares=options.cpu_share,
        cpuset_cpus=options.cpuset_cpus,
        cpuset_mems=options.cpuset_mems,
        memory_limit_in_bytes=options.memory,
        oom_score_adj=options.oom_score_adj,
    )

    def one(prefix: str) -> str:
        request = api_pb2.UpdateContainerResourcesRequest(container_id=client.container(prefix).id, linux=resources)
        client.call("UpdateContainerResources", request)
        return prefix

    return until_failure(_ids(options), one, "updating container resources for")


def update_runtime_config(client: Client, options: Options) -> str:
    if not options.pod_cidr:
        raise WrongArguments
    config = api_pb2.RuntimeConfig(network_config=api_pb2.NetworkConfig(pod_cidr=options.pod_cidr))
    client.call("UpdateRuntimeConfig", api_pb2.UpdateRuntimeConfigRequest(runtime_config=config))
    log("INFO", "Runtime config successfully updated")
    return ""


def _stop(client: Client, prefix: str, timeout_s: int) -> str:
    """Stop a container. CRI counts it as a success if there is none."""
    if any(each.id.startswith(prefix) for each in client.containers()):
        request = api_pb2.StopContainerRequest(container_id=client.container(prefix).id, timeout=timeout_s)
        client.call("StopContainer", request, timeout_s + _CHANGE_S_MAX)
    return prefix


def _stop_pod(client: Client, prefix: str) -> str:
    if any(each.id.startswith(prefix) for each in client.sandboxes()):
        request = api_pb2.StopPodSandboxRequest(pod_sandbox_id=client.sandbox(prefix).id)
        client.call("StopPodSandbox", request, _CHANGE_S_MAX)
    return f"Stopped sandbox {prefix}"


def stop(client: Client, options: Options) -> str:
    if options.all and options.args:
        raise Failure("cannot specify CONTAINER-ID(s) when using --all", is_plain=True)
    if not options.all and not options.args:
        raise Failure("you must specify at least one CONTAINER-ID or use --all", is_plain=True)
    names = options.args or [each.id for each in selection.containers(client, options) if _is_running(each)]
    if not names:
        return "No running containers found."
    return until_failure(names, lambda prefix: _stop(client, prefix, options.timeout), "stopping the container")


def _is_running(container: api_pb2.Container | api_pb2.ContainerStatus) -> bool:
    return container.state == api_pb2.CONTAINER_RUNNING


def rm(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        with doing(f'getting container status "{prefix}"'):
            status = client.container_status(prefix)
        if _is_running(status) and not options.force:
            raise Failure(f'container "{prefix}" is running, please stop it first')
        if _is_running(status):
            print(_stop(client, prefix, 0), flush=True)
        client.call("RemoveContainer", api_pb2.RemoveContainerRequest(container_id=status.id), _CHANGE_S_MAX)
        if status.log_path and not options.keep_logs:
            for path in (status.log_path, *glob.glob(f"{glob.escape(status.log_path)}.*")):
                with contextlib.suppress(FileNotFoundError):
                    os.remove(path)
        return prefix

    names = [each.id for each in client.containers()] if options.all else options.args
    return remove_each(names, one, "containers", takes_all=options.all)


def stopp(client: Client, options: Options) -> str:
    if not options.args:
        raise WrongArguments
    return until_failure(options.args, lambda prefix: _stop_pod(client, prefix), "stopping the pod sandbox")


def rmp(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        with doing(f'getting sandbox status of pod "{prefix}"'):
            sandbox = client.sandbox(prefix)
        is_running = sandbox.state == api_pb2.SANDBOX_READY
        if is_running and not options.force:
            raise Failure(f'pod sandbox "{prefix}" is running, please stop it first')
        if is_running:
            print(_stop_pod(client, prefix), flush=True)
        client.call("RemovePodSandbox", api_pb2.RemovePodSandboxRequest(pod_sandbox_id=sandbox.id), _CHANGE_S_MAX)
        return f"Removed sandbox {prefix}"

    names = [each.id for each in client.sandboxes()] if options.all else options.args
    return remove_each(names, one, "pods", takes_all=options.all)


def checkpoint(client: Client, options: Options) -> str:
    raise Failure("checkpoint is not supported by kubette: containers cannot be checkpointed")
