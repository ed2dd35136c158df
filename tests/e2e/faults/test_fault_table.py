"""The table of faults, judged by real programs in real images. `harness/faults/fault_table.py` has its rows.

The tests cover the pairs of a fault with a program, a shape, a path, and whatever else can happen meanwhile.

The programs are nginx, PostgreSQL, Redis, a Go server and a JVM. The application must notice the fault, another
application must not, and healing must leave no trace. The table also runs for an ordinary user.
"""

import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import tempfile
import time
from pathlib import Path

import psutil
import pytest

from harness.checks import log_check
from harness.clusters.cluster import Cluster
from harness.faults import applications, fault_stage, fault_table
from harness.faults.fault_stage import AWAY, HOME, START_TIMEOUT_S, VICTIM, Stage
from harness.faults.fault_table import Case
from harness.processes.eventually import eventually
from harness.session import rotation

pytestmark = [pytest.mark.needs("go", "java", "skopeo", "faketime", "nft"), pytest.mark.timeout(1800)]

CASES = fault_table.cases()
ROUNDS = fault_table.rounds()
SAMPLED = 4


@pytest.fixture(scope="module")
def stage():
    """These faults provoke too many kinds of error to list. So only crashes and internal errors count in the logs."""
    folder = Path(tempfile.mkdtemp(prefix="kubette-e2e-"))
    cluster = Cluster("faults", folder)
    try:
        with log_check.no_faults_in(cluster.home):
            made = Stage(cluster, folder)
            try:
                yield made
            finally:
                made.close_clients()
    finally:
        cluster.run("down", "--purge")
        shutil.rmtree(folder, ignore_errors=True)


def wanted(stage, case, has_own_directory=False):
    """Return the application of a case, and whether it needs a Service."""
    row = case.row
    # No pod can start on a machine whose whole disk is bad.
    has_own_directory = row.verb == "disk" and (has_own_directory or case.shape == applications.RESTARTED)
    has_faketime = row.verb == "clock" and case.program != applications.GO
    options = {"has_own_directory": has_own_directory, "has_faketime": has_faketime}
    return stage.application(case.program, case.shape, row.machine, **options), row.is_on_every_path


def words_of(row, scene):
    words = row.command.replace("APP", scene.name).split()
    return [*words, f"--path={scene.application.directory}"] if scene.application.has_own_directory else words


def listed(cluster):
    return json.loads(cluster("chaos", "list", "-o", "json"))


def observe(row, scene):
    routes = fault_table.routes_of(row, scene)
    row.observed(scene, routes)
    row.spared(scene, routes)


def play(stage, case):
    row = case.row
    cluster = stage.cluster
    with stage.scenes([wanted(stage, case)]) as (scene,):
        if row.machine == VICTIM:  # A packet that a third machine's node port passes on takes another link.
            scene.node_port_machines = (HOME,)
        if row.refuses_host_network and case.shape == applications.ON_THE_HOSTS_NETWORK:
            refusal = cluster.run("chaos", *words_of(row, scene))
            assert f"pod/{scene.name} uses its machine's network, so name the machine" in refusal.stderr
            assert listed(cluster) == []
            return
        first = fault_table.routes_of(row, scene)[0]
        if not first.is_shared:
            scene.open_connections(first)
        if row.verb == "dns":  # nginx keeps the socket of this lookup.
            eventually(lambda: not scene.ask(first, "look_up").error)
        cluster("chaos", *words_of(row, scene))
        if case.shape == applications.RESTARTED:
            scene.replace_pod()
            # On a busy computer, the daemon can learn of a new pod later than this test does.
            eventually(lambda: observe(row, scene) is None, timeout_s=15)
        else:
            observe(row, scene)
        if row.lasts:
            assert [(fault["event"], fault["proof"]) for fault in listed(cluster) if fault["event"] != "hit"] == []
            assert len(listed(cluster)) == 1
        cluster("chaos", "heal", timeout_s=START_TIMEOUT_S)
        fault_table.is_as_before(row, scene)


def test_the_cases_cover_every_pair():
    for row in fault_table.ROWS:
        own = [case for case in CASES if case.row == row]
        assert {case.program for case in own} == set(row.programs)
        assert {case.shape for case in own} == set(row.shapes)
    met = {(case.program, case.shape) for case in CASES}
    assert met >= set(itertools.product(applications.PROGRAMS, applications.SHAPES))
    assert sorted(row.name for rows in ROUNDS for row in rows) == sorted(r.name for r in fault_table.ROWS if r.lasts)


@pytest.mark.parametrize("turn", range(SAMPLED))
def test_a_sample_of_faults_hits_real_applications(stage, turn):
    case = random.Random(rotation.seed()).sample(CASES, SAMPLED)[turn]
    print(case)
    play(stage, case)


@pytest.mark.long
@pytest.mark.parametrize("case", CASES, ids=str)
def test_a_fault_hits_its_application_spares_bystanders_and_heals(stage, case):
    play(stage, case)


def pause_the_machine(cluster):
    cluster("chaos", "pause", HOME)
    cluster("chaos", "resume", HOME)


def restart_the_nodes_programs(cluster):
    for component in ("kubelet", "kube-proxy"):
        cluster("chaos", "restart", component, HOME, timeout_s=START_TIMEOUT_S)


def step_the_clock(cluster):
    cluster("clock", "+2h")


