"""The commands that PID 1 forks must behave as if the shell had executed them.

`etcdctl put KEY` reads its value from the standard input before it connects, so it stays for as long as a test needs.
The box's shells have no parent there, so every `etcdctl` whose parent is PID 1 is a fork.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from harness.processes.init_box import CAN_UNSHARE, Box
from kubette.component_base.installation import programs as known
from kubette.machines.disk import programs
from kubette.tools.checkpoints.processes import Processes

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

# `waiting` starts a command as a job. It returns when the command reads its input, and sets `reader` to that process.
_PRELUDE = """
set -m
cd "$(mktemp -d -p /run)"
mkfifo input
exec 7<>input
until_true() (until eval "$1"; do sleep 0.01; done)
readers() { grep -ls 'pipe_read\\|pipe_wait' $(pgrep -x etcdctl | sed 's,.*,/proc/&/wchan,') /dev/null; }
waiting() { "$@" <input 7>&- & job=$!; until_true readers >/dev/null; reader=$(readers | cut -d/ -f3); }
where() { if [ $(ps -o ppid= $reader) = 1 ]; then echo fork; else echo itself; fi; }
state() { ps -o state= $1; }
finish() { kill $job; wait $job; }
"""


@pytest.fixture(scope="module")
def box(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Box]:
    machine = Box(tmp_path_factory.mktemp("box"))
    programs.write(machine.root, known.FORKED_COMMANDS)
    machine.boot()
    yield machine
    machine.close()


def typed(box: Box, script: str) -> list[str]:
    """Return the lines that a script prints. bash's own reports on jobs go to its standard error."""
    done = box.run("bash", "-c", f"PATH={box.root}:$PATH\n{_PRELUDE}\n{script}")
    return done.stdout.splitlines()


def test_the_fork_has_the_callers_environment_directory_and_limits(box: Box) -> None:
    script = """
        umask 027; ulimit -n 900
        waiting env COLOUR=red nice -n 7 etcdctl put key
        where
        tr '\\0' '\\n' </proc/$reader/environ | grep COLOUR
        [ /proc/$reader/cwd -ef . ] && echo same directory
        echo $(grep Umask /proc/$reader/status) $(prlimit --pid $reader --nofile --noheadings --output HARD)
        echo $(($(ps -o nice= $reader) - $(nice)))
        finish
    """
    assert typed(box, script) == ["fork", "COLOUR=red", "same directory", "Umask: 0027 900", "7"]


def test_the_fork_has_the_callers_capabilities(box: Box) -> None:
    script = """
        waiting setpriv --securebits=+noroot etcdctl put key
        where; echo $(grep CapEff /proc/$reader/status); finish
    """
    assert typed(box, script) == ["fork", "CapEff: 0000000000000000"]


def test_streams_other_descriptors_and_exit_codes_reach_the_shell(box: Box) -> None:
    script = """
        kubeadm config validate --config <(kubeadm config print init-defaults); echo $?
        etcdctl get 2>errors; echo $?; cat errors
        kubeadm token generate <&- | wc -l
    """
    assert typed(box, script) == [
        "ok",
        "0",
        "128",
        "Error: get command needs one argument as key and an optional argument as range_end",
        "1",
    ]


@pytest.mark.parametrize(("name", "code"), [("TERM", 143), ("INT", 130), ("HUP", 129), ("KILL", 137)])
def test_a_signal_ends_both_processes(box: Box, name: str, code: int) -> None:
    script = f"""
        waiting etcdctl put key
        where; kill -{name} $job; wait $job; echo $?
        until_true '[ ! -e /proc/$reader ]'
    """
    assert typed(box, script) == ["fork", str(code)]


def test_the_shell_learns_that_the_fork_was_killed(box: Box) -> None:
    assert typed(box, "waiting etcdctl put key; where; kill -KILL $reader; wait $job; echo $?") == ["fork", "137"]


def test_a_hangup_under_nohup_is_ignored(box: Box) -> None:
    script = "waiting nohup etcdctl put key; where; kill -HUP $job; kill -TERM $job; wait $job; echo $?"
    assert typed(box, script) == ["fork", "143"]


def test_ctrl_z_stops_the_fork_until_the_job_continues(box: Box) -> None:
    script = """
        waiting etcdctl put key
        where
        pause() {
            kill -TSTP $job; until_true '[ $(state $reader)$(state $job) = TT ]' && echo stopped
            kill -CONT $job; until_true '[ $(state $reader)$(state $job) = SS ]' && echo continued
        }
        pause; pause; finish
    """
    assert typed(box, script) == ["fork", "stopped", "continued", "stopped", "continued"]


@pytest.mark.parametrize(
    "command",
    [
        "unshare --net etcdctl put key",
        "unshare --mount etcdctl put key",
        "setpriv --no-new-privs etcdctl put key",
        "env LONG=$(printf %70000s | tr ' ' x) etcdctl put key",
        "etcdctl put lock",
    ],
)
def test_a_command_runs_by_itself_where_a_fork_would_differ(box: Box, command: str) -> None:
    assert typed(box, f"waiting {command}; where; finish") == ["itself"]


@pytest.mark.parametrize(("flag", "place"), [("--name=by-hand", "itself"), (known.SCRATCH_ETCD_FLAG, "fork")])
def test_of_the_servers_only_a_backups_temporary_etcd_is_forked(box: Box, flag: str, place: str) -> None:
    script = f"""
        etcd {flag} 2>log & job=$!
        until_true 'grep -q "ready to serve" log'
        reader=$(pgrep -nx etcd); where
        kill -HUP $job; wait $job; echo $?
    """
    assert typed(box, script) == [place, "129"]


def test_a_background_job_that_reads_its_terminal_is_stopped(box: Box) -> None:
    script = """
        echo 'set -m; etcdctl put key & wait $!; kill -l $?; kill -KILL $!' >job.sh
        script --quiet --command 'bash job.sh' /dev/null <input | grep -x 'TTIN.'
    """
    assert typed(box, script) == ["TTIN"]


def test_a_checkpoint_counts_the_fork_as_a_part_of_its_login(box: Box) -> None:
    script = "waiting etcdctl put key; echo $reader >/run/reader; until_true '[ -e /run/done ]'; finish"
    run = Path(f"/proc/{box.pid}/root/run")
    processes = Processes(box.pid)
    with ThreadPoolExecutor() as pool:
        pool.submit(typed, box, script)
        try:
            reader = eventually(lambda: (run / "reader").exists() and (run / "reader").read_text().strip())
            described = processes.facts()
        finally:
            (run / "done").touch()
    fork = f"etcdctl (pid {reader})"
    assert [thing for thing in processes.of_logins if thing.endswith(fork)]
    assert not [thing for thing in described if thing.endswith(fork)]


def test_a_password_is_read_from_a_pipe(box: Box) -> None:
    script = "echo secret | etcdctl --user root --dial-timeout 1ms --command-timeout 1ms get key 2>&1 | grep -v '^{'"
    assert typed(box, script) == ["Password: ", "Error: context deadline exceeded"]
