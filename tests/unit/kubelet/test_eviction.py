"""Who has to go when the node runs short, and who because it writes too much."""

import pytest

from kubette.kubelet.decisions import eviction, local_storage

from .builders import container, pod

MIB = 1 << 20


def test_thresholds_are_sizes_or_percentages() -> None:
    signals = {"memory.available": eviction.Signal(50 * MIB, 1 << 30), "nodefs.available": eviction.Signal(20, 100)}
    thresholds = eviction.parse_thresholds(eviction.HARD_DEFAULTS, {}, {}, {})
    assert [one.signal for one in eviction.thresholds_met(thresholds, signals)] == ["memory.available"]


def test_a_threshold_once_met_stays_so_until_enough_is_reclaimed() -> None:
    (threshold,) = eviction.parse_thresholds({"memory.available": "100Mi"}, {}, {}, {"memory.available": "50Mi"})
    signals = {"memory.available": eviction.Signal(120 * MIB, 1 << 30)}
    assert eviction.thresholds_met([threshold], signals) == []
    assert eviction.thresholds_met([threshold], signals, [threshold]) == [threshold]


def test_pressure_lasts_for_the_transition_period() -> None:
    state = eviction.PressureState(300)
    state.observe([eviction.Threshold("memory.available", "1Gi")], 0)
    assert (state.has("MemoryPressure", 299), state.has("MemoryPressure", 300), state.has("DiskPressure", 0)) == (
        True,
        False,
        False,
    )


def test_the_evicted_pod_learns_what_it_used() -> None:
    a_pod = pod(
        container("web", resources={"requests": {"memory": "10Mi"}}),
        container("small", resources={"requests": {"memory": "1Gi"}}),
    )
    text = eviction.message(
        eviction.Threshold("memory.available", "100Mi"), 40 * MIB, a_pod, {"web": 20 * MIB, "small": MIB}
    )
    assert text == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 40Mi. "
        "Container web was using 20Mi, request is 10Mi, has larger consumption of memory. "
    )


@pytest.mark.parametrize(
    ("volumes", "containers", "reason"),
    [
        ({"cache": MIB}, {"web": MIB}, ""),
        ({"cache": MIB + 1}, {}, 'Usage of EmptyDir volume "cache" exceeds the limit "1Mi". '),
        ({}, {"web": 3 * MIB}, "Pod ephemeral local storage usage exceeds the total limit of containers 2Mi. "),
        ({"free": 3 * MIB}, {}, "Pod ephemeral local storage usage exceeds the total limit of containers 2Mi. "),
        ({"memory": 3 * MIB}, {}, ""),
    ],
)
def test_who_writes_more_than_it_may_is_evicted(
    volumes: dict[str, int], containers: dict[str, int], reason: str
) -> None:
    a_pod = pod(
        container("web", resources={"limits": {"ephemeral-storage": "2Mi"}}),
        volumes=[
            {"name": "cache", "emptyDir": {"sizeLimit": "1Mi"}},
            {"name": "free", "emptyDir": {}},
            {"name": "memory", "emptyDir": {"medium": "Memory"}},
        ],
    )
    assert local_storage.is_limited(a_pod)
    assert local_storage.exceeded(a_pod, volumes, containers, 37)[1] == reason


def test_a_container_has_its_own_limit_within_the_pods() -> None:
    limited = {"limits": {"ephemeral-storage": "2Mi"}}
    a_pod = pod(container("web", resources=limited), container("other", resources=limited))
    assert local_storage.exceeded(a_pod, {}, {"web": 3 * MIB}, 37) == (
        "ephemeralcontainerfs.limit",
        'Container web exceeded its local ephemeral storage limit "2Mi". ',
    )
    assert not local_storage.is_limited(pod(volumes=[{"name": "free", "emptyDir": {}}]))


@pytest.mark.parametrize(
    ("resource", "order"),
    [
        ("ephemeral-storage", ["unknown", "big", "small", "important", "within"]),
        ("inodes", ["unknown", "within", "big", "small", "important"]),
        ("pids", ["unknown", "within", "big", "small", "important"]),
    ],
)
def test_pods_are_ranked_by_request_priority_and_use(resource: str, order: list[str]) -> None:
    pods = {
        "within": pod(container("web", resources={"requests": {"ephemeral-storage": "1Gi"}})),
        "important": pod(priority=10),
        "small": pod(),
        "big": pod(),
        "unknown": pod(priority=10),
        "critical": pod(priority=2_000_000_000),
    }
    for name, one in pods.items():
        one["metadata"]["uid"] = name
    usage = {"within": 900, "important": 800, "small": 1, "big": 700, "critical": 1000}
    assert [one["metadata"]["uid"] for one in eviction.rank(pods.values(), resource, usage)] == order


def test_a_percentage_is_shown_as_an_amount_and_inodes_name_no_container() -> None:
    text = eviction.message(eviction.Threshold("nodefs.inodesFree", "5%"), 1024, pod(), {"web": 7}, 30_001)
    assert text == "The node was low on resource: inodes. Threshold quantity: 1500, available: 1024. "


@pytest.mark.parametrize(("amount", "words"), [("-1Gi", "negative"), ("0%", "must be positive"), ("x%", "syntax")])
def test_a_minimum_reclaim_is_validated(amount: str, words: str) -> None:
    with pytest.raises(ValueError, match=words):
        eviction.parse_thresholds({}, {}, {}, {"pid.available": amount})


def test_the_event_names_a_pod_that_has_a_memory_request_of_its_own() -> None:
    found = eviction.annotations(pod(resources={"requests": {"memory": "1Mi"}}), "memory", {"web": 2 * MIB})
    assert (found["offending_pod"], found["offending_pod_usage"]) == ("web", "2Mi")


def test_a_sidecar_must_keep_its_storage_limit_from_1_37_on() -> None:
    limited = {"resources": {"limits": {"ephemeral-storage": "2Mi"}}}
    a_pod = pod(container("web", **limited), init=[container("proxy", restartPolicy="Always", **limited)])
    assert local_storage.exceeded(a_pod, {}, {"proxy": 3 * MIB}, 36) == ("", "")
    assert local_storage.exceeded(a_pod, {}, {"proxy": 3 * MIB}, 37)[0] == "ephemeralcontainerfs.limit"
