"""The real PID 1 in namespaces of its own, driven over its control socket and by the real commands."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from harness.processes.init_box import CAN_UNSHARE, TIMEOUT_S, Box
from kubette.component_base.node import init_client
from kubette.init import control
from kubette.init.commands import bus
from kubette.machines.disk import programs

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

# Forks twice and is gone, as a container launcher does; its grandchild leads a session of its own and has lost its
# environment.
_LAUNCHER = r"""
import os, sys
pid_file, *command = sys.argv[1:]
if os.fork() == 0:
    os.setsid()
    pid = os.fork()
    if pid == 0:
        os.execvpe(command[0], command, {"PATH": os.environ["PATH"]})
    with open(pid_file, "w") as file:
        file.write(str(pid))
    os._exit(0)
os.wait()
"""


@pytest.fixture
def box(tmp_path: Path) -> Iterator[Box]:
    machine = Box(tmp_path)
    yield machine
    machine.close()


def test_boot_starts_what_multi_user_wants_and_status_shows_it(box: Box) -> None:
    box.unit(
        "web.service",
        (
            "[Unit]\nDescription=A web server\n[Service]\nExecStart=/bin/sh -c 'echo serving; exec sleep 100'\n"
            "[Install]\nWantedBy=multi-user.target\n"
        ),
        True,
    )
    box.unit("web.service.d/10-more.conf", "[Service]\nEnvironment=COLOUR=red\n")
    box.boot()
    eventually(lambda: "serving" in box.run("systemctl", "status", "web").stdout)
    text = box.run("systemctl", "status", "web").stdout
    assert "● web.service - A web server" in text
    assert "Loaded: loaded (/etc/systemd/system/web.service; enabled; preset: enabled)" in text
    assert "/etc/systemd/system/web.service.d\n             └─10-more.conf" in text
    assert "Active: active (running) since" in text
    assert "sleep 100" in text
    missing = box.run("systemctl", "start", "nope")
    assert (missing.returncode, missing.stderr) == (5, "Failed to start nope.service: Unit nope.service not found.\n")
    assert box.run("systemctl", "is-active", "web").stdout == "active\n"
    (box.root / "units/web.service").write_text("[Service]\nExecStart=/bin/sleep 200\n")
    assert "changed on disk. Run 'systemctl daemon-reload'" in box.run("systemctl", "status", "web").stderr
    box.run("systemctl", "daemon-reload")
    assert box.run("systemctl", "restart", "web").returncode == 0
    # A simple service has started when it is forked; what it executes follows.
    eventually(lambda: [entry["command"] for entry in box.get("web.service")["Processes"]] == ["/bin/sleep 200"])


def test_stop_kills_all_of_a_unit_even_what_forked_twice(box: Box) -> None:
    daemonize = "import os,time\nif os.fork(): os._exit(0)\nos.setsid()\nif os.fork(): os._exit(0)\ntime.sleep(1000)"
    script = f"{sys.executable} -c '{daemonize}'; sleep 1001 & exec sleep 1002".replace("\n", "\\n")
    box.unit("messy.service", f'[Service]\nExecStart=/bin/sh -c "{script}"\n')
    box.boot()
    box.call("StartUnit", name="messy.service")
    pids = eventually(lambda: (found := box.get("messy.service")["Processes"]) and len(found) == 3 and found)
    assert pids, box.get("messy.service")
    box.call("StopUnit", name="messy.service")
    left = box.run("ps", "-eo", "args").stdout.splitlines()
    # init may not have looked at the dead yet
    assert not [line for line in left if "sleep" in line and "<defunct>" not in line]
    unit = box.get("messy.service")
    assert (unit["ActiveState"], unit["Result"]) == ("inactive", "success")


@pytest.mark.parametrize("namespaces", ["--mount", "--mount --pid"])
def test_a_unit_does_not_kill_processes_that_inherit_the_number_of_its_mount_namespace(box: Box, namespaces) -> None:
    start = f"unshare {namespaces} sh -c 'sleep 1000 & echo $! > /run/first.pid'"
    outlasting = "RemainAfterExit=yes\nSuccessExitStatus=SIGKILL"
    box.unit("first.service", f"[Service]\nType=forking\nPIDFile=/run/first.pid\nExecStart={start}\n{outlasting}\n")
    # The kernel hands out the lowest free number, and other tests free numbers too. So many namespaces are needed.
    many = "seq 60 | xargs -P 60 -I. unshare --mount sleep 1001"
    box.unit("second.service", f"[Service]\nExecStart=/bin/sh -c '{many}'\n")
    box.boot()
    box.call("StartUnit", name="first.service")
    box.run("systemctl", "kill", "--signal=KILL", "first")
    eventually(lambda: box.get("first.service")["SubState"] == "exited")
    box.call("StartUnit", name="second.service")
    eventually(lambda: box.run("pgrep", "-cxf", "sleep 1001").stdout == "60\n")
    box.call("StopUnit", name="first.service")
    assert box.run("pgrep", "-cxf", "sleep 1001").stdout == "60\n"


def test_a_crash_is_restarted_until_the_start_limit(box: Box) -> None:
    limit = "StartLimitBurst=3\nStartLimitIntervalSec=1h"
    box.unit(
        "flaky.service", f"[Unit]\n{limit}\n[Service]\nExecStart=/bin/false\nRestart=on-failure\nRestartSec=10ms\n"
    )
    box.boot()
    box.call("StartUnit", name="flaky.service")
    eventually(lambda: box.get("flaky.service")["ActiveState"] == "failed")
    assert box.get("flaky.service")["Result"] == "exit-code"
    log = box.run("journalctl", "-u", "flaky", "-o", "cat").stdout
    assert "flaky.service: Scheduled restart job, restart counter is at 2." in log
    assert "flaky.service: Start request repeated too quickly." in log
    again = box.run("systemctl", "start", "flaky")
    assert again.returncode == 1
    assert "the control process exited with error code" in again.stderr
    box.run("systemctl", "reset-failed", "flaky")
    assert box.run("systemctl", "start", "flaky").returncode == 0


def test_reset_failed_of_no_unit_lifts_every_start_limit(box: Box) -> None:
    """As often as the limit allows, and once more: the unit has not failed, but it was started often."""
    box.unit("often.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    box.boot()
    assert [box.run("systemctl", "restart", "often").returncode for _ in range(5)] == [0] * 5
    assert box.run("systemctl", "reset-failed").returncode == 0
    assert box.run("systemctl", "restart", "often").returncode == 0


def test_a_program_of_ours_is_forked_not_executed_and_looks_executed(box: Box) -> None:
    # A program of ours that stays: the journal, followed.
    programs.write(box.root, ["journalctl"])
    program = box.root / "journalctl"
    box.unit("follow.service", f"[Service]\nExecStart={program} -f -n 0 -u other --no-pager\nEnvironment=COLOUR=red\n")
    box.boot()
    box.call("StartUnit", name="follow.service")
    pid = box.get("follow.service")["MainPID"]
    command = eventually(
        lambda: (
            (text := box.run("cat", f"/proc/{pid}/cmdline").stdout) and "follow" not in text and "-f" in text and text
        )
    )
    assert command.rstrip("\0").split("\0") == [str(program), "-f", "-n", "0", "-u", "other", "--no-pager"]
    assert "COLOUR=red" in box.run("cat", f"/proc/{pid}/environ").stdout.split("\0")
    assert box.run("cat", f"/proc/{pid}/comm").stdout == "journalctl\n"
    # A fork has its parent's memory layout (field 26, where the code begins); an executed interpreter has one of its
    # own.
    assert box.run("cat", "/proc/1/stat").stdout.split()[25] == box.run("cat", f"/proc/{pid}/stat").stdout.split()[25]
    box.call("StopUnit", name="follow.service")
    assert box.get("follow.service")["ExecMainStatus"] in (0, 15)


async def test_a_container_unit_lives_without_its_launcher(box: Box, tmp_path: Path) -> None:
    """The runtime's whole use of init: transient, forking, CRI log, input, attach, exit status, reset."""
    launcher = tmp_path / "launcher.py"
    launcher.write_text(_LAUNCHER)
    box.boot()
    name, log = "cri-" + "0" * 64 + ".scope", tmp_path / "log" / "0.log"
    properties = {
        "Description": "container web",
        "Type": "forking",
        "ExecStart": [
            sys.executable,
            str(launcher),
            str(tmp_path / "pid"),
            "sh",
            "-c",
            "echo ready $$; cat; echo oops >&2; exit 7",
        ],
        "PIDFile": str(tmp_path / "pid"),
        "StandardInput": "pipe",
        "StandardOutput": f"cri:/var/log/{log.name}",
        "Slice": "kubepods.slice",
    }
    async with init_client.connect(box.socket) as init:
        unit = await init.call("StartTransientUnit", name=name, properties=properties)
        assert (unit["ActiveState"], unit["SubState"]) == ("active", "running")
        assert unit["MainPID"] == int((tmp_path / "pid").read_text())
        with pytest.raises(init_client.InitError, match="already loaded"):
            await init.call("StartTransientUnit", name=name, properties=properties)
        await init.call("Subscribe")
        eventually(lambda: "ready" in log.read_text())  # or it would be among what is attached to
        log.rename(tmp_path / "log" / "0.log.old")
        await init.call("ReopenLog", name=name)
        async with init_client.attach(name, box.socket) as attachment:
            await attachment.write(b"through the pipe\n")
            await attachment.close_input()
            output = [chunk async for chunk in attachment.output()]
        assert b"".join(data for stream, data in output if stream == "stdout") == b"through the pipe\n"
        assert b"".join(data for stream, data in output if stream == "stderr") == b"oops\n"
        async for event, params in init.events():
            if event == "UnitChanged" and params["Id"] == name and params["ActiveState"] == "failed":
                break
        assert (params["ExecMainCode"], params["ExecMainStatus"], params["Result"]) == ("exited", 7, "exit-code")
        lines = [line.split(" ", 3)[1:] for line in log.read_text().splitlines()]
        assert lines == [["stdout", "F", "through the pipe"], ["stderr", "F", "oops"]]
        assert [unit["Id"] for unit in await init.call("ListUnits", patterns=["cri-*"])] == [name]
        await init.call("ResetFailedUnit", name=name)
        assert await init.call("ListUnits", patterns=["cri-*"]) == []


