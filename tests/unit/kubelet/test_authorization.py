"""Who asks the kubelet, and for which right."""

from kubette.kubelet.serving.authorization import subresources, user_of_certificate


def test_paths_map_to_subresources_by_release() -> None:
    assert subresources("/stats/summary", False) == ["stats"]
    assert subresources("/metrics/cadvisor", False) == ["metrics"]
    assert subresources("/containerLogs/a/b/c", True) == ["proxy"]
    assert subresources("/pods", False) == ["proxy"]
    assert subresources("/pods", True) == ["pods", "proxy"]


def test_a_certificate_names_its_user() -> None:
    user = user_of_certificate(
        {"subject": ((("organizationName", "system:masters"),), (("commonName", "kube-apiserver-kubelet-client"),))}
    )
    assert (user.name, user.groups) == ("kube-apiserver-kubelet-client", ("system:masters", "system:authenticated"))
