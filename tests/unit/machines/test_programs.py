"""The programs that a machine has beside the host's."""

import os
import subprocess
from pathlib import Path

import pytest

from kubette.machines.disk import programs


@pytest.fixture(scope="module")
def layer(tmp_path_factory: pytest.TempPathFactory) -> Path:
    target = tmp_path_factory.mktemp("layer")
    programs.write_layer(target)
    return target


def sudo(layer: Path, *words: str) -> tuple[int, str, str]:
    done = subprocess.run([layer / "usr/bin/sudo", *words], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout, done.stderr


def test_a_host_without_apt_gets_our_package_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kubette.machines.packages.real_apt.is_on_host", lambda: False)
    layer = tmp_path / "layer"
    programs.write_layer(layer)
    for name in ("apt", "apt-get", "apt-cache", "apt-mark"):
        assert os.access(layer / "usr/bin" / name, os.X_OK)
    done = subprocess.run([layer / "usr/bin/apt-mark", "--help"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.splitlines()[0]) == (0, "Usage: apt-mark [options] command [package ...]")


def test_the_layer_has_our_programs_and_the_official_kubectl(layer: Path) -> None:
    for name in ("etcdctl", "systemctl"):
        done = subprocess.run([layer / "usr/bin" / name, "--help"], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, "")
        assert name in done.stdout
    with open(layer / "usr/bin/kubectl", "rb") as file:
        assert file.read(4) == b"\x7fELF"
    # The power switch is outside the machine, whose kubette knows only the exercises.
    assert "-m kubette.machines.commands.lab " in (layer / "usr/bin/kubette").read_text()


def test_a_program_replaces_a_link_and_not_what_it_leads_to(tmp_path: Path) -> None:
    theirs = tmp_path / "theirs"
    theirs.write_text("theirs")
    (tmp_path / "etcd").symlink_to(theirs)
    programs.write(tmp_path, ["etcd"])
    assert theirs.read_text() == "theirs"
    assert "from kubette.etcd" in (tmp_path / "etcd").read_text()


@pytest.mark.root
@pytest.mark.parametrize(
    ("words", "code", "output", "error"),
    [
        (("echo", "-n", "a b"), 0, "a b", ""),
        (("-E", "FOO=1 2", "sh", "-c", 'echo "$FOO"'), 0, "1 2\n", ""),
        (("-s", "echo x; exit 3"), 3, "x\n", ""),
        (("-u", "root", "--", "printf", "%s", "-u"), 0, "-u", ""),
        (("-u", "no-such-user", "true"), 1, "", "sudo: unknown user no-such-user\n"),
        (("no-such-program",), 1, "", "sudo: no-such-program: command not found\n"),
    ],
)
def test_sudo_runs_the_command(layer: Path, words: tuple[str, ...], code: int, output: str, error: str) -> None:
    assert sudo(layer, *words) == (code, output, error)


def test_sudo_refuses_options_it_does_not_have(layer: Path) -> None:
    code, output, error = sudo(layer, "-Z", "true")
    assert (code, output) == (1, "")
    assert error.startswith("sudo: invalid option -- 'Z'\nusage: sudo")


@pytest.mark.slow
@pytest.mark.parametrize("command", ["systemctl --version", "crictl --version", "shutdown --help"])
def test_a_command_ignores_the_python_variables_of_a_pod(layer: Path, tmp_path: Path, command: str) -> None:
    (tmp_path / "typing.py").write_text("raise SystemExit(9)")
    path = f"{layer}/usr/sbin:{layer}/usr/bin"
    variables = {"PATH": path, "PYTHONHOME": str(tmp_path), "PYTHONPATH": str(tmp_path), "PYTHONINSPECT": "1"}
    done = subprocess.run(command.split(), env=variables, input="", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
