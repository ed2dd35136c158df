"""Binding, reclaiming, protecting and attaching persistent volumes."""

from harness.kube_api.control_plane_in_process import claim_spec, mounts, volume_spec
from kubette.apimachinery import meta

BINDER = "persistentvolume-binder"


def phases(plane, kind):
    return {meta.name(one): one["status"]["phase"] for one in plane.all(kind)}


def test_a_claim_says_what_it_waits_for(plane):
    plane.start(BINDER)
    plane.create("pvc", spec=claim_spec())
    assert plane.reasons() == ["FailedBinding"]
    plane.advance(15)
    assert plane.reasons() == ["FailedBinding"]
    default = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    plane.create("sc", "late", default, provisioner="kubernetes.io/none", volumeBindingMode="WaitForFirstConsumer")
    assert plane.reasons() == ["WaitForFirstConsumer"]
    for name, awaited in [("a", "pod a"), ("b", "pods a,b")]:
        plane.add_pod(name, volumes=mounts("web"))
        assert plane.events() == [f"WaitForPodScheduled: waiting for {awaited} to be scheduled"]
    plane.patch("pvc", metadata={"annotations": {"volume.kubernetes.io/selected-node": "a"}})
    assert plane.events() == ["Warning ProvisioningFailed: no volume plugin matched name: kubernetes.io/none"]


def test_a_volume_its_claim_and_their_class_stay_while_they_are_used(plane):
    plane.release("1.36")
    plane.start(BINDER, "pvc-protection", "pv-protection", "volumeattributesclass-protection-controller")
    plane.create("vac", driverName="disk.test", parameters={"a": "b"})
    plane.create("pvc", spec=claim_spec(volumeAttributesClassName="web"))
    plane.create("pv", spec=volume_spec(volumeAttributesClassName="web"))
    plane.add_pod(nodeName="a", volumes=mounts("web"))
    plane.add_pod("unscheduled", volumes=mounts("web"))
    for kind in ("vac", "pv", "pvc"):
        plane.patch(kind, metadata={"finalizers": None})
        plane.delete(kind)
        assert plane.terminating(kind) == ["web"]
    plane.remove_pod()
    assert plane.names("pvc") == plane.names("pv") == plane.names("vac") == []


def test_volumes_that_are_reserved_in_vain_are_freed_or_reported(plane):
    plane.start(BINDER)
    claim = plane.create("pvc", spec=claim_spec())
    plane.events()
    reference = {"namespace": "default", "name": "web", "uid": meta.uid(claim)}
    plane.create("pv", "block", spec=volume_spec(claimRef=reference, volumeMode="Block"))
    assert plane.reasons().count("Warning VolumeMismatch") == 2
    plane.delete("pv", "block")
    plane.create("pv", spec=volume_spec())
    plane.create("pv", "spare", spec=volume_spec(claimRef=reference))
    assert plane.get("pv", "spare")["spec"]["claimRef"] == {"namespace": "default", "name": "web"}
    made = {"annotations": {"pv.kubernetes.io/provisioned-by": "disk.test"}}
    plane.create("pv", "made", made, spec=volume_spec(claimRef=reference, persistentVolumeReclaimPolicy="Delete"))
    assert phases(plane, "pv").items() >= {"web": "Bound", "spare": "Available", "made": "Released"}.items()
    plane.create("pvc", "rival", spec=claim_spec(volumeName="web"))
    assert plane.events()[-1] == 'Warning FailedBinding: volume "web" already bound to a different claim.'
    plane.patch("pv", metadata={"finalizers": None})
    plane.delete("pv")
    assert phases(plane, "pvc") == {"web": "Lost", "rival": "Pending"}
    assert plane.reasons()[-1] == "Warning ClaimLost"


