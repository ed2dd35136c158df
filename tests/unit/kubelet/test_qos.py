"""A pod's class of service."""

from kubette.api import qos

from .builders import container, pod


def test_qos_classes() -> None:
    both = {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1", "memory": "1Gi"}}
    assert qos.qos_class(pod(container("a", resources=both))) == "Guaranteed"
    assert qos.qos_class(pod(container("a", resources=both), container("b"))) == "Burstable"
    assert qos.qos_class(pod()) == "BestEffort"
