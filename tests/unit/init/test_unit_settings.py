"""Which settings of services and sockets are taken, ignored with a warning, or fatal. systemd confirms the verdicts."""

import os
import socket
import stat
import subprocess

import pytest

from kubette.init.execution import listeners
from kubette.init.unit_files.loader import Loader
from kubette.init.unit_files.resource_settings import Amount

STARTS = {"service": "[Service]\nExecStart=/bin/true\n", "socket": "[Socket]\nListenStream=/run/a\n"}
# Each word is a case, in which `|` separates lines.
VERDICTS = {
    ("service", "taken"): """
        Nice=-20 Nice=19 OOMScoreAdjust=-1000 WorkingDirectory=~ WorkingDirectory= CPUWeight=1 CPUWeight=10000
        MemoryMax=100% CPUQuota=250% RuntimeDirectory=a/b ExecStart=|ExecStop=/bin/true|RemainAfterExit=yes
    """,
    ("service", "warned"): r"""
        Nice=-21 Nice=20 OOMScoreAdjust=1001 WorkingDirectory=-a CPUWeight=0 CPUWeight=10001 MemoryMax=101%
        MemoryMax=1Gi MemoryMax=0 CPUQuota=0% CPUQuota=2 TasksMax=0 CPUAffinity=a RuntimeDirectory=/a
        RuntimeDirectory=../a Environment=A=%F Environment=A ExecStop=-./a ExecStop=-/bin/a\.b Colour=red --flag
        [Unit]|Wants=docker [Colours]|Sky=blue
    """,
    ("service", "fatal"): """
        WorkingDirectory=a ExecStop=./a ExecStop=/bin/ ExecStop=/bin/%F ExecStart= ExecStart=/bin/true
        ExecStart=|ExecStop=/bin/true ExecStart=|ExecStop=/bin/true|Type=simple|RemainAfterExit=yes
    """,
    ("socket", "taken"): "ListenStream=1 ListenStream=[::1]:65535 ListenDatagram=@a Backlog=0 Accept=yes",
    ("socket", "warned"): "ListenStream=0 ListenStream=65536 ListenFIFO=@a ListenFIFO=80 Backlog=-1 Colour=red",
    ("socket", "fatal"): "ListenDatagram= Accept=yes|ListenDatagram=80 Accept=yes|Service=other.service",
}


def load(directory, kind, lines):
    (directory / f"a.{kind}").write_text(STARTS[kind] + lines.replace("|", "\n") + "\n")
    return Loader([str(directory)]).load(f"a.{kind}")


@pytest.mark.parametrize(("kind", "verdict"), VERDICTS)
def test_a_setting_gets_its_verdict(tmp_path, kind, verdict):
    for case in VERDICTS[kind, verdict].split():
        loaded = load(tmp_path, kind, case)
        assert loaded.load_state == ("bad-setting" if verdict == "fatal" else "loaded"), case
        assert bool(loaded.journal_lines()) == (verdict != "taken"), case


@pytest.mark.slow
@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize(("kind", "verdict"), VERDICTS)
def test_systemd_gives_the_same_verdict(tmp_path, kind, verdict):
    for name in ("a.service", "a@.service"):
        (tmp_path / name).write_text(STARTS["service"])
    for case in VERDICTS[kind, verdict].split():
        load(tmp_path, kind, case)
        command = ["systemd-analyze", "verify", "--man=no", f"{tmp_path}/a.{kind}"]
        said = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        assert ("bad unit file setting" in said) == (verdict == "fatal"), (case, said)
        assert (f"a.{kind}" in said) == (verdict != "taken"), (case, said)


def test_limits_and_cpus_are_read_with_their_units(tmp_path):
    lines = "MemoryMax=1.5K|CPUQuota=12.5%|CPUWeight=idle|TasksMax=10%|CPUAffinity=0 2-3,5"
    service = load(tmp_path, "service", lines).service
    assert service.cpus == {0, 2, 3, 5}
    assert service.resources == {
        "MemoryMax": Amount(1536),
        "CPUQuota": Amount(percent=12.5),
        "CPUWeight": Amount(1),
        "TasksMax": Amount(percent=10),
    }


def test_listeners_have_the_kind_mode_and_options_of_their_unit(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "chown", lambda *_: None)  # An ordinary user cannot give a file to root.
    lines = f"ListenStream=|ListenFIFO={tmp_path}/new/fifo|ListenSequentialPacket=@kubette-test-{os.getpid()}"
    spec = load(tmp_path, "socket", f"{lines}|SocketMode=0620|DirectoryMode=0700|PassCredentials=yes").socket
    fifo, abstract = (listeners.open_listener(listen, spec) for listen in spec.listens)
    with open(fifo), socket.socket(fileno=abstract) as listener:
        assert stat.filemode(os.fstat(fifo).st_mode) == "prw--w----"
        assert stat.filemode((tmp_path / "new").stat().st_mode) == "drwx------"
        assert (listener.type, listener.getsockname()[:8]) == (socket.SOCK_SEQPACKET, b"\0kubette")
        options = (socket.SO_ACCEPTCONN, socket.SO_PASSCRED, socket.SO_KEEPALIVE)
        assert [listener.getsockopt(socket.SOL_SOCKET, option) for option in options] == [1, 1, 0]


@pytest.mark.parametrize("kind", STARTS)
def test_a_unit_runs_between_the_early_boot_and_the_shutdown_unless_it_opts_out(tmp_path, kind):
    usual = load(tmp_path, kind, "").unit
    assert (usual.of("Requires"), usual.of("Conflicts")) == (("sysinit.target",), ("shutdown.target",))
    assert "sysinit.target" in usual.of("After")
    assert "shutdown.target" in usual.of("Before")
    early = load(tmp_path, kind, "[Unit]|DefaultDependencies=no").unit
    assert early.of("Requires") == early.of("Conflicts") == ()
