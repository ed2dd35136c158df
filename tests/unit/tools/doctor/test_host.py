"""`kubette doctor` without a cluster, and the advice for a host that forbids user namespaces."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.processes import taken_listener
from kubette.machines.isolation import apparmor, namespaces

KUBETTE = str(Path(sys.executable).with_name("kubette"))


def doctor(home, *flags, before=()):
    environment = {**os.environ, "KUBETTE_HOME": str(home)}
    return subprocess.run(
        [*before, KUBETTE, "doctor", *flags], env=environment, capture_output=True, text=True, check=False
    )


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.more
def test_without_a_cluster_the_host_is_checked_and_nothing_is_left(tmp_path):
    done = doctor(tmp_path / "home")
    assert done.returncode == 0
    assert done.stdout.startswith("This computer can run a cluster.\n\n✓ machines\n✓ several users\n")
    assert not any(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.needs("setpriv")
def test_a_host_that_forbids_namespaces_is_told_what_to_do(tmp_path):
    done = doctor(tmp_path, "-o", "json", before=["setpriv", "--bounding-set=-sys_admin"])
    report = json.loads(done.stdout)
    assert (done.returncode, report["canRunCluster"]) == (1, False)
    assert "--privileged" in report["features"][0]["cause"]
    assert not report["features"][1]["works"]


def feature(done, name):
    return next(each for each in json.loads(done.stdout)["features"] if each["name"] == name)


@pytest.mark.slow
@pytest.mark.root
def test_a_taken_seccomp_listener_is_named(tmp_path):
    done = doctor(tmp_path, "--host", "-o", "json", before=taken_listener.COMMAND)
    verdict = feature(done, "seccomp listener")
    assert (done.returncode, verdict["works"]) == (0, False)
    assert "already holds" in verdict["cause"]
    assert "networkingMode=mirrored" in verdict["remedy"]


@pytest.mark.slow
@pytest.mark.root
def test_root_is_warned_of_a_cluster_without_its_guard():
    if not namespaces.is_hosts_root():
        pytest.skip("a user namespace restrains this root, so its clusters need no guard")
    ask = "from kubette.machines.host import seccomp_listener; print(seccomp_listener.guard_complaint())"
    command = [sys.executable, "-c", ask]
    assert subprocess.check_output(command, text=True) == "\n"
    complaint = subprocess.check_output([*taken_listener.COMMAND, *command], text=True)
    assert complaint.startswith("nothing guards this computer against root's machines, because another program")


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.needs("unshare")
def test_a_disk_on_which_a_cluster_starts_but_cannot_grow_is_named(tmp_path):
    small_disk = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o size=200M none "$KUBETTE_HOME" && "$@"', "-"]
    done = doctor(tmp_path, "--host", "-o", "json", before=small_disk)
    assert done.returncode == 0
    assert feature(done, "disk space")["cause"].endswith("has 209 MB free, and each control plane grows to 500 MB")


@pytest.mark.slow
def test_a_cluster_that_is_named_must_exist(tmp_path):
    done = doctor(tmp_path, "--name", "other")
    assert done.returncode == 1
    assert 'no cluster "other" found' in done.stderr


@pytest.mark.slow
def test_the_profile_is_for_the_installed_program(tmp_path):
    assert (
        f'profile kubette "{Path(KUBETTE).resolve().parent}/{{kubette,pytest}}"'
        in doctor(tmp_path, "--apparmor-profile").stdout
    )


def test_the_profile_covers_the_kind_shim():
    assert 'profile kubette-kind "/shim/kind"' in apparmor.profile(Path("/env/bin/kubette"), Path("/shim/kind"))


def test_a_path_is_not_read_as_a_pattern():
    assert '"/home/a b\\@x/\\[env\\]/bin/{kubette,pytest}"' in apparmor.profile(Path("/home/a b@x/[env]/bin/kubette"))


def test_on_ubuntu_the_profile_is_offered_before_the_sysctl():
    switches = {"kernel/apparmor_restrict_unprivileged_userns": "1"}
    advice = namespaces.explain_refusal(
        "unshare: Operation not permitted", switches, is_root=False, program="/my env/kubette"
    )
    assert advice.index("'/my env/kubette' doctor --apparmor-profile") < advice.index("sysctl -w")
