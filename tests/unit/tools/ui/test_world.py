"""The world that the page shows: its past, and the marks on its time line."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from kubette.api.releases import NEWEST_MINOR
from kubette.tools.ui import summaries
from kubette.tools.ui.things import Deployment, Lease, Member, Pod, Stale
from kubette.tools.ui.world import World

CHANGES = st.lists(st.tuples(st.sampled_from("abc"), st.none() | st.integers(0, 3)), max_size=30)


def then(world: World, time: float) -> dict[str, Any]:
    return {key: thing for key, thing in {**world.things, **world.at(time)[0]}.items() if thing is not None}


def valued(name, value):
    return Stale(name=name, since=value, why="", is_late=False)


def pod(**status: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"nodeName": "node01", "containers": [{"name": "web"}], "initContainers": [{"name": "first"}]},
        "status": status,
    }


@given(CHANGES, st.integers(1, 40))
def test_every_moment_since_the_past_begins_is_as_it_was(
    changes: list[tuple[str, int | None]], changes_max: int
) -> None:
    world, moments = World(0.0, changes_max), {0.0: ({}, 1)}
    world.revision = 1
    for time, (key, value) in enumerate(changes, 1):
        if value is None:
            world.remove(f"stale/{key}", time, revision=time)
        else:
            world.put(valued(key, value), time, revision=time)
        moments[time + 0.5] = dict(world.things), world.revision
    for time, (things, revision) in moments.items():
        if time >= world.begins:
            assert (then(world, time), world.at(time)[1]) == (things, revision)


def test_steps_pass_every_change_also_of_one_instant_and_no_counter() -> None:
    world = World(10.0)
    for value in (1, 2, 3):
        world.put(valued("a", value), 11.0)
    world.put(valued("counter", 1), 12.0, is_counting=True)
    time: float | None = float("inf")
    seen = []
    for step in (-1, -1, -1, -1, 1, 1, 1):
        assert time is not None
        time = world.neighbour(time, step)
        assert time is not None
        seen.append(then(world, time).get("stale/a", valued("a", None)).since)
    assert seen == [2, 1, None, None, 1, 2, 3]
    assert world.neighbour(time, 1) is None


def test_what_the_first_list_finds_is_no_news_and_what_a_later_one_finds_is() -> None:
    def deployment(image: str, replicas: int = 1) -> dict[str, Any]:
        spec = {"replicas": replicas, "template": {"spec": {"containers": [{"image": image}]}}}
        return {
            "deployment/default/web": summaries.of(
                Deployment, {"metadata": {"name": "web", "namespace": "default"}, "spec": spec}, NEWEST_MINOR
            )
        }

    world = World(0.0)
    for time, things in enumerate((deployment("nginx:1"), deployment("nginx:2"), deployment("nginx:2", 3), {}), 1):
        world.replace(Deployment, things.values(), time)
    assert [mark.text for mark in world.marks] == [
        "deployment/web rolls out nginx:2",
        "deployment/web is scaled from 1 to 3",
    ]
    assert then(world, 0.0) == deployment("nginx:1")
    assert not world.things


def test_a_leader_that_was_silent_for_a_moment_was_not_elected() -> None:
    world = World(0.0)
    for time, (role, term) in enumerate(
        (("follower", 2), ("leader", 3), ("silent", 3), ("leader", 3), ("silent", 3), ("leader", 5))
    ):
        world.put(Member(name="cp", role=role, term=term), time)
    assert [mark.text for mark in world.marks] == ["cp leads etcd in term 3", "cp leads etcd in term 5"]


def test_a_pod_is_summed_up_by_what_holds_it_back() -> None:
    unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes"}
    completed = {"name": "web", "state": {"terminated": {"exitCode": 0, "reason": "Completed"}}}
    cases = [
        (pod(phase="Running", conditions=[{"type": "Ready", "status": "True"}]), "Running", "ok"),
        (pod(phase="Running"), "Running", "waiting"),
        (pod(phase="Succeeded", containerStatuses=[completed]), "Completed", "done"),
        (pod(phase="Running", containerStatuses=[completed]), "Completed", "waiting"),
        (pod(phase="Failed", reason="Evicted"), "Evicted", "failing"),
        (pod(phase="Pending", conditions=[unschedulable]), "Unschedulable", "failing"),
        (
            pod(containerStatuses=[{"name": "web", "state": {"waiting": {"reason": "ContainerCreating"}}}]),
            "ContainerCreating",
            "waiting",
        ),
        (
            pod(initContainerStatuses=[{"name": "first", "state": {"terminated": {"exitCode": 2}}}]),
            "Init:ExitCode:2",
            "failing",
        ),
        (pod(initContainerStatuses=[{"name": "first", "state": {"running": {}}}]), "Init:0/1", "waiting"),
    ]
    assert [(one.status, one.health) for one in (summaries.of(Pod, obj, NEWEST_MINOR) for obj, *_ in cases)] == [
        tuple(said) for _, *said in cases
    ]


def test_a_moment_before_etcds_history_was_replaced_has_no_revision() -> None:
    world = World(0.0)
    world.put(valued("a", 1), 1.0, revision=900)
    world.rewind(500, 2.0)
    world.put(valued("a", 2), 3.0, revision=510)
    assert [world.at(time)[1] for time in (1.5, 2.5, 3.5)] == [0, 500, 510]


def test_a_quiet_moment_has_its_own_revision_and_not_that_of_the_last_change():
    world = World(0.0)
    world.advance(100, 0.5)
    world.put(valued("a", 1), 1.0, revision=101)
    for time in range(2, 400, 2):
        world.advance(100 + time, time)
    assert [world.at(time)[1] for time in (0.0, 1.5, 201.0, 999.0)] == [100, 101, 300, 498]
    assert world.neighbour(1.0, 1) is None


def test_an_api_servers_own_lease_is_no_election() -> None:
    world = World(0.0)
    for name, labels in (
        ("apiserver-x", {"apiserver.kubernetes.io/identity": "kube-apiserver"}),
        ("kube-scheduler", {}),
    ):
        lease = {"metadata": {"name": name, "labels": labels}, "spec": {"holderIdentity": "controlplane_1"}}
        world.put(summaries.of(Lease, lease, NEWEST_MINOR), 1.0)
    assert [mark.text for mark in world.marks] == ["kube-scheduler on controlplane leads"]
