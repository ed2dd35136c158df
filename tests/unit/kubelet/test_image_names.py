"""What the name of an image stands for."""

from kubette.kubelet.containers import images


def test_image_names() -> None:
    assert [images.with_tag(n) for n in ("nginx", "nginx:1", "a.b:5000/nginx", "n@sha256:0")] == [
        "nginx:latest",
        "nginx:1",
        "a.b:5000/nginx:latest",
        "n@sha256:0",
    ]
