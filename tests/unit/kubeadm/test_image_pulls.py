"""nodeRegistration's imagePullPolicy, beside a runtime that has one image already."""

from pathlib import Path

import pytest

from harness.nodes import fake_cri
from kubette.kubeadm.configuration.config import Local
from kubette.kubeadm.host import container_runtime

KEPT, PULLED = 5, 1  # what the runtime notes


@pytest.mark.parametrize(
    ("policy", "images"),
    [
        ("IfNotPresent", {"there": KEPT, "new": PULLED}),
        ("Always", {"there": PULLED, "new": PULLED}),
        ("Never", {"there": KEPT}),
    ],
)
@pytest.mark.parametrize("serial", [True, False])
async def test_images_are_pulled_by_policy(policy: str, serial: bool, images: dict[str, int], tmp_path: Path) -> None:
    server, runtime = await fake_cri.start(str(tmp_path / "cri.sock"))
    runtime.images["there"] = KEPT
    local = Local(
        "node",
        "192.0.2.1",
        cri_socket=f"unix://{tmp_path}/cri.sock",
        image_pull_policy=policy,
        image_pull_serial=serial,
    )
    try:
        failures = await container_runtime.pull_all(local, ["there", "new", "missing"])
    finally:
        await server.stop(0)
    assert runtime.images == images
    assert ["failed to pull image missing" in text for text in failures] == ([] if policy == "Never" else [True])
