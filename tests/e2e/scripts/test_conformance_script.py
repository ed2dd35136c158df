"""`scripts/conformance`, with a small program in the place of upstream's suite."""

import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from harness.session import judges

ROOT = Path(__file__).parents[3]
SCRIPT = ROOT / "scripts/conformance"

# It asks the cluster for its release, logs in to a machine through the bastion, and writes a report in Ginkgo's format.
SUITE = """#!{python}
import asyncio, json, os, subprocess, sys
if sys.argv[1:] == ["--version"]:
    print("v1.35.1")
    sys.exit()
flags = dict(flag.partition("=")[::2] for flag in sys.argv[1:])
version = subprocess.check_output([flags["--kubectl-path"], "--kubeconfig", flags["--kubeconfig"], "get", \
"--raw=/version"])

async def ssh(host, line):
    import asyncssh
    login = dict(username=os.environ["KUBE_SSH_USER"], client_keys=[os.environ["KUBE_SSH_KEY_PATH"]], known_hosts=None)
    address, port = os.environ["KUBE_SSH_BASTION"].split(":")
    try:
        async with asyncssh.connect(address, int(port), **login) as bastion, bastion.connect_ssh(host, **login) as node:
            done = await node.run(line)
            return done.stdout, done.stderr, done.exit_status
    except asyncssh.ChannelOpenError as error:
        return error.reason

def spec(name, state, attempts=1):
    return dict(LeafNodeType="It", LeafNodeText=name, State=state, NumAttempts=attempts, \
Failure=dict(Message="it broke"))

if flags["--ginkgo.label-filter"] == "Serial || Disruptive":
    print(asyncio.run(ssh("controlplane", "sudo systemctl is-active kubelet; hostname >&2; exit 7")))
    print(asyncio.run(ssh("127.0.0.1", "true")))
    specs = [spec("[sig-apps] fails", "failed"), spec("[sig-apps] skips itself", "skipped"), spec("[sig-apps] is left \
out", "skipped", 0)]
else:
    on_release = "passed" if b"v1.35.1" in version else "failed"
    specs = [spec("[sig-apps] passes", on_release), spec({listed[0]!r}, "failed"), spec({listed[1]!r}, "passed")]
json.dump([dict(SpecReports=specs)], open(flags["--ginkgo.json-report"], "w"))
"""


def conformance(*args):
    return subprocess.run([sys.executable, SCRIPT, *args], capture_output=True, text=True, check=False)


@pytest.mark.needs("kubectl")
def test_it_runs_both_phases_on_the_suites_release_and_reports_each_surprise(tmp_path):
    listed = yaml.safe_load((ROOT / "scripts/judging/expected_failures.yaml").read_text())[0]["tests"]
    suite = tmp_path / "e2e.test"
    suite.write_text(SUITE.format(python=sys.executable, listed=listed))
    suite.chmod(0o755)
    (tmp_path / "kubectl").symlink_to(judges.find("kubectl"))
    done = conformance(suite, "--procs=1", "--up=--workers=0", f"--output={tmp_path / 'output'}")
    assert done.returncode == 1, done.stderr
    assert "FAILED [sig-apps] fails\n    it broke\n" in done.stdout
    assert f"PASSED, but listed as an expected failure: {listed[1]}" in done.stdout
    assert listed[0] not in done.stdout
    assert done.stdout.splitlines()[-2].split() == ["total", "1", "1", "1", "1", "1"]
    assert (tmp_path / "output/machines/controlplane/pods").is_dir()
    assert (tmp_path / "output/serial.log").read_text().splitlines() == [
        str(("active\n", "controlplane\n", 7)),
        "127.0.0.1:22 is not the SSH port of a machine",
    ]


@pytest.mark.parametrize(
    ("program", "message"), [("missing", "No such file or directory"), (sys.executable, "prints no Kubernetes release")]
)
def test_it_names_what_is_wrong_with_the_suite(program, message):
    done = conformance(program)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert message in done.stderr
