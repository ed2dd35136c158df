"""`crictl stats`, `statsp`, `metricsp` and `metricdescs`."""

import time
from collections.abc import Callable

from kubette.cri import api_pb2
from kubette.runtime.crictl import output, selection
from kubette.runtime.crictl.client import Client
from kubette.runtime.crictl_options import Options

_CLEAR_SCREEN = "\033[2J\033[H"
_WATCH_PERIOD_S = 0.5


def _watched(options: Options, show: Callable[[], str]) -> str:
    while options.watch:
        print(_CLEAR_SCREEN + show(), flush=True)
        time.sleep(_WATCH_PERIOD_S)
    return show()


def _wait_between_samples(options: Options) -> None:
    time.sleep(max(0, min(options.seconds, 2**31)))  # The system's clock cannot count much further.


def _cpu_percent(before: api_pb2.CpuUsage, after: api_pb2.CpuUsage) -> str:
    """Format the CPU usage between two samples as a percentage."""
    elapsed_ns = after.timestamp - before.timestamp
    used_ns = after.usage_core_nano_seconds.value - before.usage_core_nano_seconds.value
    return f"{100 * used_ns / elapsed_ns if elapsed_ns > 0 else 0:.2f}"


def stats(client: Client, options: Options) -> str:
    options.id = next(iter(options.args), options.id)

    def sample() -> dict[str, api_pb2.ContainerStats]:
        wanted = {container.id for container in selection.containers(client, options)}
        found = client.call("ListContainerStats", api_pb2.ListContainerStatsRequest()).stats
        return {each.attributes.id: each for each in found if each.attributes.id in wanted}

    def as_table(first: dict[str, api_pb2.ContainerStats]) -> str:
        _wait_between_samples(options)
        rows = [
            [
                output.short(identifier),
                each.attributes.metadata.name,
                _cpu_percent(first.get(identifier, each).cpu, each.cpu),
                output.size(each.memory.working_set_bytes.value, 4),
                output.size(each.writable_layer.used_bytes.value, 4),
                str(each.writable_layer.inodes_used.value),
                output.size(each.swap.swap_usage_bytes.value, 4),
            ]
            for identifier, each in sorted(sample().items())
        ]
        return output.table(["CONTAINER", "NAME", "CPU %", "MEM", "DISK", "INODES", "SWAP"], rows)

    def show() -> str:
        first = sample()
        return output.listed(options, api_pb2.ListContainerStatsResponse(stats=first.values()), lambda: as_table(first))

    return _watched(options, show)


def statsp(client: Client, options: Options) -> str:
    options.id = next(iter(options.args), options.id)

    def sample() -> dict[str, api_pb2.PodSandboxStats]:
        wanted = {pod.id for pod in selection.pods(client, options)}
        found = client.call("ListPodSandboxStats", api_pb2.ListPodSandboxStatsRequest()).stats
        return {each.attributes.id: each for each in found if each.attributes.id in wanted}

    def as_table(first: dict[str, api_pb2.PodSandboxStats]) -> str:
        _wait_between_samples(options)
        rows = [
            [
                each.attributes.metadata.name,
                output.short(identifier),
                _cpu_percent(first.get(identifier, each).linux.cpu, each.linux.cpu),
                output.size(each.linux.memory.working_set_bytes.value, 4),
            ]
            for identifier, each in sorted(sample().items())
        ]
        return output.table(["POD", "POD ID", "CPU %", "MEM"], rows)

    def show() -> str:
        first = sample()
        response = api_pb2.ListPodSandboxStatsResponse(stats=first.values())
        return output.listed(options, response, lambda: as_table(first))

    return _watched(options, show)


def metricsp(client: Client, options: Options) -> str:
    def show() -> str:
        response = client.call("ListPodSandboxMetrics", api_pb2.ListPodSandboxMetricsRequest())
        return output.formatted(options, output.document(response))

    return _watched(options, show)


def metricdescs(client: Client, options: Options) -> str:
    response = client.call("ListMetricDescriptors", api_pb2.ListMetricDescriptorsRequest())
    return output.formatted(options, output.document(response))
