"""The real Ansible manages the machines from the host, as an ordinary user."""

import json
import re
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from e2e.machines.test_server_commands import USER, cluster_of
from harness.clusters.cluster import Cluster

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd", "ssh", "ansible-playbook"), pytest.mark.timeout(1500)]

EXAMPLE = Path(__file__).parents[3] / "manifests/examples/upgrade-playbook"
OPERATOR = "useradd --create-home --groups=sudo ops && echo ops:secret | chpasswd"


@pytest.fixture
def owned(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    with cluster_of(USER, new_cluster) as cluster:
        yield cluster


def play(cluster: Cluster, playbook: Path, *flags: str) -> dict[str, int]:
    """Run a playbook with the example's inventory, and return the number of changes on each machine."""
    (cluster.directory / "ssh_config").write_text(cluster("ssh-config"))
    inventory = shutil.copy(EXAMPLE / "inventory.ini", cluster.directory)
    words = [*cluster.as_user, "LC_ALL=C.UTF-8", "ansible-playbook", "-i", inventory, playbook, *flags]
    done = subprocess.run(words, input="", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return {name: int(count) for name, count in re.findall(r"(\S+) +: ok=\d+ +changed=(\d+)", done.stdout)}


def test_the_modules_that_prepare_a_node_change_it_once(owned: Cluster) -> None:
    owned.up("--machines-only", "--workers=0")
    owned.typed("controlplane", OPERATOR)
    playbook = Path(__file__).with_name("playbooks") / "prepare.yaml"
    flags = ("--limit=controlplane", "--user=ops", "-e", "ansible_become_password=secret")
    assert play(owned, playbook, *flags)["controlplane"] > 0
    owned("machine", "reboot", "controlplane")
    assert play(owned, playbook, *flags) == {"controlplane": 0}


@pytest.mark.long
def test_the_example_upgrades_and_reboots_every_machine_without_a_violation(owned: Cluster) -> None:
    def nodes(field: str) -> set[str]:
        return set(owned.kubectl("get", "nodes", f"-o=jsonpath={{.items[*].status.nodeInfo.{field}}}").split())

    owned.up("--control-planes=3", "--workers=1", "--kubernetes-version=v1.36.5")
    upgrade = (EXAMPLE / "upgrade.yaml", "-e", "version=1.37.4")
    boots = nodes("bootID")
    assert all(play(owned, *upgrade, "--check").values())
    assert (nodes("bootID"), nodes("kubeletVersion")) == (boots, {"v1.36.5"})

    words = owned.command("check", "--for=25m")
    with psutil.Popen(words, env=owned.environment, stdout=subprocess.PIPE, text=True) as runuser:
        try:
            changes = play(owned, *upgrade)
        finally:
            runuser.children()[0].send_signal(signal.SIGINT)
        verdict = runuser.communicate()[0]
    print(verdict)
    assert (runuser.returncode, "no violation" in verdict) == (0, True)
    assert (len(nodes("bootID") - boots), nodes("kubeletVersion")) == (4, {"v1.37.4"})
    pods = json.loads(owned.kubectl("get", "pods", "-A", "-l", "component=kube-apiserver", "-o=json"))["items"]
    assert [pod["spec"]["containers"][0]["image"].split(":")[1] for pod in pods] == ["v1.37.4"] * 3
    assert play(owned, *upgrade) == dict.fromkeys(changes, 0)
    assert owned.run("doctor").returncode == 0
