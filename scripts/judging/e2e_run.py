"""Start a cluster, and run Kubernetes' end-to-end suite against it.

The other suites in docs/conformance.md have no script. They run as root in a network that has only a loopback, and need
this setup:

- kubectl's test/cmd needs links to kubette's programs in _output/bin, a `make` that does nothing, ALLOW_SKEW and
  ETCD_VERSION=3.6.5. Its kubectl-convert is that of v1.34.3.
- kubeadm's tests take kubette's program from KUBEADM_PATH. They need a default route for the advertise address.
- critest runs on a worker whose kubelet is stopped. Build its images from Debian's busybox, because busybox-static
  fails the test of masked paths, and change the one expected digest to match.
- etcd's tests get kubette's programs with -bin-dir. They are its package `common` with the tag e2e, and the files
  ctl_*, utl_* and force_* of its package `e2e`.
- The client libraries run against an offline cluster with one worker. Replace the fixture of kr8s that creates a kind
  cluster, and patch kopf's oscrypto to recognise the host's OpenSSL.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import psutil

from harness.checks import leftover_check
from harness.clusters.cluster import Cluster
from harness.session import isolation
from judging import e2e_results, ssh_bastion
from judging.e2e_results import Result, SuiteError
from kubette.machines import layout
from kubette.oci import store

EXPECTED_FAILURES = Path(__file__).with_name("expected_failures.yaml")
STALL_TIMEOUT_S = 30 * 60  # The longest Slow test takes 27 minutes.
_CONFORMANCE = r"\[Conformance\]"
_NOT_DEFAULT = r"\[(Serial|Disruptive|Slow|Flaky)\]|\[(Feature|Driver):"
# A Disruptive test restarts components, so it must run alone even if it is not marked Serial.
_LABELS = {"parallel": "!Serial && !Disruptive", "serial": "Serial || Disruptive"}


@dataclass(frozen=True)
class Selection:
    """Regular expressions on the names of tests, and the provider by which tests decide whether to skip themselves."""

    focus: str
    skips: tuple[str, ...]
    provider: str


def select(focus: str | None, skip: str | None, others: bool, provider: str) -> Selection:
    skips = (skip,) if skip else ()
    if others:
        return Selection(focus or ".", (*skips, _CONFORMANCE, _NOT_DEFAULT), provider)
    return Selection(focus or _CONFORMANCE, skips, provider)


@dataclass(frozen=True)
class Suite:
    """The programs of one Kubernetes release. Without Ginkgo's program the tests run one at a time."""

    program: Path
    release: str
    kubectl: str
    ginkgo: str | None

    @classmethod
    def find(cls, program: Path) -> "Suite":
        program = program.resolve()
        try:
            done = subprocess.run([program, "--version"], capture_output=True, text=True, errors="replace", check=False)
        except OSError as error:
            raise SuiteError(f"cannot run {program}: {error.strerror}") from None
        release = re.search(r"^v1\.\d+\.\d+", done.stdout, re.MULTILINE)
        if release is None:
            raise SuiteError(f"cannot use {program} as e2e.test: its --version prints no Kubernetes release")
        search_path = f"{program.parent}:{os.environ.get('PATH', '')}"
        kubectl = shutil.which("kubectl", path=search_path)
        if kubectl is None:
            raise SuiteError(f"cannot find kubectl in {program.parent} or on the PATH")
        return cls(program, release[0], kubectl, shutil.which("ginkgo", path=search_path))


def image_archives(directory: Path) -> list[Path]:
    if not directory.is_dir():
        raise SuiteError(f"cannot load images from {directory}: it is not a directory")
    archives = sorted(path for path in directory.iterdir() if not path.name.startswith("."))
    if not archives:
        raise SuiteError(f"cannot load images from {directory}: it is empty")
    return archives


def run(
    suite: Suite, selection: Selection, images: Sequence[Path], procs: int, up_flags: Sequence[str], output: Path
) -> tuple[list[Result], list[str]]:
    """Run the selected tests on a new cluster, and remove the cluster afterwards.

    Return their results, and what the cluster has logged or left behind that it should not have.
    """
    output.mkdir(parents=True, exist_ok=True)
    if suite.ginkgo is None:
        _say(f"There is no ginkgo in {suite.program.parent} or on the PATH, so the tests run one at a time.")
    # Some tests dial public addresses. For root, a network namespace keeps that traffic on this computer.
    isolation.own_network()
    with _cluster(suite, up_flags, output) as cluster, _bastion(cluster) as ssh_variables:
        environment = cluster.environment | ssh_variables
        for archive in images:
            _say(_kubette(cluster, "load", str(archive)))
        _count_as_pulled(cluster)
        results = _run_phase(suite, cluster, environment, selection, "parallel", procs, output)
        if not any(result.state == "interrupted" for result in results):
            results += _run_phase(suite, cluster, environment, selection, "serial", 1, output)
        left = leftover_check.lasting(cluster)
        cluster.stop()
        surprises = [*left, *cluster.surprises()]
    if not results:
        raise SuiteError(f"no test matches {selection.focus}")
    return results, surprises


