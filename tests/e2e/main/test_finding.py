"""`kubette explore` finds the bug of an operator that does not survive a crash between two writes."""

import shutil
import subprocess
import sys
from pathlib import Path

PLANTED = Path(__file__).parents[1] / "explorer/planted_operators"
SCENARIO = """set -e
echo '{"apiVersion": "shop.example/v1", "kind": "Database", "metadata": {"name": "shop"}, "spec": {"backup": true}}' |
  kubectl create --validate=false -f -
kubectl wait database/shop --for=jsonpath={.status.backup}=true --timeout=2m
"""


def test_a_crash_between_two_writes_is_found_and_reported(scratch_cluster, tmp_path):
    shutil.copytree(PLANTED, tmp_path, dirs_exist_ok=True)
    cluster = scratch_cluster("explored")
    cluster.up("--workers=0")
    cluster.kubectl("apply", "-f", str(PLANTED / "crd.yaml"))
    quick = ("--faults=kill", "--max-findings=1", "--runs=2", "--jobs=1", "--settle=2s", "--patience=5s")
    command = cluster.command("explore", *quick, f"--spawn={sys.executable} plain.py", "--", "sh", "-c", SCENARIO)
    environment = {**cluster.environment, "BUGS": "crash", "XDG_CACHE_HOME": str(tmp_path / "cache")}
    environment["XDG_STATE_HOME"] = str(tmp_path / "state")
    environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    printed = done.stdout + done.stderr
    assert done.returncode == 1, printed
    assert 'killed after "create secrets shop-admin", before "create secrets shop-replication"' in printed
    assert "Secret default/shop-replication is missing" in (tmp_path / "explore-report/finding-1.md").read_text()
