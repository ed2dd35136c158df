"""Gives the caveats of a new cluster whose settings the real kubeadm would not take."""

import asyncio
import contextlib
from pathlib import Path

from kubette.api import caveats
from kubette.client import events, rest
from kubette.cluster.progress import Progress
from kubette.cluster.provision import kubeadm_config
from kubette.kubeadm import cluster_api
from kubette.machines import spec

_TIMEOUT_S = 10.0


def report(cluster: spec.Cluster, kubeconfig: Path, progress: Progress) -> None:
    if facts := kubeadm_config.removed_settings(cluster):
        message = "; ".join(facts)
        progress.warn(message)
        with contextlib.suppress(*rest.FAILURES, TimeoutError):  # The user has had the warning.
            asyncio.run(_record(kubeconfig, message))


async def _record(kubeconfig: Path, message: str) -> None:
    async with asyncio.timeout(_TIMEOUT_S), cluster_api.connect(kubeconfig) as api:
        recorder = events.CaveatRecorder(api, "kubette")
        stored = {"kind": "ConfigMap", "namespace": "kube-system", "name": "kubeadm-config", "uid": "kubeadm-config"}
        recorder.caveat(stored, caveats.Reason.REMOVED_SETTING, message)
        await recorder.flush()