@contextlib.contextmanager
def _cluster(suite: Suite, up_flags: Sequence[str], output: Path) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="kubette-") as directory:
        cluster = Cluster("conformance", Path(directory), kubectl_program=suite.kubectl)
        _say(f"Starting an offline cluster of Kubernetes {suite.release} ...")
        try:
            _kubette(
                cluster,
                "up",
                "--offline",
                f"--api-port={cluster.api_port}",
                f"--kubernetes-version={suite.release}",
                *up_flags,
            )
            yield cluster
        finally:
            cluster.run("down")
            _keep_logs(cluster, output / "machines")
            cluster.remove()


def _count_as_pulled(cluster: Cluster) -> None:
    """Let the loaded images stand for earlier pulls, because a test with the policy Always needs their registry."""
    with store.Store(cluster.home / layout.IMAGE_STORE).editing() as contents:
        contents.names.update(contents.loaded_on(contents.machines))


def _bastion(cluster: Cluster) -> contextlib.AbstractContextManager[dict[str, str]]:
    logins = {}
    # `cluster.status` would start the harness's fork server, which a Ctrl-C would end before the cluster is removed.
    for machine in json.loads(_kubette(cluster, "status", "-o", "json"))["machines"]:
        login = cluster.command("ssh", "--stdio", machine["name"])
        logins[machine["name"]] = login
        logins[machine["address"]] = login
    return ssh_bastion.serving(logins, cluster.environment, cluster.directory)


def _kubette(cluster: Cluster, verb: str, *args: str) -> str:
    done = subprocess.run(
        cluster.command(verb, *args), env=cluster.environment, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise SuiteError(f"kubette {verb} failed:\n{done.stderr.strip()}")
    return done.stdout.strip()


def _keep_logs(cluster: Cluster, target: Path) -> None:
    for machine in cluster.home.glob(f"{cluster.name}/machines/*"):
        # The logs are a convenience. A file that an ordinary user may not read must not hide the results.
        with contextlib.suppress(OSError):
            shutil.copytree(machine / "var/log", target / machine.name, symlinks=True, dirs_exist_ok=True)


def _run_phase(
    suite: Suite,
    cluster: Cluster,
    environment: Mapping[str, str],
    selection: Selection,
    phase: str,
    procs: int,
    output: Path,
) -> list[Result]:
    report = output / f"{phase}.json"
    log = output / f"{phase}.log"
    report.unlink(missing_ok=True)
    ginkgo_flags = [
        f"focus={selection.focus}",
        *(f"skip={skip}" for skip in selection.skips),
        f"label-filter={_LABELS[phase]}",
        f"json-report={report.name}",
        "timeout=24h",
        "no-color",
    ]
    suite_flags = [
        f"--kubeconfig={cluster.kubeconfig}",
        f"--kubectl-path={suite.kubectl}",
        f"--provider={selection.provider}",
        # Without it, the tests that need two nodes skip themselves.
        f"--num-nodes={_schedulable_nodes(cluster)}",
    ]
    _say(f"Running the {phase} tests. Their output goes to {log}.")
    with log.open("w") as sink:
        command = _command(suite, procs, ginkgo_flags, suite_flags, output)
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink, cwd=output, env=environment
        )
    try:
        _wait(process, log)
    except KeyboardInterrupt:
        # The terminal has interrupted the suite too. It cleans up and still writes its report.
        process.wait()
    try:
        return e2e_results.read_report(json.loads(report.read_text()))
    except (FileNotFoundError, ValueError, IndexError):
        raise SuiteError(f"the suite ended with code {process.returncode} and left no report; see {log}") from None


def _schedulable_nodes(cluster: Cluster) -> int:
    nodes = cluster.kubectl.json("get", "nodes")["items"]
    return sum(not node["spec"].get("taints") for node in nodes)


def _wait(process: subprocess.Popen[bytes], log: Path) -> None:
    """Wait for the suite, and interrupt it if it stalls, because some tests have no timeout of their own.

    An interrupted suite names the test that hangs, and keeps the other results.
    """
    while True:
        size = log.stat().st_size
        try:
            process.wait(STALL_TIMEOUT_S)
            return
        except subprocess.TimeoutExpired:
            if log.stat().st_size == size:
                _say(f"No test has ended for {STALL_TIMEOUT_S // 60} minutes, so the suite is interrupted.")
                for one in [psutil.Process(process.pid), *psutil.Process(process.pid).children()]:
                    one.send_signal(signal.SIGINT)


def _command(
    suite: Suite, procs: int, ginkgo_flags: Sequence[str], suite_flags: Sequence[str], output: Path
) -> list[str]:
    if suite.ginkgo is None or procs == 1:
        return [str(suite.program), *(f"--ginkgo.{flag}" for flag in ginkgo_flags), *suite_flags]
    flags = [f"--{flag}" for flag in ginkgo_flags]
    # Without an output directory, Ginkgo writes beside the suite, where the user may have no right to.
    return [suite.ginkgo, f"--procs={procs}", f"--output-dir={output}", *flags, str(suite.program), "--", *suite_flags]


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
