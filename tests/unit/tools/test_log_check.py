"""What real programs write when they go wrong is found in a cluster's logs, and a user's text is not."""

import errno
import os
import subprocess
import sys
import time

import pytest

from harness.checks import error_rules, log_check
from harness.checks.ordinary_errors import Cause
from kubette.component_base import logs
from kubette.etcd.zap_log import ZapSink
from kubette.init.output.journal import Journal
from kubette.machines import layout, spec
from kubette.machines.host import ownership
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.log_check import incidents, reader
from kubette.tools.log_check.incidents import Kind, Line

log = logs.logger(__name__)
FORGOTTEN_TASK = """
import asyncio
async def fail(): raise KeyError('uid')
async def main():
    asyncio.ensure_future(fail())
    await asyncio.sleep(0)
asyncio.run(main())
"""
EXITED = 'I1229 01:46:04.3 5 containers.py] "Container exited" pod="{}" name="{}" exitCode={} reason="{}"'
UNHEALTHY = (
    'I1229 01:46:04.3 4 container_stopper.py] "Message for Container of pod" containerName="{0}" '
    'pod="kube-system/{0}-node01" containerMessage="Container {0} failed liveness probe, will be restarted"'
)
NO_ETCD = 'E1229 01:46:04.3 4 feed.py] "Failed to watch etcd" err="connection refused"'
PANIC = 'E1229 01:46:04.375511       4 server.py] "Recovered from a panic" err="x" exception="KeyError"'


def found_in(text):
    return list(incidents.find(Line("kubelet", "node01", 0.0, line) for line in text.splitlines()))


@pytest.fixture(params=["klog", "json", "zap"])
def logged(request, capsys):
    """Return a function that finds the incidents in what was logged since its last call."""
    if request.param == "json":
        logs.set_format("json")
    if request.param == "zap":
        logs.set_sink(ZapSink("info", "json", [Stderr()]))
    yield lambda: found_in(capsys.readouterr().err)
    logs.set_sink(None)


class Stderr:
    """pytest replaces the stream between a test's set-up and its body."""

    def __getattr__(self, name):
        return getattr(sys.stderr, name)


@pytest.mark.parametrize(
    ("program", "kinds", "text"),
    [
        ("{}['uid']", [Kind.TRACEBACK], "KeyError: 'uid'"),
        ("raise ExceptionGroup('all', [KeyError()])", [Kind.TRACEBACK], "ExceptionGroup: all (1 sub-exception)"),
        ("async def f(): pass\nf()", [Kind.WARNING], "coroutine 'f' was never awaited"),
        (FORGOTTEN_TASK, [Kind.WARNING, Kind.TRACEBACK], "KeyError: 'uid'"),
    ],
)
def test_the_interpreters_complaints_are_faults(program, kinds, text):
    found = found_in(subprocess.run([sys.executable, "-c", program], capture_output=True, text=True).stderr)
    assert [each.kind for each in found] == kinds
    assert text in found[-1].text


def test_an_exception_of_a_bug_is_a_fault_at_any_level(logged):
    log.warning("Failed to delete stale conntrack entries", err=RuntimeError("Event loop is closed"))
    log.error("Error syncing pod, skipping", err=KeyError("uid"))
    assert [each.kind for each in logged()] == [Kind.INTERNAL_ERROR] * 2


def test_the_output_of_a_users_program_is_no_fault(logged):
    output = 'Traceback (most recent call last):\nKeyError: " exception="KeyError"\na.py:1: UserWarning: '
    log.info("Probe failed", output=output)
    log.error("PreStop hook failed", err=output)
    assert [each.kind for each in logged()] == [Kind.ERROR]


