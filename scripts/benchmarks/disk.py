"""`scripts/bench disk`: how much the fault `lose-unsynced` slows PostgreSQL down.

PostgreSQL runs in a pod on a worker, with its default settings. pgbench runs on the control plane, which has no fault.
"""

import re
import statistics
import tempfile
from pathlib import Path

from benchmarks import table
from benchmarks.table import Row
from harness.images import debian_images, oci_images
from harness.processes.eventually import eventually
from kubette import Cluster

CLIENTS = (1, 4)
SERVE = (
    "chown postgres $PGDATA && gosu postgres initdb --no-sync && echo host all all all trust >> $PGDATA/pg_hba.conf"
    " && exec gosu postgres postgres -h '*'"
)


def start_pods(cluster: Cluster, folder: Path) -> list[str]:
    """Return the arguments of kubectl that run pgbench against a filled database."""
    image = debian_images.postgres(oci_images.Layout(folder / "image"))
    oci_images.skopeo("copy", image, f"docker-archive:{folder}/image.tar:pg:1")
    cluster.load(folder / "image.tar")
    for name, machine, script in (("server", "node01", SERVE), ("client", "controlplane", "sleep 9999")):
        placed = f'--overrides={{"spec": {{"nodeName": "{machine}"}}}}'
        cluster.kubectl("run", name, "--image=pg:1", placed, "--command", "--", "sh", "-c", script)
    cluster.wait("pod", "client", "Ready")
    address = cluster.wait("pod", "server", "Ready")["status"]["podIP"]
    pgbench = ["exec", "client", "--", "pgbench", f"postgres://postgres@{address}/postgres"]
    eventually(lambda: cluster.kubectl.run(*pgbench, "--initialize", "--scale=10").returncode == 0)
    return pgbench


def measure(quick: bool) -> None:
    def rate(clients: int) -> float:
        printed = cluster.kubectl(*pgbench, f"--client={clients}", f"--time={1 if quick else 5}")
        return float(re.findall(r"tps = ([\d.]+)", printed)[0])

    sides: dict[str, dict[Row, float]] = {"lose-unsynced": {}, "no fault": {}}
    with tempfile.TemporaryDirectory() as folder, Cluster.create(workers=1, home=folder) as cluster:
        pgbench = start_pods(cluster, Path(folder))
        for clients in CLIENTS:
            plain = []
            traced = []
            for _ in range(1 if quick else 3):
                plain.append(rate(clients))
                fault = cluster.chaos.disk("node01", "lose-unsynced")
                traced.append(rate(clients))
                fault.heal()
            row = Row(f"transactions, pgbench --client={clients}", "/s")
            sides["lose-unsynced"][row] = statistics.median(traced)
            sides["no fault"][row] = statistics.median(plain)
    table.show_sides(sides)
