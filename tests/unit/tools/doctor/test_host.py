"""`kubette doctor` without a cluster, and the advice for a host that forbids user namespaces."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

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
