"""Installed as a package, away from any checkout: into an empty environment from a wheel, then over it from a git URL;
each starts a cluster, and the real kubectl drives it.

The first installation has exactly the oldest dependencies that `pyproject.toml` admits (`scripts/lower-bounds`).
Its wheel comes from `scripts/release`, and the GitHub action starts its cluster.
Then `scripts/install` takes the same environment over, for a checkout as Git for Windows makes it.
"""

import os
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.documents import github_action
from harness.processes.eventually import eventually
from harness.samples.checkout import copy_checkout
from harness.session import isolation

pytestmark = [pytest.mark.online, pytest.mark.needs("git")]

CHECKOUT = Path(__file__).parents[3]
TIMEOUT_S = 600.0


@pytest.fixture(scope="module")
def installed(new_cluster: Callable[..., Cluster]) -> Cluster:
    """A cluster to be, in a directory that has an empty virtual environment (`venv`) and our source as a git repository
    (`source`).
    """
    cluster = new_cluster("installed")
    source = cluster.directory / "source"
    copy_checkout(source, with_bytecode=False)
    for words in (
        ["init", "-q"],
        ["add", "."],
        ["-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-qm", "all"],
    ):
        subprocess.run(["git", "-C", str(source), *words], check=True)
    subprocess.run([sys.executable, "-m", "venv", str(cluster.directory / "venv")], check=True, timeout=TIMEOUT_S)
    return cluster


def pip(place: Path, *words: str) -> None:
    """With the network of the machine, which other tests do without."""
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    command = [*isolation.outside(), str(place / "venv/bin/python"), "-m", "pip", "--disable-pip-version-check", *words]
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=TIMEOUT_S, env=variables, cwd=place, check=False
    )
    assert done.returncode == 0, f"pip {' '.join(words)}\n{done.stdout}{done.stderr}"


def release(place: Path, *flags: str) -> subprocess.CompletedProcess[str]:
    command = [*isolation.outside(), sys.executable, str(place / "source/scripts/release"), *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, cwd=place, check=False)


def assert_knows_its_commit(cluster: Cluster) -> None:
    head = subprocess.check_output(["git", "rev-parse", "--short=12", "HEAD"], cwd=cluster.directory / "source")
    assert subprocess.check_output([cluster.program, "version"]).endswith(b" commit " + head)


def drive(cluster: Cluster) -> None:
    """A lone machine runs a pod, and its own programs stand before the host's."""
    cluster.kubectl("rollout", "status", "deployment/web", "--timeout=90s", timeout_s=100)
    # A machine that was off is said to be as Ready as before until its kubelet has reported.
    eventually(
        lambda: cluster.kubectl.run("exec", "deployment/web", "--", "hostname").stdout,
        lambda name: name.startswith("web-"),
    )
    assert "etcdctl version" in cluster.kubectl(
        "-n", "kube-system", "exec", "etcd-controlplane", "--", "etcdctl", "version"
    )
    assert cluster.on("controlplane", "systemctl", "is-active", "kubelet", "containerd") == "active\nactive\n"


def test_a_wheel_with_the_oldest_dependencies_starts_a_cluster(installed: Cluster) -> None:
    place = installed.directory
    built = release(place, "--start=none", "--output=dist")
    assert built.returncode == 0, built.stderr
    assert "it is not empty" in release(place, "--start=none", "--output=dist").stderr
    bounds = subprocess.run(
        [sys.executable, CHECKOUT / "scripts/lower-bounds"], stdout=subprocess.PIPE, text=True, check=True
    ).stdout
    (place / "bounds.txt").write_text(bounds)
    (wheel,) = place.glob("dist/kubette-*.whl")
    # Compiling every module of every library takes longer than all the rest; a cluster imports a tenth of them.
    pip(place, "install", "--quiet", "--no-compile", f"--constraint={place / 'bounds.txt'}", str(wheel))
    programs = {path.name for path in (place / "venv/bin").iterdir()}
    # they would hide the host's
    assert not programs & {"systemctl", "journalctl", "service", "etcd", "kubelet", "containerd"}
    flags = f"--workers=0 --api-port={installed.api_port}"
    started = github_action.run(place, place / "venv", installed.environment, cluster_name=installed.name, args=flags)
    assert started.returncode == 0, started.stdout + started.stderr
    installed.program = str(github_action.programs(place) / "kubette")
    installed.kubectl_program = str(github_action.programs(place) / "kubectl")
    assert_knows_its_commit(installed)
    subprocess.run([installed.program, "go-package", place / "copy"], check=True)
    assert (place / "copy/cluster.go").read_text().endswith((CHECKOUT / "go/cluster.go").read_text())
    installed.kubectl("create", "deployment", "web", "--image=nginx")
    drive(installed)


def test_a_git_url_takes_the_cluster_over(installed: Cluster) -> None:
    assert installed.program.startswith(str(installed.directory)), "the wheel was not installed"
    installed("down")
    pip(
        installed.directory,
        "install",
        "--quiet",
        "--force-reinstall",
        "--no-deps",
        f"git+file://{installed.directory / 'source'}",
    )
    assert_knows_its_commit(installed)
    installed.up()
    drive(installed)


def test_a_checkout_of_git_for_windows_takes_the_cluster_over(installed: Cluster) -> None:
    installed("down")
    checkout = installed.directory / "windows checkout"
    settings = ["-c", "core.autocrlf=true", "-c", "core.symlinks=false"]
    subprocess.run(["git", "clone", "--quiet", *settings, installed.directory / "source", checkout], check=True)
    # A container image is built from such files, without their repository.
    shutil.rmtree(checkout / ".git")
    pip(checkout.parent, "wheel", "--quiet", "--no-deps", "--wheel-dir=windows-dist", str(checkout))
    (wheel,) = installed.directory.glob("windows-dist/*.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert archive.read("kubette/systemd/kubelet.service") == (CHECKOUT / "systemd/kubelet.service").read_bytes()
    # The locked releases replace the oldest ones.
    (checkout / ".venv").symlink_to(installed.directory / "venv")
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    variables["KUBETTE_PIP_ARGS"] = "--no-compile"
    subprocess.run([*isolation.outside(), checkout / "scripts/install"], env=variables, timeout=TIMEOUT_S, check=True)
    installed.up()
    drive(installed)
    assert installed.on("controlplane", "ls", str(checkout / "manifests/hosts")) == "kubette.yaml\n"
    installed("down", "--purge")


@pytest.mark.long
def test_a_release_starts_a_cluster_with_each_of_its_files(installed: Cluster) -> None:
    done = release(installed.directory)
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("starting a cluster") == 2
    assert [Path(line).suffix for line in done.stdout.splitlines() if Path(line).exists()] == [".gz", ".whl"]
