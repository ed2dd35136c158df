"""`scripts/bench etcd` works: it measures both etcds and prints every figure.

How large they are is not this test's matter.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from benchmarks import go_clients, start_timeline
from harness.session import go_tools, isolation

ROOT = Path(__file__).parents[3]

pytestmark = [pytest.mark.slow, pytest.mark.needs("current-etcd")]

TITLES = (
    *("put, one client, p50", "puts, 100 clients, 2 connections", "linearizable gets, 100 clients, 100 connections"),
    *(
        "range of 1,000 keys, p50",
        "watch delay, 20 watchers on one connection, p50",
        "three members: put, one client, p50",
        "three members: puts, 100 clients, 6 connections",
    ),
    *(
        "1,000 keys of 1 KB: restart",
        "1,000 keys of 1 KB: resident",
        "idle member: resident",
        "idle member: CPU, % of a core",
    ),
)


def test_bench_etcd_prints_ours_beside_the_real_one_with_ratios() -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", "etcd", "--quick"], capture_output=True, text=True, timeout=300
    )
    assert done.returncode == 0, done.stdout + done.stderr
    rows = {
        cells[0]: cells[1:]
        for line in done.stdout.splitlines()
        if len(cells := [cell.strip() for cell in line.strip("| ").split("|")]) >= 3
    }
    for title in TITLES:
        ours, real = rows[title][:2]
        number = re.compile(r"[\d,]+(\.\d+)?( ms| s|/s| MB| %)")
        assert number.fullmatch(ours), f"{title}: {done.stdout}"
        assert number.fullmatch(real), f"{title}: {done.stdout}"
    assert rows["ours"] == ["real", "ours ÷ real"]
    assert re.search(r"The busiest load process used [\d.]+ of a core", done.stdout), done.stdout
    assert re.search(r"beside the real one \(etcd 3\.\d+\.\d+\)", done.stdout), done.stdout


@pytest.mark.parametrize(("which", "version"), [("etcd", "3.4.30"), ("backend", "3.5.12")])
def test_an_etcd_that_is_too_old_for_upstream_is_refused(tmp_path: Path, which: str, version: str) -> None:
    etcd = tmp_path / "kubette/current-etcd/bin/etcd"
    etcd.parent.mkdir(parents=True)
    etcd.write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\n")
    etcd.chmod(0o755)
    command = [sys.executable, ROOT / "scripts" / "bench", which, "--quick"]
    environment = {**os.environ, "XDG_CACHE_HOME": str(tmp_path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300)
    assert done.returncode == 1
    assert done.stderr.startswith(f"error: cannot compare with {etcd}: it is etcd {version}, ")


@pytest.mark.long
def test_bench_backend_prints_the_costs_of_the_database_file() -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", "backend", "--quick"], capture_output=True, text=True, timeout=300
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"CPU for a put +\| [\d,.]+ µs", done.stdout), done.stdout


@pytest.mark.long
def test_bench_handshakes_prints_new_peers_and_known_ones() -> None:
    printed = subprocess.check_output([sys.executable, ROOT / "scripts" / "bench", "handshakes", "--quick"], text=True)
    assert re.findall(r"peers that ([a-z ]+?) +\| [\d,.]+ µs", printed) == ["are new", "have met"], printed


@pytest.mark.long
def test_bench_processes_prints_one_beside_several() -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", "processes", "--quick"],
        capture_output=True,
        text=True,
        timeout=500,
    )
    assert re.search(r"pods: patch, 32 clients +(\| [\d,.]+/s +){2}\| [\d.]+", done.stdout), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.needs("kube-apiserver")
def test_bench_apiserver_prints_ours_beside_the_real_one(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", "apiserver", "--quick"],
        env={**os.environ, "GOMODCACHE": str(tmp_path), "GOPROXY": "off"},  # Without its modules, Go builds nothing.
        capture_output=True,
        text=True,
        timeout=500,
    )
    for title in (
        "start",
        "ConfigMaps: patch",
        "pods: create",
        "pods: list of 10, Protobuf",
        "pods: list of 10 that all differ",
        "custom: get",
        "custom: 3 watchers",
        "CRD of",
    ):
        assert re.search(rf"^\| {title}[^|]*\| \d[^|]*\| \d", done.stdout, re.MULTILINE), done.stdout + done.stderr
    assert "Skipped the rows with client-go: " in done.stdout


@pytest.mark.long
@pytest.mark.online
@pytest.mark.needs("kube-apiserver", "go")
def test_bench_apiserver_measures_both_servers_with_client_go() -> None:
    go_tools.download_modules(go_clients.SOURCE)
    go_tools.run(go_clients.POD_REQUESTS, "go", "vet")
    output = go_tools.run(ROOT, sys.executable, ROOT / "scripts" / "bench", "apiserver", "--quick")
    for title in ("create, 32 clients", "create, server's CPU", "get, 32 clients", "patch, 32 clients"):
        assert re.search(rf"^\| pods by client-go: {title}[^|]*\| \d[^|]*\| \d", output, re.MULTILINE), output


@pytest.mark.long
@pytest.mark.needs("kube-apiserver", "kube-scheduler", "kube-controller-manager")
@pytest.mark.parametrize(
    ("which", "title"),
    [
        ("scheduler", "pods bound, 30 nodes"),
        ("scale", "20 nodes Ready"),
        ("overload", "5 times: heartbeat, p99"),
        ("growth", "patch among 300 pods"),
        pytest.param(
            "node", "3 pods at once, all Running", marks=[pytest.mark.root, pytest.mark.needs("kubelet", "ctr", "runc")]
        ),
    ],
)
def test_control_planes_are_measured_side_by_side(which: str, title: str) -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", which, "--quick"], capture_output=True, text=True, timeout=500
    )
    assert re.search(rf"{title} +(\| [\d,.]+[ /]\S+ +){{2}}\| [\d.]+", done.stdout), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.root
@pytest.mark.needs("kube-apiserver", "kube-scheduler", "kube-controller-manager")
def test_bench_copies_prints_the_starts_and_a_lost_zone_beside_the_real_one() -> None:
    command = [sys.executable, ROOT / "scripts" / "bench", "copies", "--quick"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    for title in ("an etcd snapshot", "a dump in YAML", "the loss of a zone settles"):
        assert re.search(rf"^\| {title} +(\| \d[^|]*){{2,3}}\|$", done.stdout, re.MULTILINE), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.root
def test_bench_plugin_prints_what_tests_wait() -> None:
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "bench", "plugin", "--quick"], capture_output=True, text=True, timeout=500
    )
    for title in ("the first cluster", "a prepared state", "one that booted ahead"):
        assert re.search(rf"^\| {title}[^|]*\| \d", done.stdout, re.MULTILINE), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.root
def test_bench_explore_prints_the_rate_of_trials() -> None:
    command = [sys.executable, ROOT / "scripts" / "bench", "explore", "--quick"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    assert re.search(r"^\| trials[^|]*\| [\d.]+/min", done.stdout, re.MULTILINE), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.root
def test_bench_churn_prints_the_growth_of_each_process() -> None:
    command = [sys.executable, ROOT / "scripts" / "bench", "churn", "--quick", "--expire"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    processes = (
        *(f"controlplane {name}" for name in ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")),
        *(f"node01 {name}" for name in ("init", "containerd", "kubelet", "kube-proxy")),
        *(r"\w+ coredns", "host gateway", "host supervisor"),
    )
    for title in (*processes, "the cluster's directory in MB"):
        row = rf"^\| {title} +(\| [\d.]+ +){{10}}\| [+-][\d.]+ kB"
        assert re.search(row, done.stdout, re.MULTILINE), done.stdout + done.stderr


def test_a_late_look_leaves_no_gap_in_the_timeline_of_a_start() -> None:
    track = start_timeline.Track("kubelet")
    track.note(0, cpu_s=0.05, queued_s=0.05)
    track.note(3, cpu_s=0.11, queued_s=0.29)
    assert start_timeline.drawn([track])[-1] == "kubelet 0.11 s 0.29 s  5222"
    assert start_timeline.longest_chain_s([track]) == pytest.approx(0.11)


@pytest.mark.long
@pytest.mark.root
def test_bench_startup_prints_this_checkout_beside_another() -> None:
    command = [sys.executable, ROOT / "scripts" / "bench", "startup", "--quick", "--beside", ROOT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    for title in ("kubette up", "kubette down", "idle 1 . 2, memory"):
        assert re.search(rf"^\| {title}[^|]*(\| \d[^|]*){{3}}\|$", done.stdout, re.MULTILINE), done.stdout + done.stderr
    for process in ("controlplane kubeadm", "node01 kubelet", "node02 kubelet"):
        assert re.search(rf"^{process} +[\d.]+ s +[\d.]+ s +[\d.]+$", done.stdout, re.MULTILINE), done.stdout


@pytest.mark.long
@pytest.mark.root
@pytest.mark.online
def test_bench_install_prints_the_first_start_of_this_checkout_beside_another() -> None:
    command = [*isolation.outside(), sys.executable, ROOT / "scripts" / "bench", "install", "--quick", "--beside", ROOT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    assert re.search(r"^\| the first scripts/up +(\| \d[^|]*){3}\|$", done.stdout, re.MULTILINE), (
        done.stdout + done.stderr
    )


@pytest.mark.long
@pytest.mark.needs("go", "kube-apiserver")
def test_bench_envtest_prints_the_suite_beside_upstream() -> None:
    go_tools.download_modules(go_tools.EXAMPLE)
    command = [sys.executable, ROOT / "scripts" / "bench", "envtest", "--quick"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=1200)
    assert re.search(r"of its servers +(\| [\d,.]+ s +){2}\| [\d.]+", done.stdout), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.root
@pytest.mark.needs("etcdctl")
def test_bench_commands_times_the_host_a_machine_and_a_pod() -> None:
    command = [sys.executable, ROOT / "scripts" / "bench", "commands", "--quick"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500)
    for title, figures in (("kubette restore", 1), ("machine: etcdctl get", 3), ("pod: 100 lookups", 1)):
        row = rf"^\| {title}[^|]*(\| \d[^|]*){{{figures}}}\|"
        assert re.search(row, done.stdout, re.MULTILINE), done.stdout + done.stderr
