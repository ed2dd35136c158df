"""The causes that the page and a rehearsal give for a pod that no node takes."""

import pytest

from kubette.api import drains


@pytest.mark.parametrize(
    ("reason", "label"),
    [
        ("2 node(s) didn't match PersistentVolume's node affinity", "a local volume"),
        ("2 node(s) had volume node affinity conflict", "a local volume"),
        ("2 Insufficient cpu", "no room"),
        ("2 node(s) didn't match Pod's node affinity/selector", "its placement rules"),
    ],
)
def test_the_cause_follows_from_the_schedulers_message_without_its_part_on_preemption(reason, label):
    message = f"0/2 nodes are available: {reason}. preemption: 0/2 nodes are available: 2 Insufficient memory."
    cause = drains.of_unscheduled(message, is_tied=False)
    assert cause.label == label
    assert cause.text.endswith(f"(0/2 nodes are available: {reason}).")
