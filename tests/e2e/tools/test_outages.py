"""The outages refuse cures that do not last, and they also happen with upstream's programs.

test_labs.py starts, solves and resets each of them on kubette's own.
"""

import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness.clusters import lab_errors, learner
from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.kube_api import current_etcd
from harness.session import judges
from kubette.tools.lab import library, outage_list

pytestmark = [pytest.mark.long, lab_errors.marker(*outage_list.names())]

CURES = Path(__file__).with_name("outage_cures")


def _cures() -> Iterator[Any]:
    """Yield what an engineer might type. The check must refuse a cure that has a `complaint`, with those words."""
    for name in outage_list.names():
        for number, cure in enumerate(yaml.safe_load((CURES / f"{name}.yaml").read_text()), 1):
            yield pytest.param(name, cure, id=f"{name}-{number}")


@pytest.fixture(scope="module")
def ours(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("outages")
    cluster.up()
    yield cluster
    cluster.remove()


@pytest.fixture(scope="module")
def upstreams(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("real-outages")
    with current_etcd.added_to(judges.UPSTREAM) as programs:
        cluster.up(f"--upstream={programs}", "--runtime=containerd")
    yield cluster
    cluster.remove()


@contextmanager
def during(cluster: Cluster, name: str) -> Iterator[None]:
    try:
        lab(cluster, "start", name)
        yield
    finally:
        lab(cluster, "reset")


@pytest.mark.batch("cures")
def test_the_task_is_printed_when_its_outage_has_begun(ours: Cluster) -> None:
    command = ours.command("lab", "start", "outage-grafana")
    try:
        with subprocess.Popen(command, env=ours.environment, stdout=subprocess.PIPE, text=True) as start:
            assert any("You are on call" in line for line in start.stdout)
            assert "FAILED" in ours.kubectl("-n", "lab", "logs", "customers", "--tail=1")
            start.communicate()
    finally:
        lab(ours, "reset")


@pytest.mark.batch("cures")
@pytest.mark.parametrize(("name", "cure"), list(_cures()))
def test_the_check_accepts_only_a_cure_that_lasts(ours: Cluster, name: str, cure: dict[str, str]) -> None:
    with during(ours, name):
        typed = ours.run("ssh", "controlplane", "--", "bash", "-ec", cure["run"], timeout_s=learner.TIMEOUT_S)
        assert typed.returncode == 0, typed.stdout + typed.stderr

        # After a right cure, a node that has just crashed may still have to reboot.
        wait = "0s" if "complaint" in cure else "180s"
        graded = ours.run("lab", "check", f"--wait={wait}", timeout_s=learner.TIMEOUT_S)

        assert graded.returncode == ("complaint" in cure), f"{cure['what']}\n{graded.stdout}"
        assert cure.get("complaint", f"{name}: done") in graded.stdout


@pytest.mark.root
@pytest.mark.batch("upstream")
@pytest.mark.needs("ctr", "runc", "iptables-restore", "/usr/lib/cni/ptp", "kubelet", "kube-proxy")
@pytest.mark.parametrize("name", outage_list.names())
def test_upstreams_programs_have_the_same_outage_and_cure(upstreams: Cluster, name: str) -> None:
    checks = library.own(name).exercise().checks
    with during(upstreams, name):
        graded = upstreams.run("lab", "check", timeout_s=learner.TIMEOUT_S)
        assert graded.returncode == 1, graded.stdout

        assert f"{name}: done ({len(checks)} of {len(checks)})" in lab(upstreams, "solve")
