"""Who waits for a kubelet or a control plane in vain is told what was asked, what came back, and where to look."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import yaml

from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.phases import wait_control_plane
from kubette.kubeadm.phases.context import Context, PhaseError


@dataclass
class Machine:
    """A kubelet's health, as an HTTP server that always says the same."""

    status: str
    said: list[str] = field(default_factory=list)

    async def wait(self, work: Callable[[Context], Awaitable[None]], directory: Path) -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(f"HTTP/1.1 {self.status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())
            writer.close()

        context = Context(Cluster("v1.37.0"), Local("cp", "127.0.0.1"), self.said.append, dry_run_directory=directory)
        context.timeouts |= {"kubeletHealthCheck": 0.05, "controlPlaneComponentHealthCheck": 0.05}
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            context.kubelet_configuration = {"healthzPort": server.sockets[0].getsockname()[1]}
            await work(context)


async def test_a_kubelet_is_asked_where_its_configuration_says(tmp_path: Path) -> None:
    machine = Machine("200 OK")
    await machine.wait(wait_control_plane.wait_kubelet, tmp_path)
    assert machine.said[-1].startswith("[kubelet-check] The kubelet is healthy after ")


async def test_a_kubelet_that_does_not_get_healthy(tmp_path: Path) -> None:
    machine = Machine("500 Internal Server Error")
    with pytest.raises(
        PhaseError, match=r"The HTTP call equal to 'curl -sSL http://127.0.0.1:\d+/healthz' returned status code: 500\n"
    ):
        await machine.wait(wait_control_plane.wait_kubelet, tmp_path)
    assert "\t- 'journalctl -xeu kubelet'\n" in machine.said[-1]


async def test_each_component_that_does_not_get_healthy_is_named(tmp_path: Path) -> None:
    for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler"):
        command = [name, "--advertise-address=127.0.0.1", "--bind-address=127.0.0.1", "--secure-port=1"]
        (tmp_path / f"{name}.yaml").write_text(yaml.safe_dump({"spec": {"containers": [{"command": command}]}}))
    machine = Machine("")
    with pytest.raises(PhaseError) as failed:
        await machine.wait(wait_control_plane.wait_components, tmp_path)
    refused = (
        'check failed at https://127.0.0.1:1/{0}: Get "https://127.0.0.1:1/{0}": dial tcp 127.0.0.1:1: connect: '
        "connection refused"
    )
    assert str(failed.value) == (
        "error execution phase wait-control-plane: failed while waiting for the control plane to start: "
        f"[kube-apiserver {refused.format('livez')}, kube-controller-manager {refused.format('healthz')}, "
        f"kube-scheduler {refused.format('livez')}]"
    )
    assert "crictl --runtime-endpoint unix:///var/run/containerd/containerd.sock logs CONTAINERID" in machine.said[-1]


def test_a_component_without_an_address_of_its_own_is_asked_at_home() -> None:
    assert (
        wait_control_plane.health_url("kube-scheduler", ["kube-scheduler", "--leader-elect=true"])
        == "https://127.0.0.1:10259/livez"
    )
