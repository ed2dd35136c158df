"""A learner stays logged in while the task changes, and keeps their own files even if the machines reboot."""

import contextlib
import json
import shutil
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.clusters.learner import TIMEOUT_S, lab
from harness.processes import users
from harness.processes.terminal import Terminal

OF_OBJECTS = (
    "image-typo",
    "missing-config",
    "rollout-undo",
    "service-selector",
    "node-port",
    "dns-scaled",
    "claim-pending",
    "join-token",
    "uncordon",
    "taint",
)


# Without a cgroup of its own, an ordinary user's machine is paused with signals, which a shell can notice.
@pytest.fixture(scope="module", params=["self", pytest.param("nobody", marks=[pytest.mark.long, pytest.mark.root])])
def mine(new_cluster: Callable[..., Cluster], request: pytest.FixtureRequest) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        as_user = users.as_nobody() if request.param == "nobody" else ()
        if as_user:
            shutil.chown(directory, "nobody")
        cluster = new_cluster("desk", Path(directory), as_user=as_user)
        try:
            cluster.up("--workers=1")
            yield cluster
        finally:
            cluster.remove()


@contextlib.contextmanager
def login(cluster: Cluster, machine: str = "controlplane") -> Iterator[Terminal]:
    with Terminal(cluster.command("ssh", machine), cluster.environment | {"TERM": "xterm"}, Path("/")) as terminal:
        terminal.wait_for(f"root@{machine}")
        yield terminal


def enter(terminal: Terminal, line: str) -> None:
    """Type a line, which must succeed."""
    terminal.type(f"{line}; echo code=$?=$((6 * 7))\n")
    terminal.wait_for("=42")
    assert terminal.screen.rpartition("=42")[0].endswith("code=0"), terminal.screen


def switch(cluster: Cluster, *words: str) -> str:
    """Run a command of `kubette lab`, which must not reboot the machines."""
    done = cluster.run("lab", *words, timeout_s=TIMEOUT_S)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "have to be booted" not in done.stderr, done.stderr
    return done.stdout


def sizes(cluster: Cluster) -> dict[str, int]:
    return {each["name"]: each["sizeBytes"] for each in json.loads(cluster("checkpoint", "--list", "-o", "json"))}


def write_exercise(path: Path, run: str, setup: str) -> str:
    path.parent.mkdir(exist_ok=True)
    check = {"run": run, "missing": "it is not done"}
    path.write_text(json.dumps({"title": path.stem, "task": "Do it.", "check": [check], "setup": setup}))
    return str(path)


def test_one_login_lasts_through_ten_exercises(mine: Cluster) -> None:
    with login(mine) as terminal:
        enter(terminal, "head -c 4M /dev/urandom >/tmp/download")
        for number, name in enumerate(OF_OBJECTS):
            if number % 2:
                printed = switch(mine, "start", name)
                assert printed.index("Work in cluster") < printed.index("Undoing")
            else:
                enter(terminal, f"kubette lab start {name}")
            enter(terminal, "! grep namespace: .kube/config && kubectl config set-context --current --namespace=lab")
            enter(terminal, f"echo {name} | tee -a notes /tmp/notes")
            lab(mine, "solve")
        enter(terminal, "kubette lab reset")
        enter(
            terminal,
            "! kubectl get namespace lab && ! ls /opt/*.sh && nslookup kubernetes.default.svc.cluster.local 10.96.0.10",
        )
    assert mine.typed("controlplane", "cat notes /tmp/notes").split() == [*OF_OBJECTS, *OF_OBJECTS]
    saved = sizes(mine)
    assert list(saved) == ["lab-before", *(f"lab-work-{name}" for name in OF_OBJECTS)]
    assert all(0 < size < 3e6 for size in saved.values()), saved


def test_only_changes_are_saved(mine: Cluster) -> None:
    switch(mine, "start", "uncordon")
    saved = sizes(mine).keys()
    switch(mine, "reset")
    switch(mine, "start", "service-selector")
    switch(mine, "reset")
    assert sizes(mine).keys() == saved

    mine.typed("controlplane", "kubectl create configmap between")
    switch(mine, "start", "uncordon")
    mine.typed("controlplane", "kubectl delete configmap between")
    assert "Your work is saved" in switch(mine, "reset")
    mine.typed("controlplane", "kubectl get configmap between")


