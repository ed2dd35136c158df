"""The default storage: what a claim gets, what goes with it, and that nothing on the host is touched but a machine's
own directories.
"""

import dataclasses
import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery.objects import Object
from kubette.machines import attachments, layout, spec
from kubette.machines.gateway.local_path import folders, plan, settings

CLASS: Object = {
    "metadata": {"name": "standard"},
    "provisioner": plan.PROVISIONER,
    "reclaimPolicy": "Delete",
    "volumeBindingMode": "WaitForFirstConsumer",
}
NODE: Object = {
    "metadata": {"name": "node01", "labels": {"kubernetes.io/hostname": "node01"}},
    "status": {"addresses": [{"type": "InternalIP", "address": "192.168.56.12"}]},
}
HAS_HOSTNAME = {"key": "kubernetes.io/hostname", "operator": "Exists"}
EVERY_NODE = {"required": {"nodeSelectorTerms": [{"matchExpressions": [HAS_HOSTNAME]}]}}


def claim(size: str = "1Gi", annotations: dict[str, str] | None = None, **more: Any) -> Object:
    marks = {
        "volume.kubernetes.io/storage-provisioner": plan.PROVISIONER,
        "volume.kubernetes.io/selected-node": "node01",
        **(annotations or {}),
    }
    metadata = {"name": "data", "namespace": "shop", "uid": "1234", "annotations": marks}
    return {
        "metadata": metadata,
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **more},
    }


def with_parameters(**parameters: str) -> Object:
    return {**CLASS, "parameters": parameters}


def released(volume: Object) -> Object:
    return {**volume, "status": {"phase": "Released"}}


def test_a_claim_is_served_when_the_scheduler_has_chosen_a_node() -> None:
    wanted = claim()
    assert plan.is_ours(wanted)
    assert plan.is_due(wanted, CLASS)
    wanted["metadata"]["annotations"].pop("volume.kubernetes.io/selected-node")
    assert not plan.is_due(wanted, CLASS)
    assert plan.is_due(wanted, {**CLASS, "volumeBindingMode": "Immediate"})
    assert not plan.is_ours(claim(volumeName="mine"))


def test_the_volume_is_a_folder_on_the_node_and_says_so() -> None:
    volume = plan.volume_for(claim(), CLASS, NODE)
    assert volume["metadata"]["name"] == "pvc-1234"
    assert volume["spec"]["local"] == {"path": "/var/local-path-provisioner/pvc-1234_shop_data"}
    assert volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"][0]["matchExpressions"][0]["values"] == [
        "node01"
    ]
    assert volume["spec"]["claimRef"]["uid"] == "1234"
    assert plan.folder_of(volume) == ("node01", ("pvc-1234_shop_data",))


def test_another_class_or_an_annotation_gives_a_host_path_as_upstream_does() -> None:
    own = {**CLASS, "metadata": {"name": "own"}}
    wanted = {"path": "/var/local-path-provisioner/pvc-1234_shop_data", "type": "DirectoryOrCreate"}
    assert plan.volume_for(claim(), own, NODE)["spec"]["hostPath"] == wanted
    assert plan.volume_for(claim(annotations={"volumeType": "hostPath"}), CLASS, NODE)["spec"]["hostPath"] == wanted
    assert "local" in plan.volume_for(claim(annotations={"volumeType": "local"}), own, NODE)["spec"]
    shared = plan.volume_for(claim(accessModes=["ReadWriteMany"]), own, NODE, settings.SHARED)
    assert "nodeAffinity" not in shared["spec"]
    assert plan.folder_of(shared, plan.base_of(shared, settings.DEFAULT)) == ("", ("pvc-1234_shop_data",))


def configured(**document: Any) -> settings.Settings:
    return settings.of_class({"data": {"config.json": json.dumps(document)}}, "standard")


@pytest.mark.parametrize("mode", ["ReadWriteMany", "ReadOnlyMany"])
@pytest.mark.parametrize("node", [NODE, None])
def test_a_claim_for_many_nodes_needs_a_folder_that_all_machines_share(mode: str, node: Object | None) -> None:
    with pytest.raises(settings.Refused, match="NodePath only supports ReadWriteOnce and ReadWriteOncePod"):
        plan.volume_for(claim(accessModes=["ReadWriteOnce", mode]), CLASS, node)
    volume = plan.volume_for(claim(accessModes=[mode]), CLASS, node, settings.SHARED)
    assert plan.is_in_shared_directory(volume)
    assert volume["spec"]["local"]["path"] == "/var/shared-volumes/pvc-1234_shop_data"
    assert volume["spec"]["nodeAffinity"] == EVERY_NODE
    assert plan.folder_of(volume, plan.base_of(volume, settings.DEFAULT)) == ("", ("pvc-1234_shop_data",))


def test_a_claim_with_a_selector_gets_no_folder_on_a_node() -> None:
    with pytest.raises(settings.Refused, match="Selector is not supported"):
        plan.volume_for(claim(selector={"matchLabels": {"disk": "fast"}}), CLASS, NODE)


