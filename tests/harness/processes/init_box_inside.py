"""The inside of `init_box.Box`: its namespaces, its init, and a server that runs our commands without a new Python.

In the box, each of our commands is a shell script that sends its process ID to the server and waits for an exit code.
The server finds the script's arguments, environment and streams in /proc. It runs init's commands in its own process,
one at a time. It forks for the stand-ins, so they may run side by side.
"""

import contextlib
import functools
import importlib
import os
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from kubette.component_base.installation import programs
from kubette.kernel import syscalls
from kubette.stdx import forking, netlink

DIRECTORY = Path("/run/box")
_OF_INIT = ("systemctl", "journalctl", "service", "hostnamectl", "power_commands")
_PR_SET_PDEATHSIG = 1
_SCRIPT = """#!/bin/sh
exec 3<&0 4>&1 5>&2
{prepare}
echo $$ >/run/box/requests
read code <{codes}
exit $code
"""


def main() -> int:
    root = Path(sys.argv[1])
    _unshare()
    pid = forking.fork()
    if pid:
        return forking.wait(pid)
    syscalls.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    time.tzset()
    _mount(root)
    socket.sethostname("testbox")
    with netlink.Netlink() as link:
        link.set_up(link.existing_index("lo"))
    _install_commands()
    forking.start(_serve_commands)
    return int(importlib.import_module("kubette.init.__main__").main([]))


def _unshare() -> None:
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    syscalls.unshare(syscalls.CLONE_NEWUSER)
    for name, text in maps.items():
        Path("/proc/self", name).write_text(text)
    syscalls.unshare(syscalls.CLONE_NEWNS | syscalls.CLONE_NEWPID | syscalls.CLONE_NEWUTS | syscalls.CLONE_NEWNET)


def _mount(root: Path) -> None:
    syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_PRIVATE)
    syscalls.mount("proc", "/proc", "proc", syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC)
    for directory in ("/run", "/etc/systemd", "/sys/fs/cgroup", "/var/tmp"):
        if not root.is_relative_to(directory) and not Path(__file__).is_relative_to(directory):
            syscalls.mount("tmpfs", directory, "tmpfs")
    os.mkdir("/etc/systemd/system")
    syscalls.bind(f"{root}/units", "/etc/systemd/system")
    syscalls.bind(f"{root}/log", "/var/log")


def _install_commands() -> None:
    DIRECTORY.mkdir()
    os.mkfifo(DIRECTORY / "requests")
    os.mkfifo(DIRECTORY / "codes")
    scripts = dict.fromkeys(_OF_INIT, _SCRIPT.format(prepare="", codes="/run/box/codes"))
    scripts["stand-in"] = _SCRIPT.format(prepare="mkfifo /run/box/$$", codes="/run/box/$$")
    for name in ("systemd-run", "systemd-cat"):  # They may execute another program, so each needs its own process.
        scripts[name] = programs.script(programs.PROGRAMS[name], sys.executable)
    for name, text in scripts.items():
        (DIRECTORY / name).write_text(text)
        (DIRECTORY / name).chmod(0o755)


def _serve_commands() -> None:
    codes = os.open(DIRECTORY / "codes", os.O_RDWR)
    null = os.open(os.devnull, os.O_RDWR)
    with open(os.open(DIRECTORY / "requests", os.O_RDWR)) as requests:
        for pid in map(int, requests):
            name, *words = _take_over(pid)
            if name == "stand-in":
                module, _, function = words[0].partition(".")
                program = getattr(importlib.import_module(f"kubette.runtime.stand_ins.{module}"), function)
                forking.start(functools.partial(_supervise, pid, program, words[1:]))
            else:
                program = importlib.import_module(f"kubette.init.commands.{name}").main
                arguments = [words[0], words[1:]] if name == "power_commands" else [words]
                code = _run(program, *arguments)
                if probe := sys.modules.get("coverage_probe"):  # scripts/test-coverage has loaded it.
                    probe.report()
                os.write(codes, b"%d\n" % code)
            forking.set_streams(null, null, null)


def _take_over(pid: int) -> list[str]:
    """Adopt a script's streams, directory and environment. Return its name and arguments."""
    process = Path(f"/proc/{pid}")
    for stream, mode in enumerate(("rb", "ab", "ab")):
        with open(process / f"fd/{3 + stream}", mode) as file:
            os.dup2(file.fileno(), stream)
    os.chdir(process / "cwd")
    os.environ.clear()
    os.environ.update(pair.split("=", 1) for pair in (process / "environ").read_text().split("\0")[:-1])
    _, script, *words, _ = (process / "cmdline").read_text().split("\0")
    return [os.path.basename(script), *words]


def _supervise(pid: int, program: Callable[..., int], words: list[str]) -> None:
    code = forking.wait(forking.start(lambda: _run(program, words)))
    (DIRECTORY / str(pid)).write_text(f"{code}\n")


def _run(program: Callable[..., int], *arguments: object) -> int:
    code = 70
    with (
        contextlib.suppress(BrokenPipeError),
        open(1, "w", 1, "utf-8", closefd=False) as sys.stdout,
        open(2, "w", 1, "utf-8", closefd=False) as sys.stderr,
    ):
        try:
            code = program(*arguments)
        except SystemExit as ended:
            code = int(ended.code or 0)
        except Exception:
            traceback.print_exc()
    return code
