"""`scripts/bench export`: the time and the memory of `kubette export --data`, for a small volume and a large one."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks import table
from benchmarks.table import Row
from kubette import Cluster

VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "9Gi"}, "hostPath": {"path": "/var/data"}},
}


def grow(file: Path, megabytes: int) -> None:
    with file.open("ab") as data:
        while data.tell() < megabytes * 10**6:
            data.write(os.urandom(10**6))
    os.sync()


def export(cluster: Cluster, home: Path) -> dict[Row, float]:
    command = [Path(sys.executable).with_name("kubette"), "export", f"--name={cluster.name}", "--data", home / "out"]
    environment = os.environ | {"KUBETTE_HOME": str(home)}
    with tempfile.TemporaryFile("w+") as output:
        started = time.monotonic()
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        took_s = time.monotonic() - started
        output.seek(0)
        said = output.read()
    assert process.returncode == 0, said
    shutil.rmtree(home / "out")
    return {
        Row("the whole export", "s"): took_s,
        Row("the pause of the machine", "s"): float(re.findall(r"Pausing.* ([\d.]+)s", said)[0]),
        Row("peak resident memory of its largest process", "MB"): usage.ru_maxrss / 1024,
    }


def time_of_tar(directory: Path, home: Path) -> float:
    script = 'tar -C "$0" -cf plain.tar . && sync plain.tar && sha256sum plain.tar && rm plain.tar'
    started = time.monotonic()
    subprocess.run(["sh", "-c", script, directory], cwd=home, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - started


def measure(quick: bool) -> None:
    sides = {}
    with tempfile.TemporaryDirectory() as folder, Cluster.create(workers=0, home=folder) as cluster:
        cluster.apply(VOLUME)
        directory = cluster.cluster_dir.machine_root("controlplane") / "var/data"
        directory.mkdir()
        for megabytes in (2, 20) if quick else (200, 2000):
            grow(directory / "file", megabytes)
            tar_s = time_of_tar(directory, Path(folder))
            sides[f"{megabytes} MB"] = export(cluster, Path(folder)) | {Row("tar, sync and sha256sum", "s"): tar_s}
    table.show_sides(sides)