def test_the_config_map_says_where_folders_are_made() -> None:
    shared = configured(nodePathMap=[], sharedFileSystemPath="/srv/shared/")
    for mode in ("ReadWriteOnce", "ReadWriteMany"):
        volume = plan.volume_for(claim(accessModes=[mode]), CLASS, NODE, shared)
        assert volume["spec"]["local"]["path"] == "/srv/shared/pvc-1234_shop_data"
        assert volume["spec"]["nodeAffinity"] == EVERY_NODE
    assert plan.base_of(volume, shared) == "/srv/shared"
    with pytest.raises(settings.Refused, match="is not below"):  # Nothing names that directory any more.
        plan.folder_of(volume, plan.base_of(volume, settings.DEFAULT))

    paths = [{"node": "node01", "paths": ["/fast", "/slow"]}]
    by_node = configured(storageClassConfigs={"standard": {"nodePathMap": paths}})
    assert plan.path_of(claim(), CLASS, by_node) == "/fast/pvc-1234_shop_data"
    assert plan.path_of(claim(), with_parameters(nodePath="/slow"), by_node) == "/slow/pvc-1234_shop_data"
    with pytest.raises(settings.Refused, match="config doesn't contain node node02"):
        by_node.base("node02", "")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("{", "cannot read config.json"),
        ("{}", "are unconfigured"),
        ('{"sharedFileSystemPath": "/a", "nodePathMap": [{"node": "n"}]}', "only one is in use"),
        ('{"sharedFileSystemPath": "relative"}', "must start with /"),
        ('{"sharedFileSystemPath": "/srv/.."}', "cannot use root"),
        ('{"sharedFileSystemPath": 5}', "wrong or unsupported sharedFileSystemPath"),
        ('{"setupCommand": "/manager"}', "wrong or unsupported setupCommand"),
        ('{"storageClassConfigs": {"other": {}}}', "no entry for the storage class standard"),
    ],
)
def test_a_wrong_config_map_is_named(text: str, why: str) -> None:
    with pytest.raises(settings.Refused, match=why):
        settings.of_class({"data": {"config.json": text}}, "standard")


def test_a_folder_is_made_in_the_mount_that_the_machine_sees(tmp_path: Path) -> None:
    mounts = (
        attachments.Mount("/home/a", "/srv"),
        attachments.Mount("/home/b", "/srv/b"),
        attachments.Mount("/home/c", "/c", True),
    )
    cluster = dataclasses.replace(spec.plan("kubette", 1, 1, "v1.37.0"), mounts=mounts)
    cluster_dir = layout.Layout(tmp_path)

    def on_host(base: str) -> tuple[Path, str]:
        return folders.on_host(cluster_dir, cluster, cluster.machines[-1], base)

    assert on_host(settings.BASE) == (cluster_dir.machine_root("node01"), settings.BASE)
    assert on_host(spec.SHARED_VOLUMES) == (cluster_dir.shared_volumes, "")
    assert on_host("/srv/big") == (Path("/home/a"), "/big")
    assert on_host("/srv/b/volumes") == (Path("/home/b"), "/volumes")
    with pytest.raises(OSError, match="Read-only file system"):
        on_host("/c/volumes")


def test_a_class_can_name_the_folder() -> None:
    pattern = "{{ .PVC.Namespace }}/{{ .PVC.Name }}/{{.PVName}}"
    assert plan.path_of(claim(), with_parameters(pathPattern=pattern)) == f"{settings.BASE}/shop/data/pvc-1234"


@pytest.mark.parametrize(
    ("wanted", "storage_class", "node", "why"),
    [
        (claim(volumeMode="Block"), CLASS, NODE, "does not support block volume provisioning"),
        (
            claim(dataSource={"kind": "VolumeSnapshot", "name": "monday"}),
            CLASS,
            NODE,
            'cannot fill a volume from VolumeSnapshot "monday"',
        ),
        (claim(), {**CLASS, "mountOptions": ["noatime"]}, NODE, "Mount options are not supported by the provisioner"),
        (claim(), CLASS, None, "configuration error, no node was specified"),
        (claim(), with_parameters(nodePath="/data"), NODE, "config doesn't contain path /data on node node01"),
        (claim(), with_parameters(pathPattern="{{ .PVC.Name }}"), NODE, "pathPattern must start with"),
        (
            claim(),
            with_parameters(pathPattern="{{ .PVC.Namespace }}/{{ .PVC.Name }}/../../x"),
            NODE,
            "contains invalid references",
        ),
        (claim(), with_parameters(pathPattern="{{ .Nobody }}"), NODE, "has not all that it names"),
        (claim(annotations={"volumeType": "nfs"}), CLASS, NODE, '"nfs" is not a recognised volume type'),
    ],
)
def test_what_cannot_be_provided_is_said(wanted: Object, storage_class: Object, node: Object | None, why: str) -> None:
    with pytest.raises(settings.Refused, match=why.replace("(", r"\(")):
        plan.volume_for(wanted, storage_class, node)