def fork(cluster):
    copy = Cluster("faults-copy", cluster.directory)
    context = cluster.kubectl("config", "current-context").strip()
    try:
        cluster("fork", copy.name, timeout_s=2 * START_TIMEOUT_S)
        assert listed(copy) == []
        assert abs(int(copy.on(HOME, "date", "+%s")) - int(copy.on(AWAY, "date", "+%s"))) < fault_table.SKEW_S / 2
        copy.typed(HOME, "for each in /srv/*; do echo note >$each/copy && sync $each/copy || exit; done")
    finally:
        copy.run("down", "--purge")
        cluster.kubectl("config", "use-context", context)


def try_a_checkpoint(cluster):
    assert "a fault is in force" in cluster.run("checkpoint", "meanwhile").stderr


def export(cluster):
    with tempfile.TemporaryDirectory(dir=cluster.directory) as folder:
        cluster("export", f"{folder}/exported")


def back_up_and_restore(cluster):
    cluster("backup")
    cluster("restore", "--yes", timeout_s=2 * START_TIMEOUT_S)


def add_a_machine(cluster):
    cluster("machine", "add", "newcomer", timeout_s=START_TIMEOUT_S)
    cluster("machine", "remove", "newcomer", timeout_s=START_TIMEOUT_S)


def heal(cluster):
    cluster("chaos", "heal", timeout_s=START_TIMEOUT_S)


def kill_the_daemon(cluster):
    lock = str(cluster.home / cluster.name / "chaos/lock")
    for process in psutil.process_iter(["open_files"]):
        if lock in [file.path for file in process.info["open_files"] or ()]:
            os.kill(process.pid, signal.SIGKILL)
    # No command is needed to end the faults, so none is given before the applications have been asked.


def go_down_and_up(cluster):
    cluster("down", timeout_s=START_TIMEOUT_S)
    cluster.up()


def roll_back(cluster):
    cluster("rollback", "before", timeout_s=2 * START_TIMEOUT_S)


# What ends the faults, and what happens before that while they must go on holding.
STORIES = {
    heal: (pause_the_machine, step_the_clock),
    kill_the_daemon: (restart_the_nodes_programs, add_a_machine),
    go_down_and_up: (fork, export),
    roll_back: (try_a_checkpoint, back_up_and_restore),
}


def cases_of_round(rows, shift):
    """Give each fault of a round an application of its own. The programs and shapes differ from story to story."""
    cases = []
    for number, row in enumerate(rows, shift):
        is_possible = [shape for shape in row.shapes if shape != applications.RESTARTED]
        if row.refuses_host_network:
            is_possible.remove(applications.ON_THE_HOSTS_NETWORK)
        # Under a limit, the other programs would take a core for minutes, or else starve beside the disk's tracer.
        program = applications.GO if row.verb == "limit" else row.programs[number % len(row.programs)]
        cases.append(Case(row, program, is_possible[number % len(is_possible)]))
    return cases


def tell(stage, rows, ending, events):
    cluster = stage.cluster
    cases = cases_of_round(rows, list(STORIES).index(ending))
    with stage.scenes([wanted(stage, case, has_own_directory=True) for case in cases]) as scenes:
        for row, scene in zip(rows, scenes, strict=True):
            scene.node_port_machines = (HOME,) if row.machine == VICTIM else (HOME, AWAY)
        with contextlib.ExitStack() as stack:
            if ending == roll_back:
                cluster("checkpoint", "before", timeout_s=START_TIMEOUT_S)
                stack.callback(cluster, "checkpoint", "--delete", "before")
            for row, scene in zip(rows, scenes, strict=True):
                cluster("chaos", *words_of(row, scene))
            for event in events:
                event(cluster)
                stage.wait_for_clients()
                for row, scene in zip(rows, scenes, strict=True):
                    print(f"{time.strftime('%X')} after {event.__name__}: {row.name} on {scene.name}")
                    observe(row, scene)
                assert [fault["event"] for fault in listed(cluster)] == ["hit"] * len(rows), listed(cluster)
            ending(cluster)
        stage.wait_for_clients()
        for row, scene in zip(rows, scenes, strict=True):
            fault_table.is_as_before(row, scene)
        lapsed = [("lapsed", "its daemon was killed")] * len(rows) if ending == kill_the_daemon else []
        assert [(fault["event"], fault["proof"]) for fault in listed(cluster)] == lapsed
        for machine in fault_stage.MACHINES:
            traces = cluster.typed(machine, "nft list tables; ls /sys/class/net; ps -e -o state=,args= | grep ^T; true")
            assert not [word for word in traces.split() if word == "T" or word.startswith(("kubette-chaos", "wire"))]


def test_a_sample_of_faults_holds_while_a_machine_is_paused_and_ends_with_its_daemon(stage):
    rows = random.Random(rotation.seed()).choice(ROUNDS)
    tell(stage, [row for row in rows if row.machine != VICTIM][-2:], kill_the_daemon, [pause_the_machine])


@pytest.mark.long
@pytest.mark.batch("stories")
@pytest.mark.parametrize("ending", STORIES, ids=lambda ending: ending.__name__)
@pytest.mark.parametrize("number", range(len(ROUNDS)))
def test_faults_hold_whatever_happens_meanwhile_and_leave_no_trace(stage, number, ending):
    tell(stage, ROUNDS[number], ending, STORIES[ending])
