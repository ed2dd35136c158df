"""The real runtime under the real init, in namespaces made for it: one machine, and one test for each scenario of
`runtime_scenarios`, `runtime_isolation_scenarios` and `runtime_tool_scenarios`.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

import component.runtime.runtime_tool_scenarios as scenarios
from harness.processes.init_box import CAN_UNSHARE

UNIT = """[Unit]
Description=Scenarios of the runtime's test
[Service]
Environment=PYTHONPATH={tests}
ExecStart=/bin/sh -c '{python} -m {module} {results}; kill -s RTMIN+4 1'
StandardOutput=file:{log}
KillMode=process
"""
# The machine's own /etc/systemd, /run and /var are fresh: everything the runtime writes is gone with the namespaces.
# /proc/sys and /usr are read-only, as on a machine of a cluster.
BOOT = """
set -e
mount --make-rprivate /
mount -t tmpfs none /run
for directory in /etc /var/lib; do
    mkdir -p /run/upper$directory /run/work$directory
    mount -t overlay -o lowerdir=$directory,upperdir=/run/upper$directory,workdir=/run/work$directory none $directory
done
for directory in /var/lib/containerd /var/lib/cni /var/lib/kubette /var/log /etc/cni /etc/systemd /etc/containerd \
/sys/fs/cgroup; do
    mkdir -p $directory
    mount -t tmpfs none $directory
done
rm -f /etc/machine-id /etc/resolv.conf /etc/crictl.yaml
echo scenarios >/etc/machine-id
touch /etc/resolv.conf /etc/hosts
mkdir -p /etc/systemd/system/multi-user.target.wants
mount -t proc proc /proc
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
mount --rbind /usr /usr
mount -o remount,bind,ro /usr
cp {unit} /etc/systemd/system/scenarios.service
ln -s ../scenarios.service /etc/systemd/system/multi-user.target.wants/
exec {python} -c '{init}'
"""
# As on a cluster, init has imported the launcher, so that a container starts without imports.
INIT = """
import gc
import kubette.runtime.launch.rootfs, kubette.runtime.launcher, kubette.runtime.user_namespaces.launch
from kubette.init.__main__ import main
from kubette.stdx import netlink
with netlink.Netlink() as link:
    link.set_up(link.existing_index("lo"))
gc.freeze()
main([])
"""


@pytest.fixture(scope="module")
def outcome(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """What came of each scenario: nothing, or a traceback."""
    place = tmp_path_factory.mktemp("runtime")
    unit, results, log = place / "unit", place / "results", place / "log"
    tests = Path(__file__).parents[2]
    unit.write_text(
        UNIT.format(python=sys.executable, tests=tests, module=scenarios.__name__, results=results, log=log)
    )
    boot = BOOT.format(unit=unit, python=sys.executable, init=INIT)
    flags = ["--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
    done = subprocess.run(
        ["unshare", *flags, "sh", "-c", boot], capture_output=True, text=True, timeout=500, check=False
    )
    assert results.exists(), f"the machine ended early ({done.returncode}):\n{done.stdout}{done.stderr}"
    found: dict[str, str] = json.loads(results.read_text())
    assert "start" not in found, found["start"]
    return found


@pytest.mark.root  # it mounts over /run and /var/log in its own namespace
@pytest.mark.slow
@pytest.mark.skipif(not CAN_UNSHARE, reason="no namespaces here")
@pytest.mark.parametrize("name", scenarios.NAMES)
def test_runtime(outcome: dict[str, str], name: str) -> None:
    assert outcome[name] == "", outcome[name]
