"""The doctor shows the deciding line of a failure that no rule knows, and names its own plumbing when that stops."""

import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.clusters import doctor_visits
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from kubette.tools.doctor.probes.targets import BOOT_S

MACHINES = ("controlplane", "node01")
UNIT = r"""printf '%s\n' '[Service]' 'Environment=API_TOKEN=hunter2' 'Restart=always' 'RestartSec=3' \
  'ExecStart=/bin/sh -c "echo fatal: the ledger is locked; exit 3"' >/etc/systemd/system/ledger.service"""


@pytest.fixture(scope="module")
def patient(new_cluster) -> Iterator[Cluster]:
    cluster = new_cluster("evidence")
    cluster.up("--workers=1")
    yield cluster
    cluster.remove()


def record(cluster: Cluster) -> Path:
    return cluster.home / cluster.name / "last-healthy.json"


def first_screen(cluster: Cluster) -> str:
    return "\n".join(cluster.run("doctor").stdout.splitlines()[:25])


def test_changes_since_up_are_shown_without_credentials_even_when_stopped(patient: Cluster) -> None:
    for machine in MACHINES:
        patient.typed(machine, f"{UNIT}; echo '192.0.2.1 registry' >>/etc/hosts")
    patient("down")
    said = first_screen(patient)
    assert "/etc/hosts on controlplane, node01: changed\n    + 192.0.2.1 registry" in said
    assert "+ Environment=API_TOKEN=[redacted]" in said
    assert "Errors that still repeat" not in said
    patient.up()
    assert "hunter2" not in record(patient).read_text()


def test_the_errors_of_a_boot_are_not_shown(patient: Cluster) -> None:
    doctor_visits.wait_healthy(patient)
    said = patient("doctor")
    assert "no failure found" in said
    assert not any(words in said for words in ("connection refused", "exited", "has changed")), said


def test_an_unknown_unit_that_crashes_has_one_entry_with_its_last_words(patient: Cluster, tmp_path: Path) -> None:
    for machine in MACHINES:
        patient.typed(machine, "systemctl start ledger")
    said = eventually(lambda: first_screen(patient), lambda said: "ledger on controlplane, node01" in said)
    assert said.count("with the last words: fatal: the ledger is locked") == 1
    assert "The cause is unknown" not in said
    patient("logs", f"--export={tmp_path}")
    assert "the ledger is locked" in (tmp_path / "doctor.txt").read_text()
    for machine in MACHINES:
        patient.typed(machine, "systemctl stop ledger")


def test_a_missing_or_damaged_record_is_replaced_except_in_an_exercise(patient: Cluster) -> None:
    exercise = record(patient).with_name("lab.json")
    exercise.write_text("{}")
    record(patient).unlink()
    assert json.loads(patient("doctor", "--output=json"))["last_healthy_age_s"] is None
    assert not record(patient).exists()
    exercise.unlink()
    record(patient).write_text("[[1, 2")
    eventually(lambda: json.loads(patient("doctor", "--output=json"))["last_healthy_age_s"] is not None)


@pytest.mark.needs("iptables")
@pytest.mark.logs("10250")
def test_a_firewall_rule_and_a_deleted_binding_are_on_the_first_screen(patient: Cluster) -> None:
    # The doctor excuses a machine that has just booted, and a fast computer gets here within that time.
    eventually(lambda: float(patient.typed("node01", "cat /proc/uptime").split()[0]), lambda up_s: up_s > BOOT_S)
    rule = "INPUT -p tcp -m tcp --dport 10250 -j DROP"
    patient.kubectl("delete", "clusterrolebinding", "kubeadm:get-nodes")
    patient.typed("node01", f"iptables -A {rule}")
    said = first_screen(patient)
    patient.typed("node01", f"iptables -D {rule}")
    assert f"node01 has the firewall rule -A {rule}" in said
    assert "clusterrolebinding/kubeadm:get-nodes: removed" in said


@pytest.mark.logs("deadline exceeded|i/o timeout|handshake timeout")  # Requests to a stopped process time out.
@pytest.mark.parametrize("process", ["the supervisor", "PID 1 of node01", "the gateway"])
def test_a_stopped_process_is_named(patient: Cluster, process: str) -> None:
    status = patient.status()
    pids = {
        "the supervisor": status["pid"],
        "the gateway": status["gateway"]["pid"],
        "PID 1 of node01": status["machines"][1]["pid"],
    }
    os.kill(pids[process], signal.SIGSTOP)
    try:
        done = patient.run("doctor")
    finally:
        os.kill(pids[process], signal.SIGCONT)
    assert done.returncode == 1
    assert f"✗ {process}  [process-stopped]" in done.stdout
    assert f"send SIGCONT to process {pids[process]} " in done.stdout
    assert "apiserver-unreachable" not in done.stdout
