"""Checks before an upgrade that the cluster can run a Job (upstream: CreateJob in phases/upgrade/health.go)."""

import asyncio
import contextlib

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.kubeadm.configuration import timeouts
from kubette.kubeadm.control_plane import images
from kubette.stdx import id_maps, polling
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

TIMEOUT_S = 15.0
_MINUTE_SINCE_MINOR = 36
_PAUSE_S = 0.1
_USER = 999
_TOLERATIONS: list[k8s.Toleration] = [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]


def timeout_s_of(minor: int) -> float:
    return 60.0 if minor >= _MINUTE_SINCE_MINOR else TIMEOUT_S


def _job(image: str) -> k8s.Job:
    container: k8s.Container = {"name": "upgrade-health-check", "image": image, "args": ["-v"]}
    pod: k8s.PodSpec = {
        "restartPolicy": "Never",
        "tolerations": _TOLERATIONS,
        "containers": [container],
    }
    if id_maps.is_mapped(_USER):  # else the cluster's machines have no user but root
        pod["securityContext"] = {"runAsUser": _USER, "runAsGroup": _USER, "runAsNonRoot": True}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"generateName": "upgrade-health-check-", "namespace": "kube-system"},
        "spec": {"backoffLimit": 0, "ttlSecondsAfterFinished": 2, "template": {"spec": pod}},
    }


async def create_job(
    client: Client, kubernetes_version: str, repository: str, timeout_s: float
) -> list[tuple[str, str]]:
    """Run a Job, and return the check's findings. If deleting the Job fails, its TTL removes it."""
    schedulable, _ = await client.list_all(resources.NODES, "", field_selector="spec.unschedulable=false")
    if not schedulable:
        log.line(
            "W", 'The preflight check "CreateJob" was skipped because there are no schedulable Nodes in the cluster.'
        )
        return []
    body = _job(images.pause(kubernetes_version, repository))
    try:
        made = await client.create(resources.JOBS, "kube-system", body)
    except (*FAILURES, TimeoutError) as error:
        return [("CreateJob", f'could not create Job "upgrade-health-check" in the namespace "kube-system": {error}')]
    name = made["metadata"]["name"]
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                async for _ in polling.Attempts(pause=_PAUSE_S):
                    if (findings := await _result(client, name)) is not None:
                        return findings
        reason = f"did not complete in {timeouts.text(timeout_s)}: no condition of type Complete"
        return [("CreateJob", f'Job "{name}" in the namespace "kube-system" {reason}')]
    finally:
        with contextlib.suppress(*FAILURES):
            await client.delete(resources.JOBS, "kube-system", name, propagation_policy="Background")


async def _result(client: Client, name: str) -> list[tuple[str, str]] | None:
    """Return the findings of the check, or None while the Job is running."""
    try:
        job = await client.get(resources.JOBS, "kube-system", name)
    except ApiError as error:
        return [("CreateJob", f'could not get Job "{name}" in the namespace "kube-system": {error}')]
    for condition in job.get("status", {}).get("conditions") or ():
        if condition["status"] == "True" and condition["type"] == "Complete":
            return []
        if condition["status"] == "True" and condition["type"] == "Failed":
            why = await _cause(client, name) or condition.get("message", "")
            return [("CreateJob", f'Job "{name}" in the namespace "kube-system" failed: {why}')]
    return None


async def _cause(client: Client, name: str) -> str:
    """Return the message of the Job's pod, because the Job itself only says that it failed."""
    try:
        found = await client.list(resources.PODS, "kube-system", label_selector=f"batch.kubernetes.io/job-name={name}")
    except FAILURES:
        return ""
    for pod in found.get("items") or ():
        status = pod.get("status") or {}
        for container in status.get("containerStatuses") or ():
            for state in (get_in(container, "state", "waiting"), get_in(container, "state", "terminated")):
                if state and state.get("message"):
                    return f"{state.get('reason', '')}: {state['message']}".removeprefix(": ")
        if status.get("message"):
            return status["message"]
    return ""
