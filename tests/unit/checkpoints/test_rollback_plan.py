"""Which writes take etcd back to a checkpoint, and which differences on a machine no write can undo."""

import json

import pytest

from kubette.tools.checkpoints import facts, faults, new_pods
from kubette.tools.key_space.keys import Entry, KeySpace, Plan, Write, differs_only_in_status

SPACE = KeySpace("/registry")
CONTAINER = "file /var/lib/containerd/snapshots/" + "a" * 64
POD = "file /var/lib/kubelet/pods/old"


def entry(kind, created=1, metadata=None, **fields):
    obj = {"kind": kind, "metadata": {"namespace": "default", "name": "it", "uid": "1", **(metadata or {})}, **fields}
    return Entry(json.dumps(obj).encode(), created, 0)


def pod(created=1, node="node01", **fields):
    return entry("Pod", created, **{"spec": {"nodeName": node}} | fields)


def plan(wanted, present):
    def under_prefix(entries):
        return {f"/registry/{key}".encode(): value for key, value in entries.items()}

    return SPACE.plan(under_prefix(wanted), under_prefix(present), now=0.0)


def shown(writes):
    return [f"{'delete' if write.value is None else 'put'} {SPACE.shown(write.key)}" for write in writes]


def test_the_controller_may_rename_the_slices_of_a_service_whose_pods_are_replaced():
    def slice_of(uid):
        return entry("EndpointSlice", metadata={"ownerReferences": [{"uid": uid, "controller": True}]})

    def key(name):
        return f"/registry/endpointslices/default/{name}".encode()

    service = {b"/registry/services/specs/default/it": entry("Service")}
    wanted = service | {key("deleted-again"): slice_of("1"), key("not-restored-yet"): slice_of("1")}
    present = {key("new"): slice_of("1"), key("of-a-new-service"): slice_of("2"), key("own"): entry("EndpointSlice")}
    accepted = new_pods.controllers_slices(SPACE, wanted, service | present, undone={key("deleted-again")})
    assert accepted == {key("deleted-again"): None, key("new"): slice_of("1")}


def test_owners_go_before_their_pods_and_namespaces_after_their_contents():
    present = {
        "pods/a/web": pod(created=4),
        "replicasets/a/web": entry("ReplicaSet", 3),
        "deployments/a/web": entry("Deployment", 2),
        "namespaces/a": entry("Namespace", 1),
    }
    planned = plan({}, present)
    assert shown(planned.first) == ["delete deployments/a/web", "delete replicasets/a/web", "put pods/a/web"]
    assert shown(planned.second) == ["delete pods/a/web", "delete namespaces/a"]
    assert json.loads(planned.first[-1].value)["metadata"]["deletionGracePeriodSeconds"] == 0


