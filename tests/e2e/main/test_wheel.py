"""A wheel works on the newest Python, without its source and with only the dependencies that it declares."""

import re
import shutil
import subprocess
import sys

import pytest

from harness.processes.eventually import eventually
from harness.samples.checkout import ROOT, copy_checkout
from harness.session import isolation, judges

pytestmark = [pytest.mark.online, pytest.mark.needs(judges.NEWEST_PYTHON)]


def pip(python, *words):
    command = [*isolation.outside(), python, "-m", "pip", "--quiet", "--disable-pip-version-check", *words]
    subprocess.run(command, check=True)


def build_wheel(directory):
    source = directory / "source"
    copy_checkout(source, with_bytecode=False)
    pip(sys.executable, "wheel", "--no-deps", "--no-build-isolation", f"--wheel-dir={directory}", source)
    shutil.rmtree(source)
    (wheel,) = directory.glob("*.whl")
    return wheel


def install(wheel, venv):
    subprocess.run([judges.find(judges.NEWEST_PYTHON), "-m", "venv", venv], check=True)
    # The lock chooses the releases, so that a new one cannot fail an old commit. The wheel has no hash in it.
    constraints = venv / "constraints.txt"
    constraints.write_text(re.sub(r"\\\s+--hash=\S+", "", (ROOT / "requirements/run.txt").read_text()))
    pip(venv / "bin/python", "install", "--no-compile", f"--constraint={constraints}", wheel)


def test_an_installed_wheel_runs_a_deployment_behind_a_service(new_cluster, tmp_path):
    cluster = new_cluster("wheel")
    venv = cluster.directory / "venv"
    install(build_wheel(tmp_path), venv)
    cluster.program = str(venv / "bin/kubette")
    cluster.kubectl_program = str(venv / "bin/kubectl")
    cluster.up("--workers=0")
    cluster.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
    cluster.kubectl("expose", "deployment/web", "--port=80")
    cluster.kubectl("rollout", "status", "deployment/web", timeout_s=120)
    eventually(lambda: "Welcome to nginx" in cluster.kubectl.exec("deployment/web", "curl -s -m5 web"), timeout_s=120)
    # A CronJob's time zone must work on a host that has no zone files.
    old_zone = "import zoneinfo; zoneinfo.reset_tzpath([]); zoneinfo.ZoneInfo('US/Eastern')"
    subprocess.run([venv / "bin/python", "-c", old_zone], check=True)
    cluster.remove()
