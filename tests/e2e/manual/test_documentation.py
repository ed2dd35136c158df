"""Every command of every document is typed, in the order of the document, and prints what the document shows.

In a network of its own, so that 6443 and the node ports are free, and with a home of its own. What would run these
tests again, or measure for minutes, is asked for less.
"""

import contextlib
import os
import re
import shlex
import shutil
import sys
import tempfile
from collections.abc import Iterator
from functools import cache, partial
from pathlib import Path

import pytest

from harness.checks import host_leftovers, log_check
from harness.clusters import doctor_visits
from harness.documents.documentation import Step, documents, steps
from harness.documents.shell import BASH, COLD_BUILD_TIMEOUT_S, ZSH, Shell, leaving_no_cluster, path_before_installation
from harness.processes.eventually import eventually
from harness.session import go_tools, judges, rotation
from kubette.machines import caveat_log, layout

pytestmark = [pytest.mark.root, pytest.mark.needs("unshare", "curl", "etcdctl", "helm", "umoci", "zsh")]

# A new user types these one after the other. Every other document is typed on a new default cluster.
FIRST_STEPS = ("README.md", "docs/tour.md")
# A guide begins without a cluster.
GO_GUIDE = "docs/go-operator.md"
ANSIBLE_GUIDE = "docs/ansible.md"
GUIDES = (
    "docs/learn.md",
    "docs/high-availability.md",
    GO_GUIDE,
    "docs/go-tests.md",
    "docs/application.md",
    ANSIBLE_GUIDE,
)
READINGS = [FIRST_STEPS, *((one,) for one in documents() if steps(one) and one not in FIRST_STEPS)]
LESS = (
    (re.compile(r"^scripts/test-coverage\b.*"), "scripts/test-coverage --help"),
    (re.compile(r"^\.venv/bin/coverage (\w+) .*"), r".venv/bin/coverage \1 --help"),
    # Exit code 5: no tests, which is what was asked for; a flag that is unknown is 4.
    (re.compile(r"^scripts/test(?!-)([^#]*).*"), r"scripts/test \1 --collect-only -q --ignore-glob='*' || test $? = 5"),
    (re.compile(r"^scripts/lint\b.*"), "scripts/lint --help || test $? = 2"),
    (re.compile(r"^scripts/lock\b.*"), "bash -n scripts/lock"),  # It needs a registry.
    # Its image must be pulled. test_lost_writes_of_databases.py runs it on another image.
    (re.compile(r"^pytest \S+/test_jetstream.py$"), "false"),
    # These need a user's project. test_explore_existing_suites.py has one of each shape.
    (re.compile(r"^kubette explore (-- make|-- go|--cluster-network) .*"), "kubette explore --help"),
    # The upgrade takes minutes, and test_ansible.py runs it.
    (re.compile(r"^(ansible-playbook .*)"), r"LC_ALL=C.UTF-8 \1 --check --limit node01 </dev/null"),
    (re.compile(r"^scripts/bench\b.*"), "scripts/bench --help || test $? = 2"),
    # the project does not hold upstream's suite
    (re.compile(r"^scripts/conformance\b.*"), "scripts/conformance --help"),
    (re.compile(r"^kubette addon enable\b.*"), "kubette addon list"),  # their images cannot be pulled here
    # These need programs that the reader brings. test_upstream.py and test_real_components.py run the commands.
    (re.compile(r"^(kubette (up .*--upstream|swap) [^#]*).*"), r"\1 --help"),
    (re.compile(r"^(scripts/simulate [^#]*) 20\b"), r"\1 2"),  # tests/simulation runs the other seeds.
    (re.compile(r"^kubette lab exam$"), "kubette lab exam uncordon"),  # A random task could take a minute.
    (re.compile(r"^scripts/release\b.*"), "scripts/release --help"),
    # These need a container engine. scripts/hosts tests them.
    (re.compile(r"^(scripts/(up|down) --container|export PATH=\S+/scripts/container)\b.*"), "true"),
    # There is no engine here, so umoci builds the image. scripts/hosts loads one from the real Docker and Podman.
    (
        re.compile(r"^docker build .*"),
        "umoci init --layout ~/built && umoci new --image ~/built:1"
        " && umoci insert --rootless --image ~/built:1 LICENSE /LICENSE",
    ),
    (re.compile(r"^kubette load --from docker (\S+)$"), r"kubette load --tag \1 ~/built"),
    (re.compile(r"^scripts/hosts\b.*"), "scripts/hosts --list"),
    (re.compile(r"^(scripts/servers \w+).*"), r"\1 --help"),  # test_reference_servers.py runs it.
    (re.compile(r"^scripts/judge-breakages\b.*"), "scripts/judge-breakages --list"),
    (re.compile(r"^scripts/judge-controllers\b.*"), "scripts/judge-controllers --help"),
    (re.compile(r"^scripts/ui\b.*"), "scripts/ui --help"),  # one needs a registry, and both write into the checkout
    (re.compile(r"^scripts/docs\b.*"), "scripts/docs --help"),  # The linters build the site.
    (re.compile(r"^scripts/object-types\b"), "scripts/object-types /dev/null"),
    (re.compile(r"^scripts/protos\b"), "scripts/protos $(mktemp -d)"),  # others read the modules meanwhile
    (
        re.compile(r"^(\(.*harness\.kube_api\.apiserver .*\)).*"),
        r"bash -c 'set -m; coproc \1; grep -m 1 KUBECONFIG= <&${COPROC[0]} && kill -INT -- -$COPROC_PID && wait'",
    ),
)
# What changes nothing is typed again by a reader who comes too early: events and caches follow what they tell of.
LOOKS = re.compile(r"(kubectl (get|describe|auth can-i|logs|top)|kubette (trace|status|doctor)|crictl logs)\b[^&;]*")
# These documents break a part of a cluster on purpose, and delete the cluster without repairing it.
LEFT_BROKEN = {
    ("docs/fork.md", "trial"),
    ("docs/go-operator.md", "dev"),
    ("docs/scale.md", "large"),
    ("docs/monitoring.md", "monitored"),
}
STOPS = re.compile(r"(?:kubette |scripts/)down\b(?:[^&;]*--name[ =](\S+))?")


