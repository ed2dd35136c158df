"""Where `kubette up --upstream` gets its programs: a directory, or a download from a mirror on loopback.

The programs are scripts that print a version, and no test starts a control plane.
"""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters import upstream
from harness.clusters.cluster import Cluster

HINT = "pass their directory: --upstream DIRECTORY"
BARE = ("--machines-only", "--workers=0")


@pytest.fixture
def cluster(new_cluster: Callable[..., Cluster], request: pytest.FixtureRequest) -> Iterator[Cluster]:
    made = new_cluster(f"source-{abs(hash(request.node.name))}")
    yield made
    made.remove()


@pytest.fixture
def mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[upstream.Mirror]:
    with upstream.mirror(upstream.make_believe(tmp_path / "published")) as served:
        for name, value in served.environment.items():
            monkeypatch.setenv(name, value)
        yield served


def refusal(cluster: Cluster, *flags: str) -> str:
    """Return the error of an `up` that must fail and leave nothing behind."""
    done = cluster.run("up", *flags)
    assert done.returncode == 1, done.stderr
    assert "Traceback" not in done.stderr
    assert list(cluster.directory.iterdir()) == []
    return done.stderr


def test_a_release_is_downloaded_once_and_the_cluster_keeps_its_programs(
    cluster: Cluster, mirror: upstream.Mirror
) -> None:
    assert 'Creating cluster "' + cluster.name + '" (v1.34.3)' in cluster.up("--upstream=v1.34.3", *BARE)
    assert cluster.on("controlplane", "etcd", "--version") == "etcd Version: 3.6.4\n"
    cluster("down", "--purge")
    mirror.requests.clear()
    cluster.up("--upstream=1.34.3", *BARE)
    assert mirror.requests == []
    cluster("down")
    (scheduler,) = cluster.home.glob(".upstream/*/kube-scheduler")
    upstream.script(scheduler, "echo I am a new build")
    scheduler.with_name("kube-apiserver").unlink()
    assert "kube-scheduler, which has changed" in cluster.run("up", "--upstream=v1.34.3").stderr
    cluster.up()
    assert "I am kube-scheduler" in cluster.on("controlplane", "kube-scheduler")
    cluster("down")
    assert "exists with --upstream=v1.34.3, not v1.34.2" in cluster.run("up", "--upstream=v1.34.2").stderr


def test_a_download_that_is_cut_off_leaves_nothing(cluster: Cluster, mirror: upstream.Mirror) -> None:
    mirror.cut_off.add(mirror.path_of(".tar.gz"))  # It is the last one, so the others were complete.
    assert ".tar.gz was cut off after" in refusal(cluster, "--upstream=v1.34.3")


def test_a_download_with_a_wrong_checksum_leaves_nothing(cluster: Cluster, mirror: upstream.Mirror) -> None:
    mirror.files[mirror.path_of("kube-scheduler")] += b"# changed\n"
    assert "kube-scheduler has the checksum" in refusal(cluster, "--upstream=v1.34.3")


def test_a_release_that_does_not_exist_is_named(cluster: Cluster, mirror: upstream.Mirror) -> None:
    assert "kube-apiserver.sha256: 404 Not Found" in refusal(cluster, "--upstream=v1.34.99")
    assert "kubette knows v1.30 to" in refusal(cluster, "--upstream=v1.20.0")


def test_offline_a_download_fails_with_the_directory_as_the_hint(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBETTE_KUBERNETES_MIRROR", "https://mirror.invalid")
    error = refusal(cluster, "--upstream=v1.36.5", "--offline")
    assert "offline" in error
    assert HINT in error


def test_a_directory_that_does_not_fit_is_refused(cluster: Cluster, tmp_path: Path) -> None:
    flag = f"--upstream={tmp_path}"
    assert "is not a directory" in refusal(cluster, f"{flag}/nowhere")
    assert "cannot find kube-apiserver, kube-controller-manager, kube-scheduler" in refusal(cluster, flag)
    upstream.make_believe(tmp_path)
    assert "but upstream's programs are v1.34.3" in refusal(cluster, flag, "--kubernetes-version=v1.33.0")
    upstream.script(tmp_path / "kube-scheduler", "echo Kubernetes v1.33.1")
    assert "it is v1.33.1, but kube-apiserver is v1.34.3" in refusal(cluster, flag)
    upstream.broken_program(tmp_path)
    (tmp_path / "broken").rename(tmp_path / "kube-scheduler")
    assert f"kube-scheduler --version: {upstream.LAST_WORDS}" in refusal(cluster, flag)