@pytest.mark.parametrize(
    ("message", "error", "is_surprise"),
    [
        ("Failed to watch etcd", ConnectionRefusedError(errno.ECONNREFUSED, "Connect call failed ('a', 1)"), False),
        ("Failed to watch etcd", TimeoutError(), False),
        ("Error syncing pod, skipping", "the image cannot be pulled", False),
        ("Error syncing pod, skipping", "cannot start: 'NoneType' object has no attribute 'id'", True),
        ("Failed to sync proxy rules", "exit status 2", True),
        ("command failed", "leaderelection lost", False),
        ("command failed", "unknown admission plugin", True),
    ],
)
def test_an_error_line_passes_only_where_upstream_logs_one_too(logged, message, error, is_surprise):
    log.error(message, err=error)
    found = logged()
    assert [error_rules.cause_of(each) is Cause.UNKNOWN for each in found] == [is_surprise]
    assert log_check.describe(found, [message]) == []


@pytest.mark.parametrize(
    ("line", "crashes"),
    [
        ("kubelet.service: Main process exited, code=dumped, status=11/SEGV", ["kubelet"]),
        ("kubelet.service: Main process exited, code=killed, status=9/KILL", []),
        ('W1229 01:46:04.3 4 supervisor.py] "Gateway ended and was started again" status=-13', ["gateway"]),
        ('W1229 01:46:04.3 4 supervisor.py] "Gateway ended and was started again" status=1', ["gateway"]),
        ('W1229 01:46:04.3 4 supervisor.py] "Gateway ended and was started again" status=-9', []),
        ('W1229 01:46:04.3 4 supervisor.py] "Gateway ended and was started again" status=0', []),
    ],
)
def test_a_death_is_a_crash_unless_somebody_killed_the_program(line, crashes):
    assert [each.program for each in found_in(line) if each.kind is Kind.CRASH] == crashes


@pytest.fixture
def cluster_dir(tmp_path):
    made = layout.Layout(tmp_path / "kubette")
    ownership.claim(made.root)
    made.save(spec.plan("kubette", 1, 2, "v1.36.2"))
    return made


def journal_of(cluster_dir, machine):
    return Journal(str(cluster_dir.machine_root(machine) / "var/log/journal"), SYSTEM_CLOCK, machine)


def test_each_line_is_read_once_across_a_rotation(cluster_dir):
    journal = journal_of(cluster_dir, "node01")
    logs_of_cluster = reader.Reader(cluster_dir)
    journal.write("kubelet.service", "kubelet", 4, 6, PANIC)
    assert len(logs_of_cluster.read()) == 1
    journal.write("kubelet.service", "kubelet", 4, 6, PANIC)
    journal.rotate()
    journal.write("containerd.service", "containerd", 5, 6, PANIC)
    assert [each.program for each in logs_of_cluster.read()] == ["kubelet", "containerd"]
    assert logs_of_cluster.read() == []


def test_a_log_that_a_rollback_has_replaced_reports_each_line_once(cluster_dir):
    path = cluster_dir.machine_root("node01") / "var/log/journal/system.jsonl"
    journal = journal_of(cluster_dir, "node01")
    found = log_check.Logs()

    def programs_after(*programs):
        for program in programs:
            journal.write(f"{program}.service", program, 4, 6, PANIC)
        found.collect(cluster_dir.root.parent)
        return [surprise.split()[0] for surprise in found.take_surprises()]

    assert programs_after("etcd") == ["etcd"]
    checkpoint = path.read_bytes()
    assert programs_after("kube-scheduler") == ["kube-scheduler"]
    path.write_bytes(checkpoint)
    journal = journal_of(cluster_dir, "node01")
    assert programs_after("kubelet", "containerd") == ["kubelet", "containerd"]


@pytest.mark.parametrize("pattern", [".", "", "logged an error", "failed its probe", "mine|ran out of memory"])
def test_a_pattern_that_fits_any_line_is_refused(pattern):
    with pytest.raises(ValueError, match="must name"):
        log_check.describe([], [pattern])


def test_a_fault_passes_only_with_a_pattern_that_expects_a_fault():
    fault = incidents.Incident(Kind.TRACEBACK, "kube-apiserver", "node01", 0.0, "KeyError: 'webhook'")
    assert log_check.describe([fault], ["webhook"]) == [str(fault)]
    assert log_check.describe([fault], ["logged a traceback: .*webhook"]) == []


