"""Describes a cluster in the report of a failed test.

Logs are read from the machines' disks, so they are available even when the API is down. The report ends up
in the logs of CI systems, so the values of Secrets are hidden in it.
"""

import datetime
import subprocess
from collections.abc import Iterator
from pathlib import Path

from kubette.cluster import diagnosis
from kubette.cluster import fault_journal as faults
from kubette.cluster.access import journal
from kubette.cluster.access.log_tail import tail
from kubette.library.cluster import Cluster
from kubette.stdx import shell_quoting
from kubette.stdx.printable import Printable, multiline, printable
from kubette.testing import operator_report
from kubette.testing.cluster import Cluster as FixtureCluster
from kubette.tools.log_check import reader
from kubette.tools.log_export import stored_secrets

LINES_OF_OWN = 40
LINES_OF_SYSTEM = 5
ROWS_MAX = 40
LOGS_MAX = 30
OWN_FAULTS_MAX = 5
ANSWER_TIMEOUT_S = 20.0
_LOOKS = (
    ("nodes",),
    ("pods", "--all-namespaces", "--output=wide"),
    ("events", "--all-namespaces", "--sort-by=.metadata.resourceVersion"),
)


def sections(cluster: FixtureCluster, test_started_at: float = 0.0) -> list[tuple[str, str]]:
    found = sections_since(cluster, cluster.handed_out_at, max(test_started_at, cluster.handed_out_at))
    return [(title.plain(), text.plain()) for title, text in found]  # xdist sends them to its main process.


def sections_since(cluster: Cluster, faults_since: float, requests_since: float) -> list[tuple[Printable, Printable]]:
    """Return titles and texts. What most likely explains the failure comes last, next to the summary."""
    found = [*_system_logs(cluster), *_looks(cluster), *operator_report.custom_resources(cluster)]
    found.append(("faults", _faults(cluster, faults_since)))
    found += operator_report.last_requests(cluster, requests_since)
    found += _own_logs(cluster)
    found.append(("a fault in kubette, and not in your test", _own_faults(cluster)))
    texts = [(printable(f"kubette {cluster.name}: {title}"), printable(*lines)) for title, lines in found if lines]
    mask = stored_secrets.read(cluster.cluster_dir).mask()
    return [(printable(mask.hide(title)), multiline(mask.hide(text))) for title, text in texts]


def _looks(cluster: Cluster) -> Iterator[tuple[str, list[str]]]:
    for words in _LOOKS:
        try:
            done = cluster.kubectl.run("get", *words, timeout=ANSWER_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            yield words[0], [f"no response within {ANSWER_TIMEOUT_S:.0f} s"]
            return
        lines = (done.stdout + done.stderr).rstrip("\n").split("\n")
        yield words[0], lines[-1:] if done.returncode else lines[:1] + lines[1:][-ROWS_MAX:]
        if done.returncode:
            return


def _faults(cluster: Cluster, since: float) -> list[str]:
    return [
        (
            f"{datetime.datetime.fromtimestamp(one['time'], datetime.UTC):%H:%M:%S.%f} {one['event']}: "
            f"{one['command']}: {one['proof']}"
        )
        for one in faults.read(cluster.cluster_dir)[-ROWS_MAX:]
        if one["time"] >= since
    ]


def _own_faults(cluster: Cluster) -> list[str]:
    faults = reader.recent_faults(cluster.cluster_dir)[-OWN_FAULTS_MAX:]
    return [line for fault in faults for line in map(multiline, (str(fault), *fault.details))]


def _system_logs(cluster: Cluster) -> Iterator[tuple[str, list[str]]]:
    for root in sorted(cluster.cluster_dir.root.glob("machines/*"))[:LOGS_MAX]:
        lines = journal.tail(root, "", 2 * LINES_OF_SYSTEM)
        for folder in sorted(root.glob("var/log/pods/kube-system_*/*")):
            lines += [
                f"{folder.name}: {diagnosis.content(line)}"
                for log in _runs(folder)[-1:]
                for line in tail(log, LINES_OF_SYSTEM)
            ]
        yield f"journal and system pods of {root.name}", list(map(multiline, lines))


def _own_logs(cluster: Cluster) -> Iterator[tuple[str, list[str]]]:
    folders = [
        one
        for one in sorted(cluster.cluster_dir.root.glob("machines/*/var/log/pods/*/*"))
        if not one.parent.name.startswith("kube-system_")
    ]
    for folder in folders[:LOGS_MAX]:
        pod = "/".join(folder.parent.name.split("_")[:2])
        for log in _runs(folder)[-2:]:  # The previous log shows why a container crashed.
            restarted = f" after restart {log.stem}" if int(log.stem) else ""
            yield (
                f"log of {pod}, container {folder.name}{restarted}",
                [multiline(diagnosis.content(line)) for line in tail(log, LINES_OF_OWN)],
            )
    for started in cluster.started:
        code = started.process.poll()
        yield (
            f"output of {shell_quoting.join(started.command)}",
            list(map(multiline, tail(started.log, LINES_OF_OWN))) + ([] if code is None else [f"(exit code {code})"]),
        )


def _runs(folder: Path) -> list[Path]:
    return sorted(
        (log for log in folder.glob("*.log") if log.stem.isdecimal() and not log.is_symlink()),
        key=lambda log: int(log.stem),
    )
