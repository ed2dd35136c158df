"""A failure of the host is named in one line, whichever part of kubette meets it."""

import asyncio
import errno
import os
import resource
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from kubette.cli import versions
from kubette.cli.__main__ import main
from kubette.cluster import causes, fault_journal, host_checks
from kubette.cluster.errors import ClusterError, CommandError, ConfigError, PhaseError
from kubette.cluster.provision import readiness
from kubette.machines import layout


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> SimpleNamespace:
    state = SimpleNamespace(f_flag=0, f_frsize=1 << 20, f_blocks=1000, f_bavail=1000, f_files=1000, f_favail=1000)
    monkeypatch.setattr(os, "statvfs", lambda _: state)
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    return state


@pytest.mark.parametrize("name", ["ENOSPC", "EDQUOT", "EROFS", "EACCES", "EMFILE", "ENOTDIR"])
def test_a_failed_system_call_is_explained_once(name: str, disk: SimpleNamespace, tmp_path: Path) -> None:
    code = getattr(errno, name)
    explained = causes.explain(OSError(code, os.strerror(code), "/some/file"), tmp_path)
    assert isinstance(explained, CommandError)
    assert f": {os.strerror(code).lower()}; " in str(explained)
    assert causes.explain(explained, tmp_path) is explained


@pytest.mark.parametrize(
    ("field", "value", "words"),
    [
        ("f_bavail", 0, "no space left on device"),
        ("f_bavail", 36, "only 36 MB"),
        ("f_favail", 0, "no inodes"),
        ("f_flag", os.ST_RDONLY, "read-only"),
    ],
)
def test_another_failure_is_blamed_on_an_unusable_disk(
    field: str, value: int, words: str, disk: SimpleNamespace, tmp_path: Path
) -> None:
    error = PhaseError("etcd", "kubeadm failed", [])
    assert causes.explain(error, tmp_path) is error
    setattr(disk, field, value)
    explained = causes.explain(error, tmp_path / "not/there")
    assert isinstance(explained, PhaseError)
    assert words in str(explained)
    assert causes.explain(explained, tmp_path) is explained
    assert str(causes.explain(ConfigError("a typo"), tmp_path)) == "a typo"


def test_a_wait_ends_when_the_disk_fills(
    disk: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(causes, "DISK_CHECK_PERIOD_S", 0.001)
    disk.f_bavail = 0
    with pytest.raises(CommandError, match="no space left on device"):
        asyncio.run(readiness.while_writable(tmp_path, asyncio.sleep(5)))


@pytest.mark.parametrize("command", ["status", "list"])
def test_an_unreadable_home_is_not_taken_for_an_empty_one(
    command: str, disk: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(os, "access", lambda *_: False)
    assert main([command]) == 1
    assert "permission denied" in capsys.readouterr().err


@pytest.mark.parametrize("error", [ClusterError("no"), OSError(errno.EIO, "Input/output error"), KeyError("x")])
def test_every_failure_of_a_command_is_one_line(
    error: Exception, disk: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail(_: object) -> int:
        raise error

    monkeypatch.setattr(versions, "run", fail)
    assert main(["versions"]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("error: ")


def test_a_boot_with_too_few_descriptors_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda _: (64, 64))
    with pytest.raises(CommandError, match="ulimit -n"):
        host_checks.check_rights()


def test_a_torn_line_of_the_fault_journal_does_not_spoil_the_next(tmp_path: Path) -> None:
    cluster_dir = layout.Layout(tmp_path)
    fault_journal.folder(cluster_dir).mkdir()
    record = {"id": 1, "event": "healed"}
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (5, limits[1]))
    try:
        with pytest.raises(OSError, match="too large"):
            fault_journal.append(cluster_dir, record)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    fault_journal.append(cluster_dir, record)
    assert fault_journal.read(cluster_dir) == [record]


@pytest.mark.slow
def test_a_daemon_starts_although_no_log_can_be_written() -> None:
    script = "from kubette.machines.supervision.daemon_log import *; print('lost'); redirect(Path('/dev/null/log'))"
    with open("/dev/full", "w") as full:
        subprocess.run([sys.executable, "-E", "-c", script], stdout=full, check=True)
