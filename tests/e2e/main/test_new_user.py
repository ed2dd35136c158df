"""A new ordinary user types the README in a checkout that belongs to root, and then tries the tools on that cluster."""

import dataclasses
import subprocess
from pathlib import Path

import psutil
import pytest

from harness.clusters.learner import lab
from harness.documents.documentation import steps
from harness.documents.shell import BASH, Shell, path_before_installation
from harness.processes import users
from harness.processes.eventually import eventually
from harness.samples.checkout import copy_checkout
from harness.session import isolation

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("useradd", "curl"),
    pytest.mark.timeout(900),
]

USER = "kubette-new"
CURL_TIMEOUT = 28
# It also imports what kubette's functions import only when they are called.
LIST_UNCOMPILED = r"""
import importlib, os, pathlib, re, sys, kubette
statement = re.compile(r"^ *(?:from (\w[\w.]*) import |import (\w[\w.]*)( as \w+)?$)", re.MULTILINE)
source = pathlib.Path(kubette.__file__).parent
for path in source.rglob("*.py"):
    # These are pytest's, which runs on the host.
    if not path.is_relative_to(source / "testing"):
        for found in statement.finditer(path.read_text()):
            importlib.import_module(found[1] or found[2])
for module in list(sys.modules.values()):
    cached = getattr(getattr(module, "__spec__", None), "cached", None)
    if cached and not cached.startswith(sys.base_prefix + "/lib") and not os.path.exists(cached):
        print(module.__name__)
"""


@pytest.fixture(scope="module")
def home():
    with users.temporary(USER):
        yield Path(f"~{USER}").expanduser()


@pytest.fixture(scope="module")
def checkout(home):
    copy_checkout(home / "kubette", with_bytecode=False)
    subprocess.run(["chmod", "-R", "a=rX", home / "kubette"], check=True)
    return home / "kubette"


@pytest.fixture(scope="module")
def as_user(home):
    return (*users.as_user(USER), f"PATH={path_before_installation()}")


@pytest.fixture(scope="module")
def programs(as_user, checkout):
    # scripts/up would install too, but the README's fixed ports need a network of their own, which has no packages.
    install = [*isolation.outside(), *as_user, checkout / "scripts/install"]
    return Path(subprocess.check_output(install, text=True).strip(), "bin")


@pytest.fixture(scope="module")
def mine(home, as_user, checkout, programs, new_cluster):
    """The default cluster, after the user has typed the README."""
    cluster = new_cluster(
        "kubette", home, as_user=as_user, program=f"{programs}/kubette", kubectl_program=f"{programs}/kubectl"
    )
    with isolation.sealed():
        try:
            with Shell(cluster.environment, (*as_user, *BASH)) as shell:
                shell.run(f"cd {checkout}")
                for step in steps("README.md"):
                    if step.command != "scripts/test":  # CI has just run that.
                        shell.type(step)
            yield cluster
        finally:
            dataclasses.replace(cluster, name="ha").run("down", "--purge")
            cluster.remove()


@pytest.fixture(scope="module")
def web(mine):
    """The address of a pod on node02."""
    mine.kubectl("run", "web", "--image=nginx", '--overrides={"spec":{"nodeName":"node02"}}')
    mine.kubectl.wait("condition=Ready", "pod/web", timeout_s=120)
    return mine.kubectl.jsonpath("{.status.podIP}", "pod", "web")


# This test comes first, because a command on the host would compile what the installation has left out.
def test_all_that_kubette_imports_is_compiled_after_the_installation(as_user, programs):
    command = [*as_user, programs / "python", "-B", "-c", LIST_UNCOMPILED]
    assert subprocess.check_output(command, text=True).splitlines() == []


def test_the_readme_works_without_root_and_without_writing_to_the_checkout(mine, checkout):
    assert psutil.Process(mine.status()["pid"]).username() == USER
    assert {path.owner() for path in checkout.rglob("*")} == {"root"}


def test_a_partition_cuts_one_machine_off_from_a_pod_until_it_is_healed(mine, web):
    def fetch_from(machine, timeout_s=30):
        return mine.run("ssh", machine, "--", "curl", "-sf", f"-m{timeout_s}", web).returncode

    eventually(lambda: fetch_from("node01") == 0)
    mine("chaos", "partition", "node01", "/", "node02")
    assert fetch_from("node01", timeout_s=2) == CURL_TIMEOUT
    assert fetch_from("controlplane") == 0
    mine("chaos", "heal")
    assert fetch_from("node01") == 0


def test_a_full_disk_refuses_writes_until_it_is_healed(mine):
    write = "echo some > /srv/notes"
    mine("chaos", "disk", "node01", "full", "--path=/srv")
    assert "No space left on device" in mine.refused("node01", write)
    mine.typed("node02", write)
    mine("chaos", "heal")
    mine.typed("node01", write)


def test_a_rollback_brings_back_the_objects_of_its_checkpoint(mine):
    mine.kubectl("create", "configmap", "earlier")
    mine("checkpoint", "good")
    mine.kubectl("delete", "configmap", "earlier")
    mine.kubectl("create", "configmap", "later")
    mine("rollback", "good", timeout_s=240)
    assert (
        mine.kubectl("get", "configmap", "earlier", "later", "--ignore-not-found", "-o=name") == "configmap/earlier\n"
    )


def test_an_exercise_is_graded_before_and_after_its_repair(mine):
    assert "A worker stops reporting" in lab(mine, "start", "kubelet-stopped")
    graded = mine.run("lab", "check")
    assert graded.returncode == 1
    assert "the kubelet of node01 is not active" in graded.stdout
    mine.typed("node01", "systemctl start kubelet")
    assert "kubelet-stopped: done (2 of 2)" in lab(mine, "check", "--wait=2m")


def test_scripts_down_leaves_no_process(mine, checkout):
    subprocess.run([*mine.as_user, checkout / "scripts/down", "--purge"], env=mine.environment, check=True)
    assert users.processes_of(USER) == []
