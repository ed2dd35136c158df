"""A CDI device that cannot be given is refused with the reason."""

import json
from pathlib import Path

import pytest

from kubette.cri import api_pb2
from kubette.runtime import cdi
from kubette.runtime.errors import CriError


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("a.test/gpu=absent", "unresolvable CDI devices a.test/gpu=absent"),
        ("a.test/gpu=hooked", "does not support hooks"),
        ("a.test/gpu=incomplete", "'hostPath' is missing"),
    ],
)
def test_a_bad_specification_affects_only_its_own_devices(
    name: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cdi, "DIRECTORIES", (tmp_path,))
    devices = [
        {"name": "hooked", "containerEdits": {"hooks": [{"hookName": "createContainer", "path": "/bin/true"}]}},
        {"name": "incomplete", "containerEdits": {"mounts": [{"containerPath": "/x"}]}},
    ]
    (tmp_path / "a.json").write_text(json.dumps({"kind": "a.test/gpu", "devices": devices}))
    (tmp_path / "broken.json").write_text("[")
    (tmp_path / "b.yaml").write_text("{kind: b.test/gpu, devices: [{name: good, containerEdits: {env: [A=b=c]}}]}")
    config = api_pb2.ContainerConfig()
    cdi.inject(config, ["b.test/gpu=good"], tmp_path)
    assert [(pair.key, pair.value) for pair in config.envs] == [("A", b"b=c")]
    with pytest.raises(CriError, match=message):
        cdi.inject(config, [name], tmp_path)