async def test_a_terminal_of_a_unit_is_held_by_init(box: Box) -> None:
    box.boot()
    properties = {
        "Type": "exec",
        "ExecStart": ["/bin/sh", "-c", "read line; stty size; tty -s && echo terminal $line"],
        "StandardInput": "pty",
    }
    async with init_client.connect(box.socket) as init:
        await init.call("StartTransientUnit", name="cri-tty.scope", properties=properties)
        async with init_client.attach("cri-tty.scope", box.socket) as attachment:
            await attachment.resize(100, 40)
            await attachment.write(b"here\n")
            seen = b"".join([data async for _, data in attachment.output()])
            with pytest.raises(init_client.InitError, match="has no terminal"):
                await attachment.resize(80, 24)
    assert b"40 100" in seen
    assert b"terminal here" in seen


def waiting_for_attach(script: str, wait_s: float, stdin: str = "pipe") -> dict[str, object]:
    streams = {"StandardInput": stdin, "StandardOutput": "cri:/var/log/0.log", "X-WaitForAttachSec": wait_s}
    return {"Type": "exec", "ExecStart": ["/bin/sh", "-c", script], **streams}


@pytest.mark.parametrize("stdin", ["pipe", "pty"])
@pytest.mark.parametrize("descriptor", [1, 2])
async def test_a_first_write_waits_for_the_attach(box: Box, tmp_path: Path, stdin: str, descriptor: int) -> None:
    box.boot()
    begun = tmp_path / "begun"
    log = tmp_path / "log" / "0.log"
    properties = waiting_for_attach(f": >{begun}; echo page >&{descriptor}", 1000, stdin)
    box.call("StartTransientUnit", name="cri-1.scope", properties=properties)
    eventually(begun.exists)
    assert box.get("cri-1.scope")["ActiveState"] == "active"
    assert log.read_text() == ""
    async with init_client.attach("cri-1.scope", box.socket) as attachment:
        seen = b"".join([data async for _, data in attachment.output()])
    assert seen.split() == [b"page"]
    assert log.read_text().split()[3:] == ["page"]


