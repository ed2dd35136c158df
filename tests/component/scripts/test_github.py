"""The workflow, the action and the form for bug reports. test_installation.py starts a cluster with the action."""

import importlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from harness.documents import github_action
from harness.documents.github_action import ROOT, write_program
from harness.session import costs, judges, rotation
from harness.session.sizes import Size

WORKER_PID = 4242
JOBS_MAX = 256  # GitHub refuses a larger matrix.


def actionlint(*paths: Path) -> None:
    done = subprocess.run([judges.find("actionlint"), *paths], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.needs("actionlint")
def test_actionlint_accepts_the_workflow_and_the_action(tmp_path: Path) -> None:
    actionlint(*ROOT.glob(".github/workflows/*.yml"))
    # Of an action that a workflow uses, actionlint reads only the metadata. So the steps are put into a workflow.
    action = github_action.definition()
    workflow = {
        "on": {"workflow_call": {"inputs": {name: {"type": "string"} for name in action["inputs"]}}},
        "jobs": {"action": {"runs-on": "ubuntu-24.04", "steps": action["runs"]["steps"]}},
    }
    (tmp_path / "steps.yml").write_text(yaml.safe_dump(workflow))
    actionlint(tmp_path / "steps.yml")


@pytest.mark.parametrize("event", ["push", "workflow_dispatch", "schedule"])
def test_the_workflow_runs_every_part_beside_ci(event: str, tmp_path: Path) -> None:
    workflow = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())
    assert event in workflow[True]  # YAML reads the key `on` as a boolean.
    script = workflow["jobs"]["plan"]["steps"][-1]["run"]
    path = f"{Path(sys.executable).parent}:{os.defpath}"
    variables = {"PATH": path, "GITHUB_EVENT_NAME": event, "GITHUB_OUTPUT": str(tmp_path / "output")}
    subprocess.run(["bash", "-ec", script], cwd=ROOT, env=variables, check=True)
    commands = json.loads((tmp_path / "output").read_text().removeprefix("commands="))
    count = rotation.parts_of(costs.load(), Size.MORE).count
    assert {".ci/run", *(f"scripts/test --part={number + 1}" for number in range(count))} <= set(commands)
    long_count = rotation.parts_of(costs.load(), Size.LONG).count if event == "schedule" else 0
    long_commands = [command for command in commands if "--long" in command]
    assert long_commands == [f"scripts/test --long --part={number + 1}" for number in range(long_count)]
    assert len(commands) <= JOBS_MAX


def test_the_bug_report_asks_for_commands_that_exist() -> None:
    form = yaml.safe_load((ROOT / ".github/ISSUE_TEMPLATE/bug.yml").read_text())
    commands = re.findall(r"`kubette (\w+)([^`]*)`", str(form))
    assert {"version", "doctor", "logs"} <= dict(commands).keys()
    for name, flags in commands:
        importlib.import_module(f"kubette.cli.{name}").flags().parse(flags.split())


@pytest.fixture
def fakes(tmp_path: Path) -> Path:
    """The programs of an ordinary user on Ubuntu, which print or log what they were asked to do."""
    programs = {
        "id": "echo 1001",
        "sysctl": "echo 1",
        "sudo": f'shift; [ "$1" != tee ] || set -- "$@" "<<<" "$(cat)"; echo "$*" >>"{tmp_path}/sudo.log"',
        "apparmor_parser": "exit 1",  # Only sudo may run it.
        "pgrep": f"echo {WORKER_PID}",
        "kubette": '[ "$1" = version ] || { IFS=,; echo "kubette,$*"; }',
    }
    for name, commands in programs.items():
        write_program(tmp_path / "bin" / name, commands)
    return tmp_path


def run(fakes: Path, runner: str, **inputs: str) -> subprocess.CompletedProcess[str]:
    return github_action.run(fakes, fakes, {"PATH": f"{fakes}/bin:{os.environ['PATH']}"}, runner, **inputs)


def test_a_users_own_runner_is_not_changed_and_inputs_are_not_expanded(fakes: Path) -> None:
    done = run(fakes, "self-hosted", cluster_name="ci", config="my file.yaml", args="--workers 1\n* $PATH\n")
    assert done.stdout == "kubette,up,--name=ci,--config=my file.yaml,--workers,1,*,$PATH\n"
    assert sorted(os.listdir(github_action.programs(fakes))) == ["kubectl", "kubette"]
    assert not (fakes / "sudo.log").exists()


def done_as_root(fakes: Path) -> list[str]:
    return (fakes / "sudo.log").read_text().splitlines()


@pytest.mark.parametrize(("install_only", "started"), [("false", "kubette,up\n"), ("true", "")])
def test_a_hosted_runner_is_prepared_for_later_steps_too(fakes: Path, install_only: str, started: str) -> None:
    assert run(fakes, "github-hosted", install_only=install_only).stdout == started
    *preparation, own_move, runners_move = done_as_root(fakes)
    group = "/sys/fs/cgroup/user.slice/user-1001.slice/user@1001.service/github-job"
    assert preparation == [
        "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0",
        "tee /etc/apparmor.d/kubette <<< kubette,doctor,--apparmor-profile",
        "apparmor_parser -r /etc/apparmor.d/kubette",
        "systemctl start user@1001",
        f"mkdir -p {group}",
    ]
    assert re.fullmatch(rf"tee {group}/cgroup.procs <<< \d+", own_move)
    assert runners_move == f"tee {group}/cgroup.procs <<< {WORKER_PID}"


@pytest.mark.parametrize(("broken", "warning"), [("sudo", "The job has no cgroup"), ("pgrep", "later steps")])
def test_without_a_cgroup_the_cluster_starts_with_a_warning(fakes: Path, broken: str, warning: str) -> None:
    write_program(fakes / "bin" / broken, "exit 1")
    *_, last_warning, started = run(fakes, "github-hosted").stdout.splitlines()
    assert warning in last_warning
    assert started == "kubette,up"


@pytest.mark.parametrize("runner", ["github-hosted", "self-hosted"])
def test_a_failed_start_fails_the_step(fakes: Path, runner: str) -> None:
    write_program(fakes / "bin/kubette", '[ "$1" = version ]')
    assert run(fakes, runner).returncode == 1


def test_install_only_starts_nothing_and_must_be_a_boolean(fakes: Path) -> None:
    done = run(fakes, "self-hosted", install_only="true")
    assert (done.returncode, done.stdout) == (0, "")
    done = run(fakes, "self-hosted", install_only="yes")
    assert (done.returncode, done.stdout) == (1, "::error::The input install_only must be true or false.\n")


@pytest.mark.slow
def test_the_input_kind_gives_the_start_to_the_shim(tmp_path: Path) -> None:
    environment = {**os.environ, "KUBETTE_HOME": str(tmp_path / "home"), "KUBECONFIG": str(tmp_path / "kubeconfig")}
    done = github_action.run(tmp_path, Path(sys.prefix), environment, kind="true", cluster_name="Bad")
    assert "ERROR: failed to create cluster: 'Bad' is not a valid cluster name" in done.stderr
    assert (github_action.programs(tmp_path) / "kind").exists()
