"""A lost node and its pods when the cluster's clock skips time."""

from typing import Any

from kubette.apimachinery import timestamps
from kubette.kube_controller_manager.node_lifecycle import plan as lifecycle
from kubette.kube_controller_manager.taint_eviction import plan as eviction

NOW = 1_800_000_000.0
LEASE = {"spec": {"renewTime": "1"}}


def node(ready: str) -> dict[str, Any]:
    return {
        "metadata": {"name": "a"},
        "status": {"conditions": [{"type": "Ready", "status": ready, "lastHeartbeatTime": "1"}]},
    }


def test_skipped_time_is_silence_and_being_called_unknown_is_no_sign_of_life() -> None:
    heard = lifecycle.observe(None, node("True"), LEASE, 100.0, NOW, lead_s=7.0)
    assert not lifecycle.is_silent(node("True"), heard, 50, 60, 120.0, skipped_s=29)
    assert lifecycle.is_silent(node("True"), heard, 50, 60, 120.0, skipped_s=31)
    still = lifecycle.observe(heard, node("Unknown"), LEASE, 120.0, NOW, lead_s=307.0)
    assert (still.probed_at, still.lead_s) == (100.0, 7.0)
    back = lifecycle.observe(still, node("Unknown"), {"spec": {"renewTime": "2"}}, 130.0, NOW, lead_s=307.0)
    assert (back.probed_at, back.lead_s) == (130.0, 307.0)


def test_a_pod_is_unwelcome_since_the_taint_or_since_it_came_whichever_was_later() -> None:
    def since(created_ago_s: float, taint: dict[str, str]) -> float:
        return eviction.unwelcome_since(
            {"metadata": {"creationTimestamp": timestamps.format_time(NOW - created_ago_s)}}, [taint], NOW
        )

    dated = {"timeAdded": timestamps.format_time(NOW - 300)}
    assert (since(1000, dated), since(10, dated), since(1000, {})) == (NOW - 300, NOW - 10, NOW)
