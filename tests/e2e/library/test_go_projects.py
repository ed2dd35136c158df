"""Real Go projects outside the checkout: the example with two packages of tests, and a scaffold of kubebuilder."""

import dataclasses
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.checks import host_leftovers, log_check
from harness.documents import documentation
from harness.documents.shell import COLD_BUILD_TIMEOUT_S, Shell, leaving_no_cluster
from harness.processes.eventually import eventually
from harness.samples import kubebuilder_project
from harness.session import go_tools, isolation

pytestmark = [
    pytest.mark.long,
    pytest.mark.online,
    pytest.mark.root,
    pytest.mark.needs("go", "make", "ss"),
    pytest.mark.timeout(3600),  # The first test may have to compile controller-runtime.
]

SUITES = Path(__file__).with_name("testdata") / "go_suites"
GO_TEST = ("go", "test", "-count=1", "-p=2", "-timeout=30m", "-v", "./test/...")
GUIDE = "docs/go-operator.md"


@pytest.fixture(scope="module")
def directory():
    go_tools.download_modules(go_tools.EXAMPLE)
    with tempfile.TemporaryDirectory(prefix="kubette-go-") as made:
        yield Path(made)


@pytest.fixture
def environment(directory, tmp_path):
    home = directory / "home"
    with log_check.no_faults_in(home):
        yield go_tools.environment(
            KUBETTE_HOME=str(home), KUBECONFIG=str(tmp_path / "kubeconfig"), MEETING_POINT=str(tmp_path)
        )


@pytest.fixture(scope="module")
def example(directory):
    """The example without its bug, and with the package and two suites that use it."""
    project = shutil.copytree(go_tools.EXAMPLE, directory / "example")
    shutil.copytree(SUITES, project / "test")
    controller = project / "internal/controller/shop_controller.go"
    controller.write_text(re.sub("break .*", "continue", controller.read_text()))
    go_tools.run(project, "kubette", "go-package", "internal/kubette")
    go_tools.run(project, "go", "build", "-o", "bin/manager", "./cmd")
    return project


def assert_nothing_is_left(environment):
    eventually(lambda: host_leftovers.of(Path(environment["KUBETTE_HOME"])), lambda left: left == [])
    assert not Path(environment["KUBECONFIG"]).exists()
    servers = [path.read_text() for path in Path(environment["MEETING_POINT"]).glob("ready-*")]
    assert len(set(servers)) == 2
    assert go_tools.run(Path("/"), "ss", "--no-header", "--listening", "--tcp") == ""  # The network is the test's own.


def test_two_packages_side_by_side_crash_their_operators_step_31_days_and_roll_back(example, environment):
    with isolation.sealed():
        output = go_tools.run(example, *GO_TEST, env=environment)
        assert_nothing_is_left(environment)
    assert output.count("--- PASS: TestScenarios/") == 4, output
    assert "Ran 4 of 4 Specs" in output
    # Only the step of the clock makes a rollback boot.
    assert re.findall("the rollback booted the cluster, because (.*)", output) == ["the clock was moved"], output


@pytest.mark.parametrize("kill", [os.kill, os.killpg], ids=["the go command", "its process group"])
def test_nothing_is_left_after_go_test_is_killed(example, environment, tmp_path, kill):
    variables = {**environment, "HANG": "yes", "GOTMPDIR": str(tmp_path)}  # A killed go leaves its own directory.
    with isolation.sealed(), subprocess.Popen(GO_TEST, cwd=example, env=variables, process_group=0) as go:
        try:
            eventually(lambda: len(list(tmp_path.glob("hanging-*"))) == 2 or go.poll() is not None, timeout_s=900)
            assert go.poll() is None
            assert sum("bin/manager" in each for each in host_leftovers.of(Path(variables["KUBETTE_HOME"]))) == 2
        finally:
            kill(go.pid, signal.SIGKILL)
        assert_nothing_is_left(environment)


