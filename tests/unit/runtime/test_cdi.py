"""A CDI device that cannot be given is refused with the reason."""

import json
from pathlib import Path
from typing import Any

import pytest

from kubette.cri import api_pb2
from kubette.runtime.errors import CriError
from kubette.runtime.launch import cdi, hooks


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("a.test/gpu=absent", "unresolvable CDI devices a.test/gpu=absent"),
        ("a.test/gpu=hooked", 'invalid hook name "never"'),
        ("a.test/gpu=cached", "does not support intelRdt"),
        ("a.test/gpu=incomplete", "'hostPath' is missing"),
    ],
)
def test_a_bad_specification_affects_only_its_own_devices(
    name: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cdi, "DIRECTORIES", (tmp_path,))
    devices = [
        {"name": "hooked", "containerEdits": {"hooks": [{"hookName": "never", "path": "/bin/true"}]}},
        {"name": "cached", "containerEdits": {"intelRdt": {"closID": "a"}}},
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


@pytest.mark.parametrize(
    ("hook", "message"),
    [
        ({"path": "/absent"}, "fork/exec /absent: no such file or directory"),
        pytest.param(
            {"path": "/bin/sleep", "args": ["sleep", "1000"], "timeout": 1},
            "hook ran past specified timeout of 1.0s",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_a_hook_that_is_missing_or_hangs_names_its_device(hook: dict[str, Any], message: str, tmp_path: Path) -> None:
    spec: dict[str, Any] = {}
    hooks.add(spec, [hooks.checked({"hookName": "poststop", **hook}, "a.test/gpu=0")], "id", tmp_path)
    with pytest.raises(hooks.HookError) as raised:
        hooks.run_poststop(spec)
    assert str(raised.value) == f"error running poststop hook #0: {message} (CDI device a.test/gpu=0)"


def _inject(directory, config, *edits, has_own_users=False):
    devices = [{"name": number, "containerEdits": one} for number, one in enumerate(edits)]
    document = {"kind": "gpu", "devices": devices, "containerEdits": {"env": ["COMMON=1"]}}
    (directory / "a.json").write_text(json.dumps(document))
    cdi.inject(config, [f"gpu={device['name']}" for device in devices], directory, has_own_users, (directory,))


def test_common_edits_apply_once_and_a_devices_mount_replaces_the_pods(tmp_path):
    config = api_pb2.ContainerConfig(mounts=[{"container_path": "/a"}, {"container_path": "/b"}])
    mount = {"containerPath": "/a", "hostPath": str(tmp_path), "type": "any", "options": ["ro", "bind"]}
    node = {"path": "/dev/null", "type": "c", "major": 1, "minor": 3, "permissions": "r"}
    _inject(tmp_path, config, {"mounts": [mount]}, {"deviceNodes": [node], "additionalGids": [0, 5]})
    assert config == api_pb2.ContainerConfig(
        envs=[{"key": "COMMON", "value": b"1"}],
        mounts=[{"container_path": "/b"}, {"container_path": "/a", "host_path": str(tmp_path), "readonly": True}],
        devices=[{"container_path": "/dev/null", "host_path": "/dev/null", "permissions": "r"}],
        linux={"security_context": {"supplemental_groups": [5]}},
    )


def test_an_edit_that_cannot_be_made_is_refused(tmp_path):
    hook = {"hookName": "prestart", "path": "/hook"}
    for edits, message in (
        ({"env": ["A"]}, 'invalid environment variable "A"'),
        ({"mounts": [{"type": "tmpfs"}]}, "mounts of type tmpfs"),
        ({"mounts": [{"hostPath": f"{tmp_path}/gone", "containerPath": "/a"}]}, "No such file"),
        ({"hooks": [hook | {"path": "hook"}]}, "is not absolute"),
        ({"hooks": [hook | {"env": ["=a"]}]}, '"=a" of a hook'),
        ({"hooks": [hook]}, "does not run with hostUsers: false"),
    ):
        with pytest.raises(CriError, match=message):
            _inject(tmp_path, api_pb2.ContainerConfig(), edits, has_own_users=True)
