"""The crictl commands that create, start, change, stop and remove pods and containers."""

import contextlib
import glob
import os

from kubette.cri import api_pb2
from kubette.runtime.crictl import config_files, images
from kubette.runtime.crictl.client import Client, Failure, for_each
from kubette.runtime.crictl_options import Options

_CHANGE_S_MAX = 60.0


def _ids(options: Options) -> list[str]:
    if not options.args:
        raise Failure("ID cannot be empty")
    return options.args


def _arguments(options: Options, *names: str) -> list[str]:
    if options.args[:1] in (["jsonschema"], ["js"]):
        raise Failure("jsonschema is not supported by kubette: the fields are those of CRI's api.proto")
    if len(options.args) != len(names):
        raise Failure(f"the arguments must be: {' '.join(names)}")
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
    (path,) = _arguments(options, "POD-CONFIG")
    return _run_pod(client, options, config_files.pod(path))


def create(client: Client, options: Options) -> str:
    prefix, container_path, pod_path = _arguments(options, "POD", "CONTAINER-CONFIG", "POD-CONFIG")
    container = config_files.container(container_path)
    return _create(client, options, client.sandbox(prefix).id, container, config_files.pod(pod_path))


def run(client: Client, options: Options) -> str:
    container_path, pod_path = _arguments(options, "CONTAINER-CONFIG", "POD-CONFIG")
    container = config_files.container(container_path)
    pod = config_files.pod(pod_path)
    return _start(client, _create(client, options, _run_pod(client, options, pod), container, pod))


def start(client: Client, options: Options) -> str:
    return for_each(_ids(options), lambda prefix: _start(client, prefix), "unable to start container(s)")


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

    return for_each(_ids(options), one, "unable to update container(s)")


def update_runtime_config(client: Client, options: Options) -> str:
    if not options.pod_cidr:
        raise Failure("no runtime config update provided: use --pod-cidr")
    config = api_pb2.RuntimeConfig(network_config=api_pb2.NetworkConfig(pod_cidr=options.pod_cidr))
    client.call("UpdateRuntimeConfig", api_pb2.UpdateRuntimeConfigRequest(runtime_config=config))
    return ""


def stop(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        request = api_pb2.StopContainerRequest(container_id=client.container(prefix).id, timeout=options.timeout)
        client.call("StopContainer", request, options.timeout + _CHANGE_S_MAX)
        return prefix

    if not options.all:
        return for_each(_ids(options), one, "unable to stop container(s)")
    running = [each.id for each in client.containers() if each.state == api_pb2.CONTAINER_RUNNING]
    return for_each(running, one, "unable to stop container(s)")


def rm(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        status = client.container_status(prefix)
        if status.state == api_pb2.CONTAINER_RUNNING and not options.force:
            raise Failure(f'removing container "{prefix}": container is running, please stop it first')
        client.call("RemoveContainer", api_pb2.RemoveContainerRequest(container_id=status.id), _CHANGE_S_MAX)
        if status.log_path and not options.keep_logs:
            for path in (status.log_path, *glob.glob(f"{glob.escape(status.log_path)}.*")):
                with contextlib.suppress(FileNotFoundError):
                    os.remove(path)
        return prefix

    names = [each.id for each in client.containers()] if options.all else _ids(options)
    return for_each(names, one, "unable to remove container(s)")


def stopp(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        request = api_pb2.StopPodSandboxRequest(pod_sandbox_id=client.sandbox(prefix).id)
        client.call("StopPodSandbox", request, _CHANGE_S_MAX)
        return f"Stopped sandbox {prefix}"

    return for_each(_ids(options), one, "unable to stop sandbox(es)")


def rmp(client: Client, options: Options) -> str:
    def one(prefix: str) -> str:
        sandbox = client.sandbox(prefix)
        if sandbox.state == api_pb2.SANDBOX_READY and not options.force:
            raise Failure(f'removing the pod sandbox "{prefix}": pod sandbox is still running, please stop it first')
        client.call("RemovePodSandbox", api_pb2.RemovePodSandboxRequest(pod_sandbox_id=sandbox.id), _CHANGE_S_MAX)
        return f"Removed sandbox {prefix}"

    names = [each.id for each in client.sandboxes()] if options.all else _ids(options)
    return for_each(names, one, "unable to remove sandbox(es)")


def checkpoint(client: Client, options: Options) -> str:
    raise Failure("checkpoint is not supported by kubette: containers cannot be checkpointed")