def test_only_the_recent_faults_of_our_own_programs_count(cluster_dir):
    journal = journal_of(cluster_dir, "node02")
    journal.write("mine.service", "python", 9, 6, "Traceback (most recent call last):")
    for pod in ("kube-system/kube-proxy-x", "default/kube-proxy-x", "kube-system/mine"):
        journal.write("containerd.service", "containerd", 5, 6, EXITED.format(pod, "kube-proxy", 139, "Error"))
    journal.write("containerd.service", "containerd", 5, 6, EXITED.format("kube-system/web-x", "web", 139, "Error"))
    years = {
        "kube-system_etcd-a_1": 2999,
        "kube-system_etcd-b_2": 2001,
        "default_etcd-c_3": 2999,
        "kube-system_d_4": 2999,
    }
    for pod, stamp in years.items():
        path = cluster_dir.machine_root("controlplane") / f"var/log/pods/{pod}/etcd/0.log"
        path.parent.mkdir(parents=True)
        path.write_text(f"{stamp}-01-01T00:00:00.123456789Z stderr F {PANIC}\n")
    faults = reader.recent_faults(cluster_dir)
    assert [(each.program, each.place) for each in faults] == [("etcd", "controlplane"), ("kube-proxy", "node02")]


def test_a_line_of_the_gateway_has_its_own_time_even_across_new_year(cluster_dir):
    path = cluster_dir.supervisor_log.with_name("gateway.log")
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"{NO_ETCD}\n")
    modified = time.mktime((2026, 1, 2, 0, 0, 0, 0, 0, -1))
    os.utime(path, (modified, modified))
    (found,) = reader.Reader(cluster_dir).read()
    assert time.localtime(found.time)[:6] == (2025, 12, 29, 1, 46, 4)


def surprises_of(cluster_dir):
    found = log_check.Logs()
    found.collect(cluster_dir.root.parent)
    return [surprise.partition(":")[0] for surprise in found.take_surprises()]


def test_a_kill_fails_a_test_only_if_memory_ran_out(cluster_dir):
    journal = journal_of(cluster_dir, "node01")
    for name, reason in (("coredns", "OOMKilled"), ("etcd", "Error")):
        journal.write(
            "containerd.service", "containerd", 5, 6, EXITED.format(f"kube-system/{name}-x", name, 137, reason)
        )
    assert surprises_of(cluster_dir) == ["coredns on node01 ran out of memory"]
    assert reader.recent_faults(cluster_dir) == []  # A user may have lowered the limit.


def test_an_outage_excuses_the_failed_probes_of_only_the_components_that_it_hit(cluster_dir):
    journal = journal_of(cluster_dir, "node01")
    journal.write("kube-apiserver.service", "kube-apiserver", 7, 6, NO_ETCD)
    for name in ("etcd", "kube-apiserver", "kube-scheduler"):
        journal.write("kubelet.service", "kubelet", 4, 6, UNHEALTHY.format(name))
    assert surprises_of(cluster_dir) == ["kube-scheduler on node01 failed its probe"]


def test_the_newest_error_is_judged_when_its_cluster_is_about_to_stop(cluster_dir):
    journal_of(cluster_dir, "node01").write("kube-apiserver.service", "kube-apiserver", 7, 6, NO_ETCD)
    found = log_check.Logs()
    found.collect(cluster_dir.root.parent)
    assert found.take_surprises() == []
    found.collect(cluster_dir.root.parent, is_last=True)
    assert len(found.take_surprises()) == 1


def test_a_fault_is_found_in_a_home_that_the_harness_only_follows(cluster_dir):
    with pytest.raises(AssertionError, match="internal error"), log_check.no_faults_in(cluster_dir.root.parent):
        journal_of(cluster_dir, "node01").write("kubelet.service", "kubelet", 4, 6, PANIC)