@pytest.mark.parametrize("stdin", ["pipe", "pty"])
@pytest.mark.parametrize(("script", "wait_s", "logged"), [("echo page", 0.1, ["page"]), ("true", 1000, [])])
def test_a_unit_ends_although_nobody_attaches(
    box: Box, tmp_path: Path, stdin: str, script: str, wait_s: float, logged: list[str]
) -> None:
    box.boot()
    box.call("StartTransientUnit", name="cri-1.scope", properties=waiting_for_attach(script, wait_s, stdin))
    eventually(lambda: box.get("cri-1.scope")["ActiveState"] == "inactive")
    assert (tmp_path / "log" / "0.log").read_text().split()[3:] == logged


def test_a_signal_ends_the_wait_for_an_attach(box: Box, tmp_path: Path) -> None:
    box.boot()
    begun = tmp_path / "begun"
    script = f"trap 'echo bye; exit' TERM; : >{begun}; while :; do sleep 0.1; done"
    box.call("StartTransientUnit", name="cri-1.scope", properties=waiting_for_attach(script, 1000))
    eventually(begun.exists)
    box.call("KillUnit", name="cri-1.scope", whom="main")
    eventually(lambda: "bye" in (tmp_path / "log" / "0.log").read_text())


def test_a_failed_launcher_fails_the_start_with_a_reason(box: Box) -> None:
    box.boot()
    properties = {
        "Type": "forking",
        "ExecStart": ["/bin/false"],
        "PIDFile": "/run/none.pid",
        "StandardOutput": "journal",
    }
    with pytest.raises(bus.BusError) as refused:
        box.call("StartTransientUnit", name="cri-1.scope", properties=properties)
    assert refused.value.name == "JobFailed"
    assert "control process exited with error code" in refused.value.message
    assert box.get("cri-1.scope")["ActiveState"] == "failed"