def test_the_examples_envtest_suite_passes(environment):
    assets = go_tools.run(go_tools.EXAMPLE, "kubette", "envtest", env=environment).strip()
    with isolation.sealed():
        go_tools.run(
            go_tools.EXAMPLE, "go", "test", "-count=1", "./...", env={**environment, "KUBEBUILDER_ASSETS": assets}
        )


def test_go_vet_accepts_the_example_and_the_suites(example):
    go_tools.run(example, "go", "vet", "./...")


@pytest.fixture(scope="module")
def kubebuilder(directory):
    return kubebuilder_project.install(directory / "tools")


def test_a_scaffold_passes_make_test_and_runs_in_its_deployment(kubebuilder, directory, environment):
    project = kubebuilder_project.scaffold(kubebuilder, directory / "site")
    go_tools.run(project, "make", "build", "kustomize", "envtest", online=True)
    script = """
        set -ex
        load_and_show() {
          make build && kubette load --tag site:dev bin/manager && "$@"
          kubectl rollout status deployment --namespace site-system --timeout=5m
          kubectl logs --namespace site-system --selector control-plane=controller-manager --tail=100
        }
        ENVTEST_USE_ENV=true KUBEBUILDER_ASSETS="$(kubette envtest)" make test
        load_and_show make deploy IMG=site:dev | grep "Starting manager"
        sed -i 's/Starting manager/Starting the edited manager/' cmd/main.go
        load_and_show kubectl rollout restart deployment --namespace site-system | grep "Starting the edited manager"
    """
    with isolation.sealed():
        go_tools.run(project, "kubette", "temporary", "--", "bash", "-c", script, env=environment)


def own_project_steps():
    """Return the guide's steps with the changes that its last section asks for."""
    section = (documentation.ROOT / GUIDE).read_text().partition("## Your own project")[2]
    (build,) = re.findall(r"Build with `([^`]+)`", section)
    ((manager, flag),) = re.findall(r"Set `(manager='bin/manager ([^']+)')`", section)
    changes = {
        r"^cp -r .*": "cd ~/shop-operator",
        r"^go build .*": build,
        r"^manager=.*": manager,
        r"^quick=.*": "quick=()",
        r'"bin/manager"\)': f'"bin/manager", "{flag}")',
    }
    for step in documentation.steps(GUIDE):
        command = step.command
        for pattern, instead in changes.items():
            command = re.sub(pattern, instead, command)
        yield dataclasses.replace(step, command=command)


def test_the_guide_works_in_a_scaffold_with_all_kinds_of_webhooks(kubebuilder, directory, environment):
    project = kubebuilder_project.scaffold(kubebuilder, directory / "shop-operator")
    kubebuilder_project.make_it_a_shop_operator(kubebuilder, project)
    variables = {**environment, "HOME": str(directory)}
    with isolation.sealed(), leaving_no_cluster(variables), Shell(variables, timeout_s=COLD_BUILD_TIMEOUT_S) as shell:
        for step in own_project_steps():
            shell.type(step)


def test_an_envtest_suite_that_refuses_an_existing_cluster_is_explored(directory, environment):
    project = shutil.copytree(go_tools.EXAMPLE, directory / "explored")
    suite = project / "internal/controller/suite_test.go"
    suite.write_text(suite.read_text().replace("Environment{", "Environment{UseExistingCluster: new(bool),"))
    go_tools.run(project, "go", "test", "-vet=off", "-c", "-o", suite.with_name("shop.test"), "./internal/controller")
    replay = "--replay=fail program/in-test 500 --verb=create --resource=configmaps --object=books-settings"
    command = ["kubette", "explore", "--runs=2", "--settle=2s", replay, "--", "./shop.test"]
    with isolation.sealed():
        done = subprocess.run(command, cwd=suite.parent, env=environment, capture_output=True, text=True, check=False)
    assert "ConfigMap default/books-settings is missing" in done.stdout, done.stderr
    assert "kind: Shop" in (suite.parent / "explore-report/finding-1.md").read_text()
