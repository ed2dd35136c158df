"""The scheduler only logs a failure to take back its writes to a claim, so the API server must accept them."""

import time

import pytest

from harness.kube_api.controllers_in_process import NAMESPACE, running
from kubette.api import device_claims
from kubette.apimachinery import status
from kubette.client.resources import RESOURCECLAIMS
from kubette.kube_scheduler.devices.binder import ClaimBinder, Reservation
from kubette.kube_scheduler.devices.inventory import Inventory

pytestmark = pytest.mark.slow


async def test_a_generated_claim_is_deleted_when_its_pod_is_not_bound(tmp_path):
    pod = {"metadata": {"name": "web", "namespace": NAMESPACE, "uid": "1"}}
    spec = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}}
    result = {"request": "gpu", "driver": "gpu.example.com", "pool": "node", "device": "first"}
    async with running(tmp_path, "serviceaccount") as cluster:
        metadata = {"name": "generated", "finalizers": [device_claims.FINALIZER]}
        claim = await cluster.create(RESOURCECLAIMS, {"metadata": metadata, "spec": spec})
        allocated = device_claims.with_status(claim, allocation={"devices": {"results": [result]}})
        claim = await cluster.client.update(RESOURCECLAIMS, device_claims.reserved_for(allocated, pod), "status")

        binder = ClaimBinder(cluster.client, Inventory(), time.time, stamps=False)
        await binder.unreserve(Reservation(pod, [claim], generated=claim))

        with pytest.raises(status.ApiError, match="not found"):
            await cluster.client.get(RESOURCECLAIMS, NAMESPACE, "generated")