def test_notify_conditions_and_dependencies(box: Box) -> None:
    say = (
        "import os,socket,sys,time; s=socket.socket(socket.AF_UNIX,socket.SOCK_DGRAM); "
        "s.sendto(b'READY=1\\\\nSTATUS=all is well', os.environ['NOTIFY_SOCKET']); time.sleep(100)"
    )
    box.unit(
        "said.service",
        f'[Service]\nType=notify\nExecStart={sys.executable} -c "{say}"\nExecStop=/bin/echo goodbye $MAINPID\n',
    )
    box.unit(
        "needs.service", "[Unit]\nRequires=broken.service\nAfter=broken.service\n[Service]\nExecStart=/bin/sleep 100\n"
    )
    box.unit("broken.service", "[Unit]\nOnFailure=alarm.service\n[Service]\nType=oneshot\nExecStart=/bin/false\n")
    box.unit("alarm.service", "[Service]\nExecStart=/bin/sleep 100\n")
    box.unit("absent.service", "[Unit]\nConditionPathExists=/nowhere\n[Service]\nExecStart=/bin/sleep 100\n")
    box.boot()
    assert box.run("systemctl", "start", "said").returncode == 0
    unit = box.get("said.service")
    assert (unit["SubState"], unit["StatusText"]) == ("running", "all is well")
    box.run("systemctl", "stop", "said")
    assert f"goodbye {unit['MainPID']}" in box.run("journalctl", "-u", "said", "-o", "cat").stdout
    refused = box.run("systemctl", "start", "needs")
    assert (refused.returncode, refused.stderr) == (
        1,
        "A dependency job for needs.service failed. See 'journalctl -xe' for details.\n",
    )
    eventually(lambda: box.get("alarm.service")["ActiveState"] == "active")
    assert box.run("systemctl", "start", "absent").returncode == 0
    assert box.get("absent.service")["ActiveState"] == "inactive"
    assert (
        "unmet condition check (ConditionPathExists=/nowhere)"
        in box.run("journalctl", "-u", "absent", "-o", "cat").stdout
    )


@pytest.mark.more
def test_enable_disable_and_mask(box: Box) -> None:
    box.unit(
        "web.service", "[Service]\nExecStart=/bin/sleep 100\n[Install]\nWantedBy=multi-user.target\nAlias=www.service\n"
    )
    box.boot()
    enabled = box.run("systemctl", "enable", "--now", "web")
    link = "/etc/systemd/system/multi-user.target.wants/web.service → /etc/systemd/system/web.service."
    assert f"Created symlink {link}" in enabled.stderr
    assert box.run("systemctl", "is-enabled", "web").stdout == "enabled\n"
    assert box.run("systemctl", "is-active", "www").stdout == "active\n"
    assert (
        'Removed "/etc/systemd/system/multi-user.target.wants/web.service".'
        in box.run("systemctl", "disable", "--now", "web").stderr
    )
    assert box.run("systemctl", "is-enabled", "web").returncode == 1
    assert box.run("service", "web", "status").returncode == 3
    assert box.run("systemctl", "mask", "other").returncode == 0
    assert "Unit other.service is masked." in box.run("systemctl", "start", "other").stderr


@pytest.mark.more
def test_the_journal_survives_a_reboot_and_shutdown_is_bounded(box: Box) -> None:
    box.unit(
        "stubborn.service",
        "[Service]\nExecStart=/bin/sh -c 'trap \"\" TERM; echo first life; while :; do sleep 1; done'\n",
        True,
    )
    box.boot()
    eventually(lambda: "first life" in box.run("journalctl", "-u", "stubborn", "-o", "cat").stdout)
    assert box.signal(signal.SIGRTMIN + 5) == 133, "a reboot is asked for by the exit status"
    box.boot()
    assert len(box.run("journalctl", "--list-boots").stdout.splitlines()) == 3
    assert "first life" in box.run("journalctl", "-b", "-1", "-u", "stubborn", "-o", "cat").stdout
    record = json.loads(box.run("journalctl", "-n", "1", "-o", "json", "_TRANSPORT=stdout").stdout)
    assert record["_SYSTEMD_UNIT"] == "stubborn.service"
    box.run("systemctl", "poweroff")  # killed with all else, perhaps before its answer
    assert box.process is not None
    assert box.process.wait(TIMEOUT_S) == 0


@pytest.mark.more
def test_the_api_server_alone_is_cut_short_when_the_whole_cluster_stops(box: Box) -> None:
    for name in ("kube-apiserver", "database"):
        script = f'trap "sleep 1; exit" TERM; printf {name} >/proc/self/comm; echo up; while :; do sleep 1; done'
        box.unit(f"{name}.service", f"[Service]\nExecStart=/bin/sh -c '{script}'\n", True)
    box.boot()
    eventually(lambda: box.run("journalctl", "-o", "cat").stdout.splitlines().count("up") == 2)
    assert box.signal(signal.SIGPWR) == 0
    box.boot()
    journal = box.run("journalctl", "-b", "-1", "-o", "cat").stdout
    assert "kube-apiserver.service: Failed with result 'timeout'" in journal
    assert "database.service: Failed with result 'timeout'" not in journal


