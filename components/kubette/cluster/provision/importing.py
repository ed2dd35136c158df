"""Runs the importer, which fills the disk of a copy's machine from the user's files.

It is a process of its own. So the memory that it needs is given back, and no machine inherits the original's keys.
"""

import dataclasses
import json
import os
import subprocess
import sys

from kubette.api.copies import protocol
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import component_checks
from kubette.machines import layout, spec
from kubette.machines.supervision import warm
from kubette.stdx import ip_family
from kubette.stdx.printable import multiline, printable

_DATA_DIR = "/var/lib/etcd"


def checked(
    cluster_dir: layout.Layout, cluster: spec.Cluster, release: str, accepts_incomplete: bool, progress: Progress
) -> tuple[spec.Cluster, protocol.Report]:
    """Import the inputs, and check the settings against their release. Return the cluster with that release."""
    with progress.phase("Reading the inputs"):
        report = run(cluster_dir, cluster, release)
    if report["warnings"] and not accepts_incomplete:
        heading = "cannot make a whole copy; --accept-incomplete, or the setting of that name, accepts what it lacks:"
        raise CommandError(printable(heading, *(f"  {warning}" for warning in report["warnings"])))
    for line in report["account"]:
        progress.say(f"   {line}")
    for warning in report["warnings"]:
        progress.warn(warning)
    cluster = dataclasses.replace(cluster, kubernetes_version=report["release"])
    component_checks.check(cluster)
    return cluster, report


def run(cluster_dir: layout.Layout, cluster: spec.Cluster, release: str) -> protocol.Report:
    """Import the cluster's inputs, as objects of `release` if that is given. Raises CommandError."""
    machine = cluster.control_planes[0]
    request: protocol.Request = {
        "caller": os.getpid(),
        "inputs": list(cluster.copied_from),
        "release": release,
        "root": str(cluster_dir.machine_root(machine.name)),
        "dataDir": _DATA_DIR,
        "member": machine.name,
        "peerUrl": f"https://{ip_family.host_port(machine.address, 2380)}",
    }
    command = [sys.executable, "-P", "-m", "kubette.importer", json.dumps(request)]
    # An input may be a pipe that the shell has given us, such as /dev/fd/63.
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, close_fds=False) as process:
        try:
            warm.load()  # The boot needs this next, and it can use another core meanwhile.
            output, errors = process.communicate()
        except BaseException:
            process.kill()
            raise
    if process.returncode:
        raise failure("read the inputs", process.returncode, errors)
    report: protocol.Report = json.loads(output)
    return report


def shortcomings(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[str]:
    """Return the names of the reasons why a copy was not whole when it was made."""
    path = cluster_dir.machine_root(cluster.control_planes[0].name) / protocol.SHORTCOMINGS_PATH.lstrip("/")
    try:
        rules: list[str] = json.loads(path.read_bytes())
    except FileNotFoundError:  # An earlier kubette has made the copy.
        return ["unchecked"]
    return rules


def failure(action: str, code: int, output: bytes) -> CommandError:
    """Return the error of a process that reads the user's inputs. `output` is its standard error."""
    errors = output.decode(errors="replace").strip()
    if code < 0:
        return CommandError(f"cannot {action}: the process for that was killed, perhaps for lack of memory")
    if "Traceback (most recent call last)" in errors and not os.environ.get("KUBETTE_TRACEBACK"):
        cause = errors.splitlines()[-1]
        return CommandError(f"cannot {action}: internal error: {cause}; KUBETTE_TRACEBACK=1 shows more")
    return CommandError(multiline(errors))  # The process has made its own messages printable.