@pytest.mark.long
@pytest.mark.skipif(not (shutil.which("tmux") and shutil.which("vim")), reason="it needs tmux and vim")
def test_the_programs_of_logins_go_on(mine: Cluster) -> None:
    switch(mine, "start", "uncordon")
    with login(mine) as watching, login(mine) as nested, login(mine, "node01") as editing:
        enter(watching, "sleep 999 & kill -STOP $!")
        watching.type("kubectl get namespaces --watch\n")
        watching.wait_for("kube-system")
        for line, sign in (("ssh node01", "root@node01"), ("sudo -i", "root@node01"), ("tmux", "[0]")):
            nested.type(f"{line}\n")
            nested.wait_for(sign)
        editing.type("vim /etc/hosts\n")
        editing.wait_for("localhost")
        lab(mine, "solve")
        switch(mine, "start", "taint")

        watching.wait_for("lab ")
        watching.type("\x03")
        watching.wait_for("root@controlplane")
        enter(watching, "! jobs | grep kubectl && ps -o stat= $! | grep T")
        enter(nested, 'test -n "$TMUX" && test -n "$SUDO_USER"')
        editing.type(":echo 6 * 7000\n")
        editing.wait_for("42000")
    switch(mine, "reset")


@pytest.mark.long
def test_a_reboot_is_announced_and_takes_back_only_the_tasks_files(mine: Cluster) -> None:
    setup = "echo task | tee -a .vimrc given /tmp/given"
    file = write_exercise(mine.directory / "files.yaml", "test -s ~/answer.txt", setup)
    mine.typed("controlplane", "echo mine | tee .vimrc old")
    lab(mine, "start", file)
    with login(mine) as first, login(mine, "node01") as second:
        enter(first, "rm old; echo mine | tee answer.txt essay /tmp/essay")
        enter(second, "echo remember-me | tee essay /etc/blunder")
        enter(first, "! kubette lab reset")
        assert "on the host" in first.screen
        lab(mine, "reset")
        for terminal in (first, second):
            terminal.wait_for("The machines reboot to change the task, because node01:/etc/blunder has changed.")
    assert mine.typed("controlplane", "cat .vimrc essay /tmp/essay") == "mine\n" * 3
    assert not mine.typed("controlplane", "ls old answer.txt given /tmp/given 2>/dev/null; true")
    mine.typed("node01", "grep remember-me essay && grep remember-me .bash_history && ! ls /etc/blunder")

    switch(mine, "start", file)
    switch(mine, "reset")
    assert mine.typed("controlplane", "cat .vimrc given /tmp/given 2>/dev/null; true") == "mine\n"

    # A plain rollback spares nothing, and a checkpoint needs none of those with which it shares.
    for name in sizes(mine).keys() - {"lab-work-files"}:
        mine("checkpoint", "--delete", name)
    mine("rollback", "lab-work-files", timeout_s=TIMEOUT_S)
    assert mine.typed("controlplane", "cat answer.txt /tmp/given") == "mine\ntask\n"
    lab(mine, "reset")


@pytest.mark.long
def test_a_candidate_returns_to_a_task_in_the_same_login(mine: Cluster) -> None:
    setup = "kubectl create deployment web --image=nginx && kubectl rollout status deployment/web"
    works = "curl -m 1 $(kubectl get service web -o jsonpath={.spec.clusterIP}) && test -s /opt/answer"
    for name in ("one", "two"):
        write_exercise(mine.directory / "exam" / f"{name}.yaml", works, setup)
    lab(mine, "exam", str(mine.directory / "exam"))
    mine.typed("controlplane", "kubectl expose deployment web --port=80 && echo 1 >/opt/answer")
    switch(mine, "start", "2")
    mine.typed("node01", "systemctl stop kubelet")
    said = mine.run("lab", "start", "1", timeout_s=TIMEOUT_S).stderr
    assert "have to be booted, because process kubelet" in said
    assert said.count("have to be booted") == 1, said
    with login(mine) as terminal:
        enter(terminal, "kubette lab start 2 && ! kubectl get service web && ! ls /opt/answer")
        enter(terminal, "kubette lab start 1 && kubectl rollout status deployment/web")
        enter(terminal, f"until {works}; do sleep 0.2; done")
        assert "a score of 50%" in lab(mine, "finish")
        enter(terminal, "kubette lab reset && ! kubectl get deployment web")
    assert len(sizes(mine).keys() & {"lab-work-exam-one", "lab-work-exam-two"}) == 1


@pytest.mark.long
def test_an_interrupted_reboot_loses_no_file(mine: Cluster) -> None:
    for number, keys in enumerate(("\x03", "")):
        lab(mine, "start", "kubelet-stopped")
        mine.typed("node01", f"echo {number} | tee only-copy /tmp/only-copy")
        # Leaving the block kills the command.
        with Terminal(mine.command("lab", "reset"), mine.environment, Path("/")) as terminal:
            terminal.wait_for("Starting the control plane")
            if keys:
                terminal.type(keys)
                terminal.wait_for("✓ Cleaning up")
        mine.up()
        assert mine.typed("node01", "cat only-copy /tmp/only-copy") == f"{number}\n" * 2


@pytest.mark.long
def test_an_exercise_for_one_control_plane_follows_the_one_that_joins_a_second(mine: Cluster) -> None:
    lab(mine, "start", "join-control-plane")
    lab(mine, "solve")
    assert "The task is ready." in lab(mine, "start", "encryption-at-rest")
    lab(mine, "reset")