@pytest.fixture
def directory() -> Iterator[Path]:
    made = Path(tempfile.mkdtemp(prefix="kubette-docs-"))
    yield made
    shutil.rmtree(made, ignore_errors=True)


@contextlib.contextmanager
def readers_shell(directory: Path) -> Iterator[Shell]:
    environment = {
        **os.environ,
        "HOME": str(directory),
        "KUBETTE_HOME": str(directory / "home"),
        "KUBECONFIG": str(directory / "kubeconfig"),
    }
    # The README puts kubette's programs after the reader's own.
    environment["PATH"] = (
        f"{path_before_installation()}:{Path(sys.executable).parent}:{Path(judges.find('helm')).parent}"
    )
    # the judges are there; without a network each would be waited for
    environment.setdefault("XDG_CACHE_HOME", str(Path.home() / ".cache"))
    program = ZSH if rotation.seed() % 2 else BASH
    with leaving_no_cluster(environment), Shell(environment, ("unshare", "--net", *program)) as shell:
        shell.run("ip link set lo up")
        yield shell


@pytest.fixture
def shell(directory: Path) -> Iterator[Shell]:
    with readers_shell(directory) as opened:
        yield opened


def case(reading: tuple[str, ...]) -> object:
    # A cold build of controller-runtime takes minutes, and its modules have to be downloaded.
    marks = [pytest.mark.needs("go"), pytest.mark.long, pytest.mark.online] if GO_GUIDE in reading else []
    if ANSIBLE_GUIDE in reading:
        marks.append(pytest.mark.needs("ssh", "ansible-playbook"))
    return pytest.param(reading, id=reading[0], marks=marks)


@pytest.mark.timeout(1800)  # a document brings up several clusters
@pytest.mark.batch
@pytest.mark.parametrize("reading", [case(reading) for reading in READINGS])
def test_every_command_of_the_document_works(shell: Shell, directory: Path, reading: tuple[str, ...]) -> None:
    logs = log_check.Logs()
    if GO_GUIDE in reading:
        go_tools.download_modules(go_tools.EXAMPLE)
        shell.timeout_s = COLD_BUILD_TIMEOUT_S
        shell.run(shlex.join(["export", *map("=".join, go_tools.variables().items())]))
    if reading != FIRST_STEPS and reading[0] not in GUIDES:
        code, printed = shell.run("kubette up")
        assert code == 0, printed
    for document in reading:
        for step in steps(document):
            if (stop := STOPS.match(step.command)) and (document, stop[1]) not in LEFT_BROKEN:
                ask_doctor(shell, directory / "home" / (stop[1] or "kubette"))
            if LOOKS.fullmatch(step.command):
                eventually(partial(type_step, shell, step), lambda _: True)
            else:
                type_step(shell, step)
            logs.collect(directory / "home", faults_only=True)  # Many documents provoke errors on purpose.
    for root in sorted(directory.glob("home/[!.]*/")):
        ask_doctor(shell, root)
    logs.check()


def ask_doctor(shell: Shell, root: Path) -> None:
    """A document leaves each cluster healthy, so an error is a fault of the document or of the doctor."""
    cluster_dir = layout.Layout(root)
    if cluster_dir.is_running():
        command = f"kubette doctor --name {root.name} -o json"
        doctor_visits.wait_for_report(lambda: shell.run(command)[1], doctor_visits.has_no_error)
    if cluster_dir.exists() and cluster_dir.load().is_copy:  # A copy always names what it guesses.
        return
    # Ordinary steps give no caveat, except that these clusters are offline.
    assert [one for one in caveat_log.Reader(cluster_dir.caveat_log).take() if one.reason != "StandInImage"] == []


@cache
def run_once(shell: Shell, command: str) -> tuple[int, str]:
    """Many commands are replaced by the same one, whose outcome does not depend on what came before."""
    return shell.run(command)


def type_step(shell: Shell, step: Step) -> None:
    command = step.command
    for pattern, instead in LESS:
        command = pattern.sub(instead, command)
    if command == step.command:
        shell.type(step)
        return
    code, printed = run_once(shell, command)
    assert code == step.exit_code, f"{step.command}: exit code {code}\n{printed}"


def test_a_command_that_hangs_fails_its_test_and_leaves_no_cluster(directory: Path) -> None:
    with readers_shell(directory) as shell:
        shell.type(Step("kubette up --workers 0"))
        shell.type(Step("kubette up --workers 0 --name second --machines-only"))
        shell.timeout_s = 1
        with pytest.raises(pytest.fail.Exception, match="did not end within 1 s: kubectl get nodes --watch"):
            shell.type(Step("kubectl get nodes --watch --context=kubette"))
    eventually(lambda: host_leftovers.of(directory / "home"), lambda left: left == [])
