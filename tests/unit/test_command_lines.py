"""Our programs read a command line as the real ones do. Every line here ends before anything is started."""

import subprocess
from pathlib import Path

import pytest

from harness.session import judges
from kubette.component_base import run, version
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd import __main__ as etcd
from kubette.etcdctl import etcdutl
from kubette.kube_scheduler import __main__ as scheduler
from kubette.kubeadm import cli as kubeadm

_MAINS = {"etcd": etcd.main, "kube-scheduler": scheduler.main, "kubeadm": kubeadm.main}


def first_error(text: str) -> str:
    lines = text.splitlines() or [""]
    return next((line for line in lines if line.startswith("Error")), lines[0])


@pytest.mark.needs(*_MAINS)
@pytest.mark.parametrize(
    "line",
    [
        "kube-scheduler --leader_elect=x",
        "kube-scheduler -version",
        "kube-scheduler -v",
        "kube-scheduler --h",
        "kube-scheduler ---x",
        "kube-scheduler --help --nosuch",
        "kube-scheduler --secure-port=0x1g",
        "kube-scheduler --log-flush-frequency=5",
        "kube-scheduler --leader-elect false",
        "kube-scheduler -- --version",
        "kubeadm -o short version",
        "kubeadm -v0 version -oshort --",
        "kubeadm --dry-run version",
        "kubeadm version --version",
        "kubeadm tokn --help",
        "kubeadm init phase nosuch",
        "kubeadm init phase certs --cert-dir x",
        "kubeadm join phase check-etcd",
        "kubeadm certs renew nosuch",
        "kubeadm config --kubeconfig x images list --nosuch",
        "etcd -nosuch",
        "etcd --name",
        "etcd -debug=x",
    ],
)
def test_the_real_program_says_the_same(
    line: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    program, *words = line.split()
    path = judges.find(program)
    monkeypatch.setenv(version.VARIABLE, "v1.34.3")
    monkeypatch.setattr(run, "set_title", lambda *_: None)
    real = subprocess.run([path, *words], capture_output=True, text=True, check=False, timeout=120)
    assert _MAINS[program](words) == real.returncode
    assert first_error(capsys.readouterr().err) == first_error(real.stderr)


def test_the_flag_of_a_subcommand_may_stand_before_it(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert etcdutl.main(["--data-dir", f"{tmp_path}/new", "snapshot", "restore", f"{tmp_path}/missing.db"]) != 0
    assert "missing.db: no such file or directory" in capsys.readouterr().err


def test_the_value_of_a_short_flag_may_contain_an_equals_sign() -> None:
    flag_set = FlagSet("program")
    flag_set.bool("all", shorthand="a")
    flag_set.string("label", shorthand="l")
    assert flag_set.parse(["-alapp=web"]).label == "app=web"


def test_the_flags_of_go_end_at_the_first_argument() -> None:
    assert etcd.FLAGS.parse(["-name", "a", "word", "--name=b"]).args == ["word", "--name=b"]
