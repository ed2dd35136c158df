"""The kubelet refuses a static pod with a common mistake, in upstream's words."""

import pytest

from kubette.kubelet.sources import static_pods


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        ({"command": ["sleep", 9]}, "number into Go struct field Container.spec.containers.command of type string"),
        ({"volumeMounts": [{"name": "a", "mountPath": "/a"}]}, 'volumeMounts[0].name: Not found: "a"'),
        ({"imagePullPolicy": "never"}, 'imagePullPolicy: Unsupported value: "never"'),
        ({"resources": {"limits": {"memory": "1GB"}}}, "couldn't parse as pod("),
    ],
)
def test_a_mistake_in_a_container_is_named(mistake: dict, words: str) -> None:
    document = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "web", "image": "nginx", **mistake}]}}
    with pytest.raises(static_pods.InvalidManifest) as refused:
        static_pods.from_manifest(document, "/web.yaml", "node01", "now")
    assert words in str(refused.value)