def test_a_shutdown_is_put_off_cancelled_and_done(box: Box) -> None:
    box.boot()
    assert box.run("power_commands", "reboot", "--help").stdout.startswith("reboot [OPTIONS...]")
    assert box.run("power_commands", "shutdown", "--show").stderr == "No scheduled shutdown.\n"
    scheduled = box.run("power_commands", "shutdown", "-r", "+5").stderr
    assert scheduled.startswith("Reboot scheduled for ")
    assert box.run("power_commands", "shutdown", "--show").stderr == scheduled
    assert box.run("power_commands", "shutdown", "-c").returncode == 0
    assert box.run("power_commands", "shutdown", "--show").returncode == 1
    assert box.state() == "running"
    box.run("power_commands", "shutdown", "-r", "now")  # killed with all else, perhaps before its answer
    assert box.process is not None
    assert box.process.wait(TIMEOUT_S) == 133, "-r is a reboot"


@pytest.mark.more
def test_journalctl_follows_without_missing_a_line(box: Box) -> None:
    box.unit(
        "ticker.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'for n in 1 2 3; do echo tick $n; done'\n"
    )
    box.boot()
    environment = {**os.environ, "PYTHONPATH": str(Path(init_client.__file__).parents[3])}
    inside = ["nsenter", "-t", str(box.pid), "-U", "-m", "-p", "-u", "--preserve-credentials"]
    follow = [sys.executable, "-m", "kubette.init.commands.journalctl", "-f", "-u", "ticker", "-o", "cat"]
    with subprocess.Popen([*inside, *follow], stdout=subprocess.PIPE, text=True, env=environment) as follower:
        assert follower.stdout is not None
        box.call("StartUnit", name="ticker.service")
        wanted = {"tick 1\n", "tick 2\n", "tick 3\n", "Finished ticker.service.\n"}
        while wanted:
            wanted.discard(follower.stdout.readline())
        box.close()  # the follower goes with its machine


@pytest.mark.needs("systemd-analyze")
def test_systemd_itself_accepts_our_unit_files() -> None:
    units = sorted((Path(init_client.__file__).parents[4] / "systemd").glob("*.service"))
    assert units
    result = subprocess.run(
        ["systemd-analyze", "verify", *map(str, units)], capture_output=True, text=True, check=False
    )
    # The programs are on machines only; every other complaint about our files counts.
    ours = [line for line in result.stderr.splitlines() if any(unit.name in line for unit in units)]
    assert [line for line in ours if "is not executable" not in line] == []


@pytest.mark.parametrize("fault", [KeyError("name"), TypeError("no"), ValueError("no"), AttributeError("no")])
async def test_a_fault_of_init_is_logged_and_not_blamed_on_the_caller(fault, monkeypatch, capfd) -> None:
    async def broken(connection, params):
        raise fault

    monkeypatch.setitem(control.METHODS, "Reload", broken)
    near, far = socket.socketpair()
    connection = control.Connection(None, *await asyncio.open_unix_connection(sock=far))
    reader, writer = await asyncio.open_unix_connection(sock=near)
    async with asyncio.TaskGroup() as group:
        group.create_task(connection.serve())
        writer.write(b'{"id": 1, "method": "Reload"}\n')
        answer = json.loads(await reader.readline())
        writer.close()
    assert answer["error"]["name"] == "org.freedesktop.DBus.Error.Failed"
    assert "Method failed" in capfd.readouterr().err


async def test_pid_1_survives_malformed_requests(box: Box) -> None:
    box.boot()
    reader, writer = await asyncio.open_unix_connection(box.socket)
    for line in (
        b"{",
        b"[]",
        b'{"id": 1}',
        b'{"id": 2, "method": "StartUnit", "params": {"name": "../../etc/passwd"}}',
        b'{"id": 3, "method": "Nonsense"}',
        b'{"id": 4, "method": "StartUnit"}',
        b'{"id": 5, "method": "MaskUnitFiles", "params": {"names": [1]}}',
        b'{"id": 6, "method": "SetEnvironment", "params": {"assignments": ["a"]}}',
    ):
        writer.write(line + b"\n")
    names = [json.loads(await reader.readline())["error"]["name"] for _ in range(8)]
    assert sorted(set(names)) == ["org.freedesktop.DBus.Error.InvalidArgs", "org.freedesktop.DBus.Error.UnknownMethod"]
    writer.close()
    assert box.state() == "running"