@pytest.mark.parametrize(
    ("now", "first"),
    [
        (None, []),
        (entry("ConfigMap", data={"a": "b"}), []),
        (Entry(b"k8s:enc:aescbc:v1:\xff", 1, 0), []),
        (entry("ConfigMap", metadata={"uid": "2"}), ["delete configmaps/default/it"]),
        (entry("ConfigMap", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"}), ["delete configmaps/default/it"]),
    ],
)
def test_an_object_gets_its_old_value_and_is_deleted_first_if_no_update_could_do_that(now, first):
    before = entry("ConfigMap")
    planned = plan({"configmaps/default/it": before}, {"configmaps/default/it": now} if now else {})
    assert shown(planned.first) == first
    assert planned.second == [Write(b"/registry/configmaps/default/it", before.value)]


def test_signs_of_life_are_left_alone():
    def state(time):
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": time}
        return {
            "leases/a/b": entry("Lease", spec={"holderIdentity": time, "renewTime": time}),
            "minions/a": entry("Node", status={"conditions": [ready]}),
            "pods/a/b": pod(status={"conditions": [ready], "containerStatuses": [{"containerID": time}]}),
            f"masterleases/{time}": entry("Endpoints"),
        }

    assert plan(state("1"), state("2")) == Plan()


@pytest.mark.parametrize(
    ("key", "before", "after"),
    [
        ("minions/a", entry("Node", spec={}), entry("Node", spec={"unschedulable": True})),
        ("leases/a/b", entry("Lease", spec={}), entry("Lease", spec={"holderIdentity": "test"})),
        ("pods/a/b", pod(), pod(metadata={"labels": {"a": "b"}})),
        ("pods/a/b", pod(), pod(status={"conditions": [{"type": "example.com/gate"}]})),
    ],
)
def test_other_changes_of_the_same_objects_are_undone(key, before, after):
    assert shown(plan({key: before}, {key: after}).second) == [f"put {key}"]


def test_a_status_is_told_from_the_rest_of_an_object():
    before = entry("Widget", spec=1, status=1)
    assert differs_only_in_status(before, entry("Widget", metadata={"managedFields": []}, spec=1, status=2))
    assert not differs_only_in_status(before, entry("Widget", spec=2, status=2))


def test_a_pod_that_was_pending_is_made_anew():
    planned = plan({"pods/a/b": pod(node="")}, {"pods/a/b": pod()})
    assert shown([*planned.first, *planned.second]) == ["delete pods/a/b", "put pods/a/b"]


@pytest.mark.parametrize(
    ("present", "obstacle"),
    [
        ({}, "pod default/it was deleted"),
        ({"pods/a/b": pod(metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})}, "pod default/it was deleted"),
        ({"pods/a/b": pod(spec={"nodeName": "node01", "containers": []})}, "the spec of pod default/it has changed"),
    ],
)
def test_no_write_brings_a_running_pod_back(present, obstacle):
    assert plan({"pods/a/b": pod()}, present) == Plan(obstacle=obstacle)


@pytest.mark.parametrize(
    ("thing", "may_pass"),
    [
        ("file /etc/motd", False),
        (f"{POD}/volumes/cache/new", False),
        (f"{CONTAINER}/upper/new", False),
        ("file /var/local-path-provisioner/old/new", False),
        ("file /var/local-path-provisioner/new/data", True),
        ("file /var/lib/kubelet/pods/new/etc-hosts", True),
        ("process sleep (pid 9)", True),
    ],
)
def test_only_what_belongs_to_a_new_pod_or_volume_may_go_by_itself(thing, may_pass):
    before = dict.fromkeys([POD, CONTAINER, "file /var/local-path-provisioner/old"], "")
    assert list(facts.differences(before, {**before, thing: ""})) == [(f"{thing} is new", may_pass)]


def test_the_runtime_may_keep_what_it_has_made_for_a_machines_first_pod():
    after = dict.fromkeys(["file /var/lib/containerd/snapshots", "file /run/netns", CONTAINER], "")
    assert list(facts.differences({}, after)) == [(f"{CONTAINER} is new", True)]


def test_a_container_may_be_collected_but_not_lose_a_file():
    before = {CONTAINER: "", f"{CONTAINER}/upper/file": ""}
    assert list(facts.differences(before, {})) == []
    assert list(facts.differences(before, {CONTAINER: ""})) == [(f"{CONTAINER}/upper/file is gone", False)]


def test_a_sandbox_that_has_stopped_may_yet_be_removed():
    record = "file /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes/" + "b" * 64
    state = "file /run/containerd/io.containerd.grpc.v1.cri/sandboxes/" + "b" * 64
    before = {record: "", f"{record}/status": "ready", state: "", f"{state}/shm": ""}
    after = {record: "", f"{record}/status": "stopped", state: ""}
    assert list(facts.differences(before, after)) == [
        (f"{record}/status has changed", True),
        (f"{state}/shm is gone", True),
    ]


def fault(command, healed_at):
    hit = {"id": 1, "event": "hit", "time": 100.0, "fault": command.split()[0], "command": command}
    return [hit, {**hit, "event": "healed", "time": healed_at}]


@pytest.mark.parametrize(
    ("command", "healed_at", "obstacle"),
    [
        ("pause kube-scheduler", 109.0, ""),
        ("disk node01 slow", 109.0, ""),
        ("partition node01", 101.0, ""),
        ("partition node01", 109.0, '"partition node01" lasted longer than 3 s'),
        ("disk controlplane flip", 100.0, '"disk controlplane flip" cannot be undone'),
    ],
)
def test_healing_is_enough_unless_a_fault_has_lasting_effects(command, healed_at, obstacle):
    assert faults.obstacle(fault(command, healed_at), now=110.0) == obstacle


def test_lost_packets_are_awaited_for_as_long_as_their_fault_lasted():
    assert faults.recovered_at(fault("link node01", 102.0), now=102.5) == 104.0


@pytest.mark.parametrize(("started", "renewed", "is_back"), [(10, 11, True), (9, 11, False), (10, 9, False)])
def test_statuses_from_before_a_boot_do_not_count(started, renewed, is_back):
    container = {"state": {"running": {"startedAt": f"1970-01-01T00:00:{started:02}Z"}}}
    status = {"conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [container]}
    lease = entry("Lease", spec={"renewTime": f"1970-01-01T00:00:{renewed:02}.000000Z"})
    present = {
        b"/registry/pods/a/it": pod(status=status),
        b"/registry/leases/kube-system/kube-controller-manager": lease,
    }
    assert SPACE.has_restarted(present, 10.5, ["1"], has_leaders=True) == is_back


def test_in_a_copy_a_deleted_pod_comes_back_and_a_status_is_restored():
    wanted = {b"/registry/pods/default/a": pod(1), b"/registry/pods/default/b": pod(2, status={"phase": "Running"})}
    present = {b"/registry/pods/default/b": pod(2, status={"phase": "Failed"})}
    made = KeySpace("/registry", runs_pods=False).plan(wanted, present, now=0.0)
    assert shown(made.second) == ["put pods/default/a", "put pods/default/b"]
