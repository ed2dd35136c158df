"""A client-go program works through a restart of each etcd member and each API server in turn."""

import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import kubette
from benchmarks import go_clients, restarts
from harness.clusters.cluster import Cluster
from harness.session import go_tools

pytestmark = [pytest.mark.long, pytest.mark.online, pytest.mark.needs("go")]

Roll = Callable[..., restarts.Round]


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    go_tools.download_modules(go_clients.SOURCE)
    go_tools.run(go_clients.SOURCE, "go", "vet")
    return go_clients.build(tmp_path_factory.mktemp("go"))


@pytest.fixture(scope="module")
def roll(style: str, program: Path, new_cluster: Callable[..., Cluster]) -> Iterator[Roll]:
    made = new_cluster(f"rolling-{style}")
    made.up("--control-planes=3", "--workers=1", f"--style={style}")
    cluster = kubette.Cluster.open(made.name, home=made.home)

    def run(component: str, new_flag: str = "") -> restarts.Round:
        done = restarts.run_step(cluster, program, lambda admin: admin.roll(component, new_flag))
        for report in done.reports:
            assert not report.wrong
            assert report.writes > sum(report.failures.values())
            assert report.connections == 1
        return done

    yield run
    made.remove()


def test_restarts_of_etcd_fail_no_write_and_cause_no_list(roll: Roll) -> None:
    done = roll("etcd")
    assert not restarts.failures_of([done])
    assert sum(report.new_lists for report in done.reports) == 0


def test_restarts_of_api_servers_cut_no_write(roll: Roll) -> None:
    without_delay = roll("kube-apiserver", restarts.DELAY_FLAG)
    with_delay = roll("kube-apiserver")
    assert not restarts.failures_of([without_delay, with_delay])
    assert sum(report.new_lists for report in restarts.reports_of([without_delay, with_delay])) == 0


@pytest.mark.usefixtures("program")
def test_the_bench_shows_that_pings_find_a_silently_dead_server() -> None:
    command = [sys.executable, "scripts/bench", "failover", "--quick", "--only=silence", "--upstream="]
    printed = go_tools.run(go_tools.ROOT, *command)
    assert re.search(r"a cache is stale for +\| [\d.]+ s .*\| 20 \(1 x 20\)", printed), printed
    assert "http2: client connection lost" in printed