def test_units_are_edited_templates_too_and_reverted(box: Box, tmp_path: Path) -> None:
    box.unit("job@.service", "[Unit]\nDescription=Job %i\n[Service]\nExecStart=/bin/sleep 100\n")
    box.boot()
    editor = tmp_path / "editor"
    editor.write_text(
        f'#!/bin/sh\ncp "$1" {tmp_path}/seen\nsed -i \'/^### Anything/a [Unit]\\nDescription=Mine %i\' "$1"\n'
    )
    editor.chmod(0o755)
    edited = box.run("env", f"SYSTEMD_EDITOR={editor}", "systemctl", "edit", "job@")
    assert (edited.returncode, edited.stderr) == (0, "")
    assert (tmp_path / "seen").read_text() == (
        "### Editing /etc/systemd/system/job@.service.d/override.conf\n"
        "### Anything between here and the comment below will become the new contents of the file\n"
        "\n\n\n### Lines below this comment will be discarded\n\n### /etc/systemd/system/job@.service\n"
        "# [Unit]\n# Description=Job %i\n# [Service]\n# ExecStart=/bin/sleep 100\n"
    )
    assert (tmp_path / "units/job@.service.d/override.conf").read_text() == "[Unit]\nDescription=Mine %i\n"
    assert box.get("job@a.service")["Description"] == "Mine a"
    assert "Unit name job@.service is missing the instance name." in box.run("systemctl", "start", "job@").stderr
    gone = (
        'Removed "/etc/systemd/system/job@.service.d/override.conf".\nRemoved "/etc/systemd/system/job@.service.d".\n'
    )
    assert box.run("systemctl", "revert", "job@").stderr == gone
    assert box.get("job@a.service")["Description"] == "Job a"


def test_a_runtime_directory_outlives_a_restart_but_no_stop(box: Box) -> None:
    box.unit(
        "web.service", "[Service]\nExecStart=/bin/sleep 100\nRuntimeDirectory=web\nRuntimeDirectoryPreserve=restart\n"
    )
    box.boot()
    box.call("StartUnit", name="web.service")
    directory = Path(f"/proc/{box.pid}/root/run/web")
    (directory / "kept").touch()
    box.call("RestartUnit", name="web.service")
    assert (directory / "kept").exists()
    box.call("StopUnit", name="web.service")
    assert not directory.exists()


@pytest.mark.more
def test_units_are_linked_wanted_and_listed(box: Box, tmp_path: Path) -> None:
    box.unit(
        "web.service",
        (
            "[Service]\nExecStart=/bin/sh -c 'echo colour $COLOUR; exec sleep 100'\n[Install]\n"
            "WantedBy=multi-user.target\n"
        ),
    )
    (tmp_path / "far.service").write_text("[Service]\nExecStart=/bin/sleep 100\n")
    box.boot()
    assert box.run("systemctl", "link", str(tmp_path / "far.service")).stderr == (
        f"Created symlink /etc/systemd/system/far.service → {tmp_path}/far.service.\n"
    )
    assert "multi-user.target.wants/far.service → " in box.run("systemctl", "add-wants", "multi-user", "far").stderr
    assert "multi-user.target.wants/web.service → " in box.run("systemctl", "reenable", "web").stderr
    assert box.run("systemctl", "set-environment", "COLOUR=red").returncode == 0
    assert box.run("systemctl", "try-reload-or-restart", "web").returncode == 0
    assert box.run("systemctl", "is-active", "web").stdout == "inactive\n"
    assert box.run("systemctl", "start", "web").returncode == 0
    eventually(lambda: "colour red" in box.run("journalctl", "-u", "web*", "-o", "cat").stdout)
    assert box.run("systemctl", "show", "web", "-P", "ActiveState").stdout == "active\n"
    assert box.run("systemctl", "list-jobs").stdout == "No jobs running.\n"
    assert box.run("systemctl", "list-dependencies", "--reverse", "web").stdout.splitlines()[:2] == [
        "web.service",
        "● └─multi-user.target",
    ]


def test_a_service_sees_and_writes_what_its_sandbox_lets_it(box: Box) -> None:
    for name in ("open", "shut", "hidden"):
        (box.root / "log" / name).mkdir()
    (box.root / "log/hidden/secret").touch()
    script = (
        "touch /tmp/own; for d in open shut; do touch /var/log/$d/x && echo $d written; done; ls /var/log/hidden "
        "/run/aside; grep NoNewPrivs /proc/self/status; ls /tmp"
    )
    box.unit(
        "web.service",
        "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStartPre=/bin/touch /tmp/before\n"
        f"ExecStart=/bin/sh -c '{script}'\nPrivateTmp=yes\nProtectSystem=strict\n"
        "ReadWritePaths=/var/log/open\nInaccessiblePaths=/var/log/hidden -/nowhere\n"
        "BindReadOnlyPaths=/var/log/hidden:/run/aside\nNoNewPrivileges=yes\n",
    )
    box.unit("bad.service", "[Service]\nExecStart=/bin/true\nReadOnlyPaths=/nowhere\n")
    box.boot()
    box.run("systemctl", "start", "web")
    said = box.run("journalctl", "-u", "web", "-o", "cat").stdout
    assert "open written\ntouch: cannot touch '/var/log/shut/x': Read-only file system\n" in said
    assert "/run/aside:\nsecret\n/var/log/hidden:\nNoNewPrivs:\t1\nbefore\nown\n" in said
    private = Path(f"/proc/{box.pid}/root/tmp/systemd-private-{box.get('web.service')['InvocationID']}-web.service")
    assert private.exists()
    box.run("systemctl", "stop", "web")
    assert not private.exists()
    box.run("systemctl", "start", "bad")
    eventually(
        lambda: "Failed at step NAMESPACE spawning /bin/true" in box.run("journalctl", "-u", "bad", "-o", "cat").stdout
    )


