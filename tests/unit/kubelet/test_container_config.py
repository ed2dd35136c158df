"""What a security context becomes for the runtime."""

from kubette.kubelet.containers import container_config

from .builders import container, pod


def test_what_a_security_context_asks_for_in_vain_is_named() -> None:
    context = {"seLinuxOptions": {"level": "s0"}, "seccompProfile": {"type": "Unconfined"}, "runAsUser": 5}
    a_pod = pod(
        container("a", securityContext=context),
        container("b"),
        securityContext={"seccompProfile": {"type": "RuntimeDefault"}},
    )
    assert [container_config.without_effect(a_pod, c) for c in a_pod["spec"]["containers"]] == [
        ["seLinuxOptions"],
        ["seccompProfile"],
    ]