def test_a_released_volume_is_recycled_by_a_pod(plane):
    plane.start(BINDER)
    released = {
        "claimRef": {"namespace": "default", "name": "gone", "uid": "1"},
        "persistentVolumeReclaimPolicy": "Recycle",
    }
    for name, outcome, reason in [
        ("good", "Succeeded", "VolumeRecycled"),
        ("bad", "Failed", "Warning VolumeFailedRecycle"),
    ]:
        assert plane.names("po") == []
        plane.create("pv", name, spec=volume_spec(csi=None, hostPath={"path": str(plane.directory / name)}, **released))
        assert phases(plane, "pv")[name] == "Released"
        plane.report("po", f"recycler-for-{name}", phase=outcome)
        plane.advance(1)
        assert plane.reasons() == [reason]
    plane.create("pv", spec=volume_spec(**released))
    assert plane.status("pv")["message"] == "No recycler plugin found for the volume!"
    assert phases(plane, "pv") == {"good": "Available", "bad": "Failed", "web": "Failed"}


def test_a_volume_moves_to_another_node_only_when_the_first_is_lost_for_long(plane):
    def attached():
        return [one["spec"]["nodeName"] for one in plane.all("volumeattachments")]

    plane.start(BINDER, "attachdetach")
    plane.add_node("a", ready="Unknown")
    plane.add_node("b")
    plane.add_pod("first", nodeName="a", volumes=mounts("web"))
    plane.create("pv", spec=volume_spec())
    plane.create("pvc", spec=claim_spec())
    [name] = plane.names("volumeattachments")
    plane.report("volumeattachments", name, attachError={"message": "busy"})
    assert plane.reasons() == ["Warning FailedAttachVolume"]
    plane.report("volumeattachments", name, attached=True, attachError=None)
    assert plane.reasons() == ["SuccessfulAttachVolume"]
    unique = "kubernetes.io/csi/disk.test^disk"
    assert plane.status("no", "a")["volumesAttached"] == [{"name": unique, "devicePath": ""}]
    plane.report("no", "a", volumesInUse=[unique])
    plane.add_pod("second", nodeName="b", volumes=mounts("web"))
    assert plane.events() == [
        'Warning FailedAttachVolume: Multi-Attach error for volume "web" Volume is already used by pod(s) first'
    ]
    plane.remove_pod("first")
    plane.start("attachdetach")
    plane.advance(355)
    assert attached() == ["a"]
    plane.advance(16)
    assert attached() == ["b"]
    assert "volumesAttached" not in plane.status("no", "a")
    plane.delete("no", "b")
    plane.remove_pod("second")
    assert attached() == []


def test_an_ephemeral_volume_gets_a_claim_of_its_own_which_may_grow(plane):
    plane.start("ephemeral-volume", "persistentvolume-expander")
    plane.create("sc", provisioner="disk.test", allowVolumeExpansion=True)
    plane.create("pvc", "web-v", spec=claim_spec())
    plane.add_pod(
        volumes=[{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": claim_spec(storageClassName="web")}}}]
    )
    plane.advance(10)
    plane.patch("pvc", "web-v", metadata={"finalizers": None})
    plane.delete("pvc", "web-v")
    plane.report("pvc", "web-v", phase="Bound", capacity={"storage": "2Gi"})
    plane.change("pvc", "web-v", **claim_spec("2Gi"))
    assert plane.reasons() == ["Warning FailedBinding"]
    plane.change("pvc", "web-v", **claim_spec("3Gi"))
    assert plane.reasons() == ["ExternalExpanding"]
    plane.patch("pvc", "web-v", metadata={"labels": {"a": "b"}})
    assert plane.events() == []


def test_a_volume_is_not_emptied_under_a_pod_that_outlived_its_claim(plane):
    plane.start(BINDER)
    plane.add_pod(nodeName="a", volumes=mounts("gone"))
    spec = volume_spec(csi=None, hostPath={"path": str(plane.directory)}, persistentVolumeReclaimPolicy="Recycle")
    plane.create("pv", spec=spec | {"claimRef": {"namespace": "default", "name": "gone", "uid": "1"}})
    assert plane.names("po") == ["web"]
    assert plane.events() == ["VolumeFailedRecycle: Volume is used by pods: default/web"]
    plane.report("po", phase="Succeeded")
    plane.advance(15)
    assert plane.names("po") == ["recycler-for-web", "web"]