def test_a_timer_starts_its_service_again_and_again(box: Box) -> None:
    box.unit("tick.service", "[Service]\nType=oneshot\nExecStart=/bin/echo ticked\n")
    box.unit(
        "tick.timer",
        (
            "[Unit]\nDescription=Every moment\n[Timer]\nOnActiveSec=50ms\nOnUnitActiveSec=100ms\n[Install]\n"
            "WantedBy=timers.target\n"
        ),
    )
    box.unit("night.timer", "[Timer]\nOnCalendar=*-*-* 03:00\nUnit=tick.service\n")
    box.unit("timers.target.wants/x", "")
    (box.root / "units/timers.target.wants/tick.timer").symlink_to("/etc/systemd/system/tick.timer")
    box.boot()
    eventually(lambda: box.run("journalctl", "-u", "tick.service", "-o", "cat").stdout.count("ticked\n") > 2)
    assert box.run("systemctl", "enable", "--now", "night.timer").returncode == 0
    listed = box.run("systemctl", "list-timers").stdout
    assert "03:00:00 UTC " in listed
    assert "night.timer tick.service\n" in listed
    assert listed.endswith("2 timers listed.\nPass --all to see loaded but inactive timers, too.\n")
    assert "   Triggers: ● tick.service\n" in box.run("systemctl", "status", "night.timer").stdout
    box.run("systemctl", "stop", "tick.timer")
    assert box.get("tick.timer")["ActiveState"] == "inactive"


def test_a_service_whose_condition_does_not_hold_is_skipped(box: Box) -> None:
    box.unit("web.service", "[Service]\nExecCondition=/bin/sh -c 'exit 3'\nExecStart=/bin/sleep 100\nRestart=always\n")
    box.boot()
    assert box.run("systemctl", "start", "web").returncode == 0
    assert (box.get("web.service")["ActiveState"], box.get("web.service")["Result"]) == ("inactive", "success")
    assert "web.service: Skipped due to 'exec-condition'." in box.run("journalctl", "-u", "web", "-o", "cat").stdout


def test_isolating_a_target_stops_what_it_does_not_want(box: Box) -> None:
    sleeps = "[Service]\nExecStart=/bin/sleep 600\n"
    box.unit("wanted.service", sleeps, wanted=True)
    box.unit("by-hand.service", sleeps)
    box.unit("stays.service", "[Unit]\nIgnoreOnIsolate=yes\n" + sleeps)
    box.boot()
    box.run("systemctl", "start", "by-hand", "stays")

    def states() -> list[str]:
        return [box.get(f"{name}.service")["ActiveState"] for name in ("wanted", "by-hand", "stays")]

    assert "Operation refused, unit may not be isolated." in box.run("systemctl", "isolate", "network.target").stderr
    assert box.run("systemctl", "isolate", "rescue").returncode == 0
    eventually(lambda: states() == ["inactive", "inactive", "active"])
    assert box.run("systemctl", "default").returncode == 0
    assert states() == ["active", "inactive", "active"]


def test_clean_removes_the_directories_of_a_stopped_service_by_kind(box: Box) -> None:
    box.unit(
        "keeps.service",
        (
            "[Service]\nExecStart=/bin/sleep 600\nRuntimeDirectory=kept\nRuntimeDirectoryPreserve=yes\n"
            "LogsDirectory=kept\n"
        ),
        True,
    )
    box.boot()
    assert "Unit is not inactive" in box.run("systemctl", "clean", "keeps").stderr
    box.run("systemctl", "stop", "keeps")
    assert "No matching resources found." in box.run("systemctl", "clean", "--what=state", "keeps").stderr
    for flags, left in (((), "/var/log/kept\n"), (("--what=all",), "")):
        assert box.run("systemctl", "clean", *flags, "keeps").returncode == 0
        assert box.run("ls", "-d", "/run/kept", "/var/log/kept").stdout == left


