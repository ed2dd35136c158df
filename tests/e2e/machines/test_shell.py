"""A learner types into real shells, on a machine and on the host, and has more than one cluster."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.processes.terminal import Terminal
from harness.session import judges

PACKAGE = "/usr/share/bash-completion/bash_completion"
CLEAR_LINE = "\x15"

pytestmark = pytest.mark.needs("zsh")


@pytest.fixture(scope="module")
def school(new_cluster):
    cluster = new_cluster("school")
    cluster.boot_prepared(workers=1)
    return cluster


@pytest.fixture
def environment(school):
    path = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])
    return {**school.environment, "PATH": path, "TERM": "xterm", "PS1": "host> "}


def kubette(environment, *words):
    return subprocess.run(["kubette", *words], env=environment, capture_output=True, text=True, check=False)


def assert_completes(terminal, typed, word):
    terminal.type(f"{typed}\t")
    terminal.wait_for(word)
    terminal.type(CLEAR_LINE)


@pytest.mark.parametrize("machine_has_package", [True, False])
def test_the_login_names_its_cluster_and_tab_completes(school, environment, tmp_path, machine_has_package):
    if not os.path.exists(PACKAGE):
        judges.skip_outside_ci("bash-completion is missing; scripts/test --judges installs it")
    if not machine_has_package:
        school.on("cp1", "mount", "--bind", "/dev/null", PACKAGE)
    with Terminal(school.command("ssh", "cp1"), environment, tmp_path) as terminal:
        terminal.wait_for(f'This machine belongs to the cluster "{school.name}".')
        terminal.wait_for("root@controlplane:~# ")
        assert_completes(terminal, "k get depl", "deployments")
        assert_completes(terminal, "kubectl get pods --namespace=kube-sy", "kube-system")
        assert_completes(terminal, "kubeadm upgrade pl", "plan")
        assert_completes(terminal, "systemctl daemon-rel", "daemon-reload")
        assert_completes(terminal, "systemctl --no-pager status kubel", "kubelet.service")
        assert_completes(terminal, "journalctl -fu kubel", "kubelet.service")
        terminal.type("k get nodes -o name\n")
        terminal.wait_for("node/node01")
    assert "not found" not in terminal.screen


@pytest.mark.parametrize(("shell", "setup"), [("bash --norc", ":"), ("zsh -f", "autoload -U compinit; compinit -u -D")])
def test_tab_completes_kubette_on_the_host(school, environment, tmp_path, shell, setup):
    with Terminal(shell.split(), {**environment, "HOME": str(tmp_path)}, tmp_path) as terminal:
        terminal.type(f"{setup}; source <(kubette completion {shell.split()[0]}); echo $((6 * 7)) loaded\n")
        terminal.wait_for("42 loaded")
        terminal.wait_for("host> ")
        assert_completes(terminal, "kubette rollb", "rollback")
        assert_completes(terminal, "kubette down --pu", "--purge")
        assert_completes(terminal, "kubette status --name=sch", school.name)
        assert_completes(terminal, f"kubette machine --name {school.name} stop no", "node01")
        assert_completes(terminal, "kubette chaos disk w1 read", "read-only")
        assert_completes(terminal, "kubette lab start uncor", "uncordon")


def test_commands_take_the_short_names_of_machines(school, environment):
    chosen = {**environment, "KUBETTE_CLUSTER": school.name}
    assert kubette(chosen, "ssh", "w1", "hostname").stdout == "node01\n"
    assert "controlplane kubelet" in kubette(chosen, "logs", "cp1", "kubelet").stdout
    assert kubette(chosen, "machine", "pause", "w1").stdout == 'machine "node01" paused\n'
    assert kubette(chosen, "machine", "resume", "w1").stdout == 'machine "node01" resumed\n'
    assert 'machine "w2" not found' in kubette(chosen, "ssh", "w2").stderr


def test_a_forgotten_name_is_noticed(school, environment):
    for words in (["status"], ["ssh", "cp1"], ["down"], ["lab", "start", "uncordon"]):
        assert f'your only cluster is "{school.name}"' in kubette(environment, *words).stderr, words
    try:
        assert kubette(environment, "up", "--offline", "--workers=0", "--machines-only", "--api-port=0").returncode == 0
        done = kubette(environment, "ssh", "cp1", "hostname")
        assert done.stdout == "controlplane\n"
        assert f'works on cluster "kubette", but kubectl uses "{school.name}"' in done.stderr
        assert kubette(environment, "ssh", "--name=kubette", "cp1", "true").stderr == ""
        assert kubette({**environment, "KUBECONFIG": os.devnull}, "ssh", "cp1", "true").stderr == ""
        assert kubette(environment, "down", "--purge").returncode == 1
    finally:
        kubette(environment, "down", "--name=kubette", "--purge")
