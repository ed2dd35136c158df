"""A machine that is only a root directory and one process, with the real tracer. It starts within milliseconds."""

import functools
import json
import os
import signal
from pathlib import Path

from kubette.kernel import syscalls
from kubette.machines import layout
from kubette.machines.disk import lost_writes, power_cut_reports
from kubette.machines.isolation import namespaces
from kubette.machines.tracing.tracer import Tracer
from kubette.stdx import clock_setting, forking, tracer_client

NAME = "bare"
_PROGRAMS = ("/usr", "/bin", "/lib", "/lib64")


def root_of(cluster_dir: layout.Layout) -> Path:
    root = cluster_dir.machine_root(NAME)
    for name in ("proc", "run/kubette"):
        (root / name).mkdir(parents=True, exist_ok=True)
    return root


def play_and_cut(cluster_dir: layout.Layout, folder: str, play):
    """Call `play` in a directory under the fault, and cut the power. Return its result, and the cut's report."""
    commands, command = os.pipe()
    results, result = os.pipe()
    starter = _in_child(functools.partial(_start, root_of(cluster_dir), folder, play, commands, result))
    os.close(commands)
    os.close(result)
    with open(results) as lines, open(command, "wb", buffering=0) as go, tracer_client.new_socket() as listener:
        init_pid = int(lines.readline())
        listener.bind("")
        listener.listen()
        paths = lost_writes.paths(cluster_dir, NAME)
        tracer = _in_child(
            lambda: Tracer(listener, lambda: clock_setting.UNSET, lambda root: [root], init_pid, paths).serve()
        )
        with tracer_client.connect(listener.getsockname()) as connection:
            try:
                fault = {"mode": lost_writes.MODE, "folder": folder, "delay_s": 0}
                tracer_client.ask(connection, tracer_client.BREAK_DISK, fault)
                go.write(b"!")
                returned = json.loads(lines.readline())
            finally:
                os.kill(init_pid, signal.SIGKILL)
                statuses = [os.waitpid(pid, 0)[1] for pid in (tracer, starter)]
    assert statuses == [0, 0]
    (report,) = power_cut_reports.read(cluster_dir, {NAME: init_pid})
    report.path.unlink()
    return returned, report


def _start(root, folder, play, commands, result):
    syscalls.unshare(syscalls.CLONE_NEWPID)
    os.waitpid(_in_child(functools.partial(_be_init, root, folder, play, commands, result)), 0)


def _be_init(root, folder, play, commands, result):
    pid_on_host = os.readlink("/proc/self")
    syscalls.unshare(syscalls.CLONE_NEWNS)
    syscalls.mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    syscalls.bind(str(root), str(root))
    for programs in filter(os.path.isdir, _PROGRAMS):
        (root / programs[1:]).mkdir(exist_ok=True)
        syscalls.bind(programs, f"{root}{programs}", readonly=True)
    syscalls.mount("proc", root / "proc", "proc")
    syscalls.mount("run", root / "run/kubette", "tmpfs")
    syscalls.pivot_root(root)
    os.chdir(folder)
    os.write(result, f"{pid_on_host}\n".encode())
    os.read(commands, 1)
    os.write(result, f"{json.dumps(play())}\n".encode())
    signal.pause()


def _in_child(work):
    def run():
        namespaces.die_with_parent(signal.SIGKILL)
        work()
        return 0

    return forking.start(run)