def test_a_cursor_finds_its_place_also_after_rotation_and_vacuum(box: Box) -> None:
    box.unit("say@.service", "[Service]\nType=oneshot\nSyslogIdentifier=say\nExecStart=/bin/echo %i\n")
    box.boot()

    def read(*flags: str) -> list[str]:
        return box.run("journalctl", "-t", "say", "-o", "cat", *flags).stdout.split()

    def say(word: str) -> None:
        box.call("StartUnit", name=f"say@{word}.service")
        eventually(lambda: word in read())

    say("one")
    say("two")
    *said, _, _, cursor = read("--show-cursor", "--cursor-file=/run/seen")
    assert said == ["one", "two"]
    assert box.run("journalctl", "--rotate").returncode == 0
    say("three")
    assert (read("--cursor", cursor), read("--cursor", cursor, "-r")) == (["two", "three"], ["two", "one"])
    assert (read("--cursor-file=/run/seen"), read("--cursor-file=/run/seen")) == (["three"], [])
    box.run("journalctl", "--vacuum-files=1")
    assert read() == read("--after-cursor", cursor) == ["three"]
    assert box.run("journalctl", "--cursor=nonsense").stderr == "Failed to seek to cursor: Invalid argument\n"


_ACTIVATED = """
import os, socket
assert os.environ["LISTEN_PID"] == str(os.getpid())
listener = socket.socket(fileno=2 + int(os.environ["LISTEN_FDS"]))
while True:
    with listener.accept()[0] as client:
        client.sendall(f"{os.getpid()} {os.environ['LISTEN_FDNAMES']}".encode())
"""


def exchange(box, path, text=b""):
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(TIMEOUT_S)
        client.connect(f"/proc/{box.pid}/root{path}")
        client.sendall(text)
        client.shutdown(socket.SHUT_WR)
        return client.makefile().read()


def test_a_socket_starts_its_service_for_a_client_and_again_after_a_stop(box):
    (box.root / "serve.py").write_text(_ACTIVATED)
    listens = "ListenStream=127.0.0.1:8080\nListenStream=%t/shim/shim.sock\nSocketMode=0660\n"
    box.unit("shim.socket", f"[Socket]\n{listens}", wanted=True)
    start = f"ExecStart={sys.executable} {box.root}/serve.py"
    box.unit("shim.service", f"[Unit]\nRequires=shim.socket\nStartLimitBurst=0\n[Service]\n{start}\n")
    box.boot()
    assert box.get("shim.socket")["SubState"] == "listening"
    assert box.get("shim.service")["ActiveState"] == "inactive"
    assert box.run("stat", "-c", "%a", "/run/shim/shim.sock").stdout == "660\n"
    responses = {exchange(box, "/run/shim/shim.sock")}
    assert responses == {f"{box.get('shim.service')['MainPID']} shim.socket:shim.socket"}
    assert "active (running)" in box.run("systemctl", "status", "shim.socket").stdout
    assert "/run/shim/shim.sock shim.socket shim.service" in box.run("systemctl", "list-sockets").stdout
    assert "it can still be activated by:\n  shim.socket" in box.run("systemctl", "stop", "shim").stderr
    responses.add(exchange(box, "/run/shim/shim.sock"))
    box.unit("shim.socket.d/part.conf", "[Unit]\nPartOf=shim.service\n")
    box.call("Reload")
    box.call("RestartUnit", name="shim.service")
    responses.add(exchange(box, "/run/shim/shim.sock"))
    assert len(responses) == 3
    box.call("StopUnit", name="shim.service")
    eventually(lambda: box.get("shim.socket")["ActiveState"] == "inactive")
    with pytest.raises(ConnectionRefusedError):
        exchange(box, "/run/shim/shim.sock")


def test_an_accepting_socket_gives_each_client_an_instance_and_a_broken_socket_says_why(box):
    box.unit("upper.socket", "[Socket]\nListenStream=/run/upper\nAccept=yes\n", wanted=True)
    box.unit("upper@.service", "[Service]\nExecStart=tr a-z A-Z\nStandardInput=socket\n")
    box.unit("lone.socket", "[Socket]\nListenStream=/run/lone\n", wanted=True)
    box.unit("deaf.socket", "[Socket]\nListenStream=/run/deaf\n", wanted=True)
    box.unit("deaf.service", "[Service]\nExecStart=/bin/true\n")
    box.unit("odd.socket", "[Socket]\nListenStream=/run/odd\nSocketGroup=nobodys\nService=deaf.service\n")
    box.boot()
    assert [exchange(box, "/run/upper", word) for word in (b"one", b"two")] == ["ONE", "TWO"]
    assert box.call("ListUnits", patterns=["upper@*"]) == []
    assert box.run("systemctl", "start", "odd.socket").returncode == 1
    with pytest.raises(ConnectionResetError):
        exchange(box, "/run/deaf")
    assert box.get("deaf.socket")["Result"] == "service-start-limit-hit"
    journal = box.run("journalctl").stdout
    assert "lone.socket: Socket service lone.service not loaded, refusing." in journal
    assert "odd.socket: Failed to resolve group nobodys: No such process" in journal
