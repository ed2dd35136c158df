"""Whose log `kubectl logs` gets while a container does not run."""

import pytest

from kubette.kubelet.serving import server

from .builders import pod


def chosen(name="web", **entry):
    return server.log_container(pod() | {"status": {"containerStatuses": [{"name": name, **entry}]}}, "web", False)


def test_the_last_attempt_stands_in_for_one_that_has_no_log():
    last = {"terminated": {"containerID": "containerd://old"}}
    assert chosen(state={"waiting": {"reason": "CrashLoopBackOff"}}, lastState=last) == "old"
    assert chosen(state={"terminated": {"exitCode": 137}}, lastState=last) == "old"


def test_a_container_without_any_attempt_has_no_log():
    with pytest.raises(ValueError, match="is not available"):
        chosen("other")
    with pytest.raises(ValueError, match="is terminated"):
        chosen(state={"terminated": {"exitCode": 137}})
