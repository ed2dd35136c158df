"""Volumes, attachments and quotas, through their real controllers and the API server."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from harness.processes.eventually import eventually
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client.resources import (
    CSIDRIVERS,
    CSISTORAGECAPACITIES,
    NODES,
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    PODS,
    RESOURCEQUOTAS,
    SERVICEACCOUNTS,
    STORAGECLASSES,
    VOLUMEATTACHMENTS,
)
from kubette.kube_controller_manager.attach_detach import controller as attach_detach
from kubette.stdx.mappings import get_in

pytestmark = pytest.mark.slow


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def pod(name: str, cpu: str = "1", **spec: Any) -> Object:
    return named(
        name, spec={"containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}], **spec}
    )


def volume(name: str, size: str, *modes: str, **spec: Any) -> Object:
    source = {"driver": "disks.example.com", "volumeHandle": name}
    return named(
        name, spec={"capacity": {"storage": size}, "accessModes": ["ReadWriteOnce", *modes], "csi": source, **spec}
    )


def claim(name: str, **spec: Any) -> Object:
    return named(name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, **spec})


async def until_used(cluster: Cluster, quota: str, used: Object) -> None:
    await cluster.until(lambda: cluster.status(RESOURCEQUOTAS, quota).get("used") == used)


async def test_a_silent_attacher_is_named_and_only_needed_attachments_are_detached(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(attach_detach, "ATTACH_TIMEOUT_S", 0.2)
    monkeypatch.setattr(attach_detach, "RETRY_S", 0.1)
    async with running(tmp_path, "serviceaccount", "attachdetach", "persistentvolume-binder") as cluster:
        await cluster.create(NODES, named("n"))
        spec = {"attacher": "other.example.com", "nodeName": "n", "source": {"persistentVolumeName": "absent"}}
        await cluster.create(VOLUMEATTACHMENTS, named("foreign", spec=spec))
        await cluster.create(PERSISTENTVOLUMES, volume("disk", "1Gi"))
        await cluster.create(PERSISTENTVOLUMECLAIMS, claim("data"))
        await cluster.until(lambda: cluster.status(PERSISTENTVOLUMECLAIMS, "data").get("phase") == "Bound")
        await cluster.create(
            PODS, pod("user", nodeName="n", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
        )
        await cluster.until(lambda: len(cluster.all(VOLUMEATTACHMENTS)) == 2)
        messages = await cluster.until(lambda: cluster.messages("FailedAttachVolume"))
        assert messages[0] == (
            'AttachVolume.Attach failed for volume "disk" : '
            "timed out waiting for external-attacher of disks.example.com CSI driver to attach volume disk"
        )
        await cluster.delete(PODS, "user", grace_period_s=0)
        await cluster.until(lambda: list(map(meta.name, cluster.all(VOLUMEATTACHMENTS))) == ["foreign"])


async def test_a_mounted_volume_is_detached_only_from_a_node_that_is_out_of_service(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "attachdetach", "persistentvolume-binder") as cluster:
        await cluster.create(NODES, named("n", status={"volumesInUse": ["kubernetes.io/csi/disks.example.com^a"]}))
        for name in ("a", "b"):
            await cluster.create(PERSISTENTVOLUMES, volume(name, "1Gi"))
            await cluster.create(PERSISTENTVOLUMECLAIMS, claim(name, volumeName=name))
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        both = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in ("a", "b")]
        await cluster.create(PODS, pod("user", nodeName="n", volumes=both))
        await cluster.until(lambda: len(cluster.all(VOLUMEATTACHMENTS)) == 2)
        await cluster.delete(PODS, "user", grace_period_s=0)
        await cluster.until(lambda: len(cluster.all(VOLUMEATTACHMENTS)) < 2)
        (left,) = (await cluster.client.request("GET", VOLUMEATTACHMENTS.path()))["items"]
        assert left["spec"]["source"] == {"persistentVolumeName": "a"}

        taint = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
        await cluster.patch(NODES, "n", {"spec": {"taints": [taint]}})
        await cluster.until(lambda: not cluster.all(VOLUMEATTACHMENTS))


async def test_a_driver_that_no_longer_attaches_loses_its_used_attachments_only_after_a_delay(tmp_path, monkeypatch):
    monkeypatch.setattr(attach_detach, "RETRY_S", 0.1)
    async with running(tmp_path, "serviceaccount", "attachdetach", "persistentvolume-binder") as cluster:
        await cluster.create(NODES, named("n"))
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        for name in ("a", "b"):
            await cluster.create(PERSISTENTVOLUMES, volume(name, "1Gi"))
            await cluster.create(PERSISTENTVOLUMECLAIMS, claim(name, volumeName=name))
            mounted = [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]
            await cluster.create(PODS, pod(name, nodeName="n", volumes=mounted))
        await cluster.until(lambda: len(cluster.all(VOLUMEATTACHMENTS)) == 2)
        await cluster.create(CSIDRIVERS, named("disks.example.com", spec={"attachRequired": False}))
        await cluster.until(lambda: cluster.all(CSIDRIVERS))
        await cluster.delete(PODS, "b", grace_period_s=0)
        await cluster.until(lambda: len(cluster.all(VOLUMEATTACHMENTS)) < 2)
        (left,) = (await cluster.client.request("GET", VOLUMEATTACHMENTS.path()))["items"]
        assert left["spec"]["source"] == {"persistentVolumeName": "a"}

        monkeypatch.setattr(attach_detach, "DRIVER_CHANGE_DELAY_S", 0)
        await cluster.until(lambda: not cluster.all(VOLUMEATTACHMENTS))


async def test_a_volume_is_provisioned_only_where_its_driver_has_capacity(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount") as cluster:
        cluster.start_scheduler()
        await cluster.create(NODES, named("n", status={"allocatable": {"cpu": "2", "pods": "9"}}))
        await cluster.patch(NODES, "n", {"spec": {"taints": None}})
        await cluster.create(CSIDRIVERS, named("disks.example.com", spec={"storageCapacity": True}))
        late = named("late", provisioner="disks.example.com", volumeBindingMode="WaitForFirstConsumer")
        await cluster.create(STORAGECLASSES, late)
        room = {"storageClassName": "late", "nodeTopology": {}, "capacity": "9Gi"}
        await cluster.create(CSISTORAGECAPACITIES, named("in-pieces", **room, maximumVolumeSize="1Mi"))
        await cluster.create(PERSISTENTVOLUMECLAIMS, claim("data", storageClassName="late"))
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(PODS, pod("user", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]))
        await cluster.until(lambda: "did not have enough free storage" in str(cluster.status(PODS, "user")))

        await cluster.create(CSISTORAGECAPACITIES, named("whole", **room))
        await cluster.until(lambda: "n" in meta.annotations(cluster.get(PERSISTENTVOLUMECLAIMS, "data")).values())


async def test_a_pod_goes_to_the_node_whose_storage_has_the_most_room(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount") as cluster:
        await cluster.create(CSIDRIVERS, named("disks.example.com", spec={"storageCapacity": True}))
        late = named("late", provisioner="disks.example.com", volumeBindingMode="WaitForFirstConsumer")
        await cluster.create(STORAGECLASSES, late)
        # By processors alone, the pod would go to the node with the small disk.
        for name, cpu, size in (("small-disk", "5", "1Gi"), ("large-disk", "4", "9Gi")):
            metadata = {"name": name, "labels": {"disk": name}}
            await cluster.create(NODES, {"metadata": metadata, "status": {"allocatable": {"cpu": cpu, "pods": "9"}}})
            await cluster.patch(NODES, name, {"spec": {"taints": None}})
            room = {"storageClassName": "late", "nodeTopology": {"matchLabels": {"disk": name}}, "capacity": size}
            await cluster.create(CSISTORAGECAPACITIES, named(name, **room))
        await cluster.create(PERSISTENTVOLUMECLAIMS, claim("data", storageClassName="late"))
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(PODS, pod("user", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]))
        cluster.start_scheduler()
        annotations = await cluster.until(
            lambda: get_in(cluster.get(PERSISTENTVOLUMECLAIMS, "data"), "metadata", "annotations")
        )
        assert annotations["volume.kubernetes.io/selected-node"] == "large-disk"


async def test_a_claim_gets_the_least_versatile_volume_of_its_attributes_class_and_keeps_it(tmp_path: Path) -> None:
    async with running(tmp_path, "persistentvolume-binder") as cluster:
        await cluster.create(PERSISTENTVOLUMES, volume("plain", "1Gi"))
        await cluster.create(
            PERSISTENTVOLUMES, volume("shared", "2Gi", "ReadWriteMany", volumeAttributesClassName="gold")
        )
        await cluster.create(PERSISTENTVOLUMES, volume("single", "3Gi", volumeAttributesClassName="gold"))
        await cluster.until(
            lambda: [one["status"]["phase"] for one in cluster.all(PERSISTENTVOLUMES)] == ["Available"] * 3
        )
        await cluster.create(PERSISTENTVOLUMECLAIMS, claim("data", volumeAttributesClassName="gold"))
        await cluster.until(lambda: cluster.status(PERSISTENTVOLUMECLAIMS, "data").get("phase") == "Bound")
        assert cluster.get(PERSISTENTVOLUMECLAIMS, "data")["spec"]["volumeName"] == "single"
        assert cluster.status(PERSISTENTVOLUMECLAIMS, "data")["currentVolumeAttributesClassName"] == "gold"

        await cluster.patch(
            PERSISTENTVOLUMES, "single", {"metadata": {"labels": {"freed": "yes"}}, "spec": {"claimRef": None}}
        )
        await cluster.until(
            lambda: meta.labels(now := cluster.get(PERSISTENTVOLUMES, "single")) and now["spec"].get("claimRef")
        )

        await cluster.delete(PERSISTENTVOLUMES, "single")
        await cluster.patch(PERSISTENTVOLUMES, "single", {"metadata": {"finalizers": None}})
        await cluster.until(lambda: cluster.status(PERSISTENTVOLUMECLAIMS, "data") == {"phase": "Lost"})


async def test_a_pod_with_an_ephemeral_volume_can_be_deleted_in_the_foreground(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "garbagecollector", "ephemeral-volume", "pvc-protection") as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        scratch = {"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": claim("")["spec"]}}}
        await cluster.create(PODS, pod("user", nodeName="n", volumes=[scratch]))
        await cluster.until(lambda: cluster.all(PERSISTENTVOLUMECLAIMS) and cluster.all(PODS))
        await cluster.delete(PODS, "user", propagation_policy="Foreground", grace_period_s=0)
        await cluster.until(lambda: not cluster.all(PERSISTENTVOLUMECLAIMS) and not cluster.all(PODS))


async def test_a_claim_counts_for_the_attributes_class_that_it_has_until_its_status_changes(tmp_path: Path) -> None:
    async with running(tmp_path, "resourcequota") as cluster:
        expression = {"scopeName": "VolumeAttributesClass", "operator": "In", "values": ["gold"]}
        spec = {"hard": {"persistentvolumeclaims": "1"}, "scopeSelector": {"matchExpressions": [expression]}}
        await cluster.create(RESOURCEQUOTAS, named("gold", spec=spec))
        await cluster.create(PERSISTENTVOLUMECLAIMS, claim("data", volumeAttributesClassName="silver"))
        await until_used(cluster, "gold", {"persistentvolumeclaims": "0"})
        for current, count in (("gold", "1"), ("silver", "0")):
            await cluster.patch(
                PERSISTENTVOLUMECLAIMS, "data", {"status": {"currentVolumeAttributesClassName": current}}, "status"
            )
            await until_used(cluster, "gold", {"persistentvolumeclaims": count})


async def test_a_pod_is_charged_when_it_enters_a_scope_and_for_what_it_still_holds(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "resourcequota") as cluster:
        await cluster.create(
            RESOURCEQUOTAS, named("odd", spec={"hard": {"services": "1", "limits.example.com/gpu": "1"}})
        )
        await until_used(cluster, "odd", {"services": "0"})
        hard = {"requests.cpu": "1"}
        await cluster.create(RESOURCEQUOTAS, named("batch", spec={"hard": hard, "scopes": ["Terminating"]}))
        await until_used(cluster, "batch", {"requests.cpu": "0"})
        await cluster.create(PODS, pod("first", activeDeadlineSeconds=60))
        await cluster.create(PODS, pod("second"))
        with pytest.raises(ApiError, match="exceeded quota: batch"):
            await cluster.patch(PODS, "second", {"spec": {"activeDeadlineSeconds": 60}})

        not_yet_shrunk = {"name": "c", "image": "x", "resources": {"requests": {"cpu": "3"}}}
        await cluster.patch(PODS, "first", {"status": {"containerStatuses": [not_yet_shrunk]}}, "status")
        await until_used(cluster, "batch", {"requests.cpu": "3"})


async def test_the_binder_counts_volumes_and_claims_and_times_a_provisioner(tmp_path: Path) -> None:
    async with running(tmp_path, "persistentvolume-binder", "pvc-protection", "pv-protection") as cluster:

        async def until_shown(*lines: str) -> None:
            # No object changes after the last measurement, so there is no event to wait for.
            await asyncio.to_thread(eventually, cluster.metrics.render, lambda text: all(one in text for one in lines))

        of_claims = '{namespace="default",storage_class="fast",volume_attributes_class=""}'
        await cluster.create(STORAGECLASSES, named("fast", provisioner="disks.example.com"))
        for name in ("a", "b"):
            await cluster.create(PERSISTENTVOLUMECLAIMS, claim(name, storageClassName="fast"))
        await cluster.until(lambda: sum(map(bool, map(meta.annotations, cluster.all(PERSISTENTVOLUMECLAIMS)))) == 2)
        await until_shown(f"pv_collector_unbound_pvc_count{of_claims} 2")
        disk = volume("disk", "1Gi", storageClassName="fast", persistentVolumeReclaimPolicy="Delete")
        await cluster.create(PERSISTENTVOLUMES, disk)
        await cluster.create(PERSISTENTVOLUMES, volume("spare", "1Gi"))
        await until_shown(
            f"pv_collector_unbound_pvc_count{of_claims} 1",
            f"pv_collector_bound_pvc_count{of_claims} 1",
            'pv_collector_bound_pv_count{storage_class="fast"} 1',
            'pv_collector_unbound_pv_count{storage_class=""} 1',
            'pv_collector_total_pv_count{plugin_name="kubernetes.io/csi:disks.example.com",volume_mode="Filesystem"} 2',
            'volume_operation_total_seconds_count{operation_name="provision",plugin_name="disks.example.com"} 1',
        )
        for name in ("a", "b"):
            await cluster.client.delete(PERSISTENTVOLUMECLAIMS, "default", name)
        await cluster.until(lambda: cluster.status(PERSISTENTVOLUMES, "disk").get("phase") == "Failed")
        await cluster.client.delete(PERSISTENTVOLUMES, "", "disk")
        await until_shown('volume_operation_total_seconds_count{operation_name="delete",plugin_name="N/A"} 1')