def test_a_folder_goes_only_when_its_claim_has_gone_and_the_class_says_delete() -> None:
    volume = plan.volume_for(claim(), CLASS, NODE)
    assert not plan.is_to_go({**volume, "status": {"phase": "Bound"}})
    assert plan.is_to_go(released(volume))
    assert not plan.is_to_go(released(plan.volume_for(claim(), {**CLASS, "reclaimPolicy": "Retain"}, NODE)))
    foreign = released(volume)
    assert not plan.is_to_go({**foreign, "metadata": {**foreign["metadata"], "annotations": {}}})


def test_a_volume_that_is_deleted_before_its_claim_still_takes_its_folder_along() -> None:
    volume = plan.volume_for(claim(), CLASS, NODE)
    volume["metadata"] |= {
        "deletionTimestamp": "2030-01-01T00:00:00Z",
        "finalizers": ["kubernetes.io/pv-protection", plan.FINALIZER],
    }
    assert not plan.is_to_go({**volume, "status": {"phase": "Bound"}})
    assert plan.is_to_go(released(volume))
    volume["metadata"]["finalizers"] = []
    assert not plan.is_to_go(released(volume))


def test_a_volume_is_held_as_long_as_its_policy_is_delete() -> None:
    volume = {**plan.volume_for(claim(), CLASS, NODE), "status": {"phase": "Bound"}}
    assert plan.finalizers(volume) == [plan.FINALIZER]
    volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain"
    assert plan.finalizers(volume) == []
    volume["metadata"]["finalizers"] = []
    volume["spec"]["persistentVolumeReclaimPolicy"] = "Delete"
    assert plan.finalizers(volume) == [plan.FINALIZER]


@pytest.mark.parametrize(
    "path",
    ["/etc", "/var/local-path-provisioner", "/var/local-path-provisioner/", "/var/local-path-provisioner/../log"],
)
def test_a_volume_that_somebody_pointed_elsewhere_is_not_emptied(path: str) -> None:
    volume = plan.volume_for(claim(), CLASS, NODE)
    volume["spec"]["local"]["path"] = path
    with pytest.raises(settings.Refused, match="is not below"):
        plan.folder_of(volume)


def test_a_node_is_found_under_another_name_by_its_address() -> None:
    machines = spec.plan("kubette", 1, 2, "v1.37.0").machines
    found = plan.machine_of({**NODE, "metadata": {"name": "renamed"}}, "renamed", machines)
    assert found is not None
    assert found.name == "node01"
    assert plan.machine_of(None, "node02", machines) == machines[2]
    assert plan.machine_of(None, "gone", machines) is None


def test_a_claim_that_asks_for_more_gets_it() -> None:
    volume = plan.volume_for(claim(), CLASS, NODE)
    bound = {**claim("2Gi"), "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}}}
    assert plan.wants_more(bound, volume)
    meanwhile = plan.growing(bound, "2030-01-01T00:00:00Z")
    assert [one["type"] for one in meanwhile["conditions"]] == ["Resizing"]
    assert meanwhile["allocatedResourceStatuses"] == {"storage": "ControllerResizeInProgress"}
    after = plan.grown({**bound, "status": meanwhile})
    assert after == {"phase": "Bound", "capacity": {"storage": "2Gi"}, "allocatedResources": {"storage": "2Gi"}}
    assert not plan.wants_more({**bound, "status": after}, volume)
    assert not plan.wants_more(bound, None)


def test_folders_are_made_open_and_removed_whole(tmp_path: Path) -> None:
    folders.make(tmp_path, settings.BASE, ("shop", "data"))
    made = tmp_path / "var/local-path-provisioner/shop/data"
    assert made.stat().st_mode & 0o777 == 0o777
    (made / "rows").write_text("1")
    folders.make(tmp_path, settings.BASE, ("shop", "data"))
    assert (made / "rows").exists()
    subprocess.run(["mkdir", "-p", "deep/" + "a/" * 1100], cwd=made, check=True)
    folders.remove(tmp_path, settings.BASE, ("shop", "data"))
    assert not made.exists()
    folders.remove(tmp_path, settings.BASE, ("shop", "data"))


@pytest.mark.parametrize("link", ["var", "var/local-path-provisioner", "var/local-path-provisioner/data"])
def test_a_link_in_a_machine_leads_nowhere(tmp_path: Path, link: str) -> None:
    root, host = tmp_path / "machine", tmp_path / "host"
    for folder in (root, host):
        (folder / "var/local-path-provisioner/data").mkdir(parents=True)
    precious = host / "var/local-path-provisioner/data/precious"
    precious.write_text("")
    target = root / link
    while target.exists():
        for path in sorted(target.rglob("*"), reverse=True):
            path.rmdir()
        target.rmdir()
    target.symlink_to(host / link)
    with pytest.raises(OSError, match="Not a directory|symbolic link"):
        folders.make(root, settings.BASE, ("data", "more") if link.endswith("data") else ("data",))
    with pytest.raises(OSError, match="Not a directory|symbolic link"):
        folders.remove(root, settings.BASE, ("data",))
    assert precious.exists()
