"""`kubeadm reset` only warns of what it cannot remove, so it must remove all the rest."""

import contextlib
from types import SimpleNamespace

import grpc

from kubette.cri import api_pb2, dialing, services
from kubette.kubeadm.phases import reset


async def test_a_pod_that_cannot_be_stopped_saves_no_other(monkeypatch):
    refusals_by_pod = {"stuck": 100, "slow": 2, "ordinary": 0}

    async def list_pods(request, **_):
        return api_pb2.ListPodSandboxResponse(items=[{"id": name} for name in refusals_by_pod])

    async def stop(request, **_):
        if refusals_by_pod[request.pod_sandbox_id]:
            refusals_by_pod[request.pod_sandbox_id] -= 1
            raise grpc.aio.AioRpcError(grpc.StatusCode.UNKNOWN, None, None, "failed to destroy network")

    async def remove(request, **_):
        del refusals_by_pod[request.pod_sandbox_id]

    async def respond(request, **_):
        return None

    runtime = SimpleNamespace(
        Version=respond, ImageFsInfo=respond, ListPodSandbox=list_pods, StopPodSandbox=stop, RemovePodSandbox=remove
    )
    monkeypatch.setattr(grpc.aio, "insecure_channel", contextlib.nullcontext)
    monkeypatch.setattr(dialing, "failure", lambda _: "")
    monkeypatch.setattr(services, "Stub", lambda *_: runtime)

    await reset._remove_containers(reset.Reset(print))

    assert list(refusals_by_pod) == ["stuck"]
