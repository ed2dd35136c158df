"""What the settings of a unit do to its processes and to other units, on one real init."""

import asyncio
import contextlib
import json
import signal
import socket
import sys

import pytest

from harness.processes.eventually import eventually
from harness.processes.init_box import CAN_UNSHARE, TIMEOUT_S, Box
from kubette.component_base.node import init_client
from kubette.init.commands import bus

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

SLEEP = "ExecStart=/bin/sleep 1000"
# Sends each argument as a notification, and stays.
NOTIFIER = """
import _socket, os, sys, time
for text in sys.argv[1:]:
    _socket.socket(_socket.AF_UNIX, _socket.SOCK_DGRAM).sendto(text.encode(), os.environ["NOTIFY_SOCKET"])
open("/var/log/" + os.environ["INVOCATION_ID"], "w")
time.sleep(1000)
"""


@pytest.fixture(scope="module")
def box(tmp_path_factory):
    machine = Box(tmp_path_factory.mktemp("services"))
    (machine.root / "log/notify.py").write_text(NOTIFIER)
    try:
        machine.boot()
        yield machine
    finally:
        machine.close()


def define(box, name, *lines):
    box.unit(f"{name}.service", "\n".join(["[Service]", *lines, ""]))


def start(box, name, *lines, wait=True):
    define(box, name, *lines)
    box.call("StartUnit", name=f"{name}.service", wait=wait)
    return box.get(f"{name}.service")


def output(box, name):
    return box.run("journalctl", "-u", name, "-o", "cat", "_TRANSPORT=stdout").stdout.splitlines()


def wait_for(box, name, **properties):
    return eventually(lambda: box.get(f"{name}.service"), lambda unit: properties.items() <= unit.items())


def is_alive(box, pid):
    return "sleep" in box.run("cat", f"/proc/{pid}/cmdline").stdout


@pytest.mark.parametrize(
    ("name", "settings", "in_journal", "in_file"),
    [
        ("both", "", ["out", "err"], "earlier\n"),
        ("no-errors", "StandardError=null", ["out"], "earlier\n"),
        ("only-errors", "StandardOutput=null StandardError=journal", ["err"], "earlier\n"),
        ("errors-appended", "StandardError=append:/var/log/%N", ["out"], "earlier\nerr\n"),
        ("truncated", "StandardOutput=truncate:/var/log/%N", [], "out\nerr\n"),
        ("overwritten", "StandardOutput=file:/var/log/%N StandardError=journal", ["err"], "out\nier\n"),
        ("reading", "StandardInput=file:/var/log/%N", ["earlier", "out", "err"], "earlier\n"),
    ],
)
def test_each_standard_stream_goes_where_its_setting_says(box, name, settings, in_journal, in_file):
    (box.root / "log" / name).write_text("earlier\n")
    lines = settings.replace("%N", name).split()
    start(box, name, "Type=oneshot", "ExecStart=sh -c 'cat; echo out; echo err >&2'", *lines)
    assert output(box, name) == in_journal
    assert (box.root / "log" / name).read_text() == in_file


@pytest.mark.parametrize(
    ("name", "settings", "script", "printed"),
    [
        ("defaults", "", "pwd; umask; echo [$USER$NOTIFY_SOCKET$MAINPID$SERVICE_RESULT]", "/ 0022 []"),
        ("limits", "UMask=077 LimitNOFILE=50:60 Nice=19", "umask; ulimit -Sn; ulimit -Hn; nice", "0077 50 60 19"),
        ("score", "OOMScoreAdjust=1000", "cat /proc/self/oom_score_adj", "1000"),
        ("directory", "WorkingDirectory=/var/log", "pwd", "/var/log"),
        ("optional", "WorkingDirectory=-/gone", "pwd", "/"),
        ("unset", "Environment=A=1 Environment=B=2 UnsetEnvironment=A", "echo [$A$B]", "[2]"),
        ("watched", "WatchdogSec=1000", "echo $WATCHDOG_USEC", "1000000000"),
        ("private", "RuntimeDirectory=a/b RuntimeDirectoryMode=0750", "stat -c %a $RUNTIME_DIRECTORY", "750"),
        ("ignoring", "", "kill -PIPE $$; echo alive", "alive"),
        ("piped", "IgnoreSIGPIPE=no", "trap 'echo caught' PIPE; kill -PIPE $$", "caught"),
        ("unfinished", "", "printf 'a\\n\\n<3>b'", "a b"),
        ("emptied", "TemporaryFileSystem=/run", "ls /run; echo end", "end"),
        ("hidden", "InaccessiblePaths=/etc/passwd", "wc -c </etc/passwd", "0"),
        ("bound", "BindPaths=/var/log/bound:/run/new/f BindPaths=-/gone", "test -w /run/new/f && echo yes", "yes"),
        ("bound-ro", "BindReadOnlyPaths=/var/log:/run/ro", "test -w /run/ro/bound-ro || echo no", "no"),
        ("read-only", "ReadOnlyPaths=/run/lock", "test -w /run -a ! -w /run/lock && echo yes", "yes"),
    ],
)
def test_a_process_starts_in_the_surroundings_that_its_unit_describes(box, name, settings, script, printed):
    (box.root / "log" / name).write_text(script)
    start(box, name, "Type=oneshot", f"ExecStart=/bin/sh /var/log/{name}", *settings.split())
    assert output(box, name) == printed.split()


def test_an_endless_line_is_cut_into_messages(box):
    start(box, "endless", "Type=oneshot", "ExecStart=/bin/sh -c 'printf %%050000d 0'")
    assert [len(line) for line in output(box, "endless")] == [49152, 848]


def test_a_failure_starts_on_failure_stops_bound_units_and_is_told_to_exec_stop_post(box):
    define(box, "alarm", SLEEP)
    told = "ExecStopPost=/bin/echo $SERVICE_RESULT $EXIT_CODE $EXIT_STATUS"
    start(box, "fragile", SLEEP, "Type=exec", told, "[Unit]", "OnFailure=gone.service alarm.service")
    box.call("RestartUnit", name="fragile.service")
    start(box, "tied", SLEEP, "[Unit]", "BindsTo=fragile.service")
    assert box.get("alarm.service")["ActiveState"] == "inactive"
    box.call("KillUnit", name="fragile.service", signal="KILL")
    wait_for(box, "fragile", ActiveState="failed")
    wait_for(box, "tied", ActiveState="inactive")
    assert box.get("alarm.service")["ActiveState"] == "active"
    assert output(box, "fragile") == ["success killed TERM", "signal killed KILL"]
    for whom, message in (("main", "No main process"), ("all", "has no processes")):
        with pytest.raises(bus.BusError, match=message):
            box.call("KillUnit", name="fragile.service", whom=whom)


@pytest.mark.parametrize(("mode", "survivors"), [("control-group", 0), ("mixed", 0), ("process", 1), ("none", 2)])
def test_the_kill_mode_decides_which_processes_survive_a_stop(box, mode, survivors):
    start(box, mode, "ExecStart=/bin/sh -c 'sleep 1000 & exec sleep 1000'", f"KillMode={mode}")
    processes = eventually(
        lambda: box.get(f"{mode}.service")["Processes"],
        lambda found: [process["command"] for process in found] == ["sleep 1000"] * 2,
    )
    box.call("StopUnit", name=f"{mode}.service")
    assert sum(is_alive(box, process["pid"]) for process in processes) == survivors


def test_a_stop_wakes_a_suspended_process_and_may_hang_up_on_it(box):
    script = "ExecStart=/bin/sh -c 'trap \"\" TERM; echo ready; exec sleep 1000'"
    start(box, "deaf", script, "SendSIGHUP=yes", "TimeoutStopSec=30", "ExecStopPost=/bin/echo $EXIT_STATUS")
    eventually(lambda: output(box, "deaf"))
    box.call("KillUnit", name="deaf.service", signal="STOP")
    box.call("StopUnit", name="deaf.service")
    assert output(box, "deaf") == ["ready", "HUP"]


@pytest.mark.parametrize(
    ("name", "access", "script", "state", "status"),
    [
        ("of-main", "main", "exec NOTIFY MAINPID=x STATUS=a READY=1", "active", "a"),
        ("of-child", "main", "NOTIFY STATUS=a READY=1; :", "activating", ""),
        ("of-exec", "exec", "exec NOTIFY STATUS=a READY=0", "activating", "a"),
        ("of-orphan", "all", "(NOTIFY STATUS=a READY=1 &); sleep 1000", "active", "a"),
        ("of-leaver", "main", "exec NOTIFY READY=1 STOPPING=1", "deactivating", ""),
    ],
)
def test_a_notification_counts_if_its_sender_has_access(box, name, access, script, state, status):
    command = script.replace("NOTIFY", f"{sys.executable} -S /var/log/notify.py")
    unit = start(box, name, "Type=notify", f"NotifyAccess={access}", f"ExecStart=/bin/sh -c '{command}'", wait=False)
    eventually((box.root / "log" / unit["InvocationID"]).exists)
    wait_for(box, name, ActiveState=state, StatusText=status)


def test_a_service_may_name_another_main_process(box):
    script = f"sleep 1000 & exec {sys.executable} -S /var/log/notify.py MAINPID=$$! STATUS=$$! READY=1"
    unit = start(box, "handover", "Type=notify", "NotifyAccess=all", f"ExecStart=/bin/sh -c '{script}'")
    assert unit["MainPID"] == int(unit["StatusText"])


def test_the_watchdog_aborts_a_silent_service(box):
    start(box, "silent", SLEEP, "WatchdogSec=20ms", "LimitCORE=0")
    assert wait_for(box, "silent", ActiveState="failed")["Result"] == "watchdog"


def test_a_daemon_without_a_main_process_ends_with_its_last_process(box):
    unit = start(box, "twins", "Type=forking", "ExecStart=/bin/sh -c 'sleep 1000 & sleep 1000 &'")
    assert (unit["SubState"], unit["MainPID"]) == ("running", 0)
    box.call("KillUnit", name="twins.service")
    wait_for(box, "twins", ActiveState="inactive")
    with pytest.raises(bus.BusError, match=r"Job for stale\.service failed"):
        start(box, "stale", "Type=forking", "PIDFile=/run/stale", "ExecStart=/bin/sh -c 'echo 99999 >/run/stale'")


async def test_a_job_waits_for_an_earlier_one_until_a_stop_cancels_that(box):
    define(box, "first", "Type=oneshot", SLEEP)
    async with asyncio.timeout(TIMEOUT_S), init_client.connect(box.socket) as init:
        starts = asyncio.gather(*(init.call("StartUnit", name="first.service") for _ in "ab"), return_exceptions=True)
        await asyncio.to_thread(wait_for, box, "first", ActiveState="activating")
        define(box, "second", SLEEP, "[Unit]", "After=first.service")
        box.check("""
            $ systemctl start --no-block second && systemctl list-jobs
            JOB UNIT TYPE STATE
            …
            … first.service start running
            … second.service start waiting

            … jobs listed.
            $ systemctl stop first && systemctl is-active second
            active
        """)
        assert ["Job for first.service canceled." in str(error) for error in await starts] == [True, True]


def test_conflicts_and_refusals_of_manual_starts_hold(box):
    define(box, "shy", SLEEP, "[Unit]", "RefuseManualStart=yes", "RefuseManualStop=yes")
    start(box, "friend", SLEEP, "[Unit]", "Wants=shy.service", "After=shy.service")
    for method in ("StartUnit", "StopUnit"):
        with pytest.raises(bus.BusError, match="by dependency only"):
            box.call(method, name="shy.service")
    assert box.get("shy.service")["ActiveState"] == "active"
    start(box, "enemy", SLEEP, "[Unit]", "Conflicts=shy.service")
    wait_for(box, "shy", ActiveState="inactive")


def test_a_unit_starts_only_if_its_conditions_hold(box):
    holding_and_failing = {
        "PathExistsGlob": ("/run/bo*", "/run/zz*"),
        "DirectoryNotEmpty": ("/run", "/gone"),
        "FileNotEmpty": ("/etc/passwd", "/proc/version"),
        "FileIsExecutable": ("/bin/sh", "/run"),
        "Environment": ("TZ=UTC", "COLOUR"),
        "Host": ("test*", "!testbox"),
        "User": ("root", "1000"),
        "Virtualization": ("container", "vm"),
        "Architecture": ("native", "alpha"),
        "KernelCommandLine": ("!no-such-word", "no-such-word"),
        "FirstBoot": ("no", "yes"),
    }
    for kind, arguments in holding_and_failing.items():
        for argument, outcome in zip(arguments, ("done", "skipped"), strict=True):
            box.unit(f"{kind}-{outcome}.target", f"[Unit]\nCondition{kind}={argument}\n")
            assert box.call("StartUnit", name=f"{kind}-{outcome}.target") == {"job": outcome}, kind


def test_a_transient_unit_survives_a_reload_and_a_wrong_call_says_why(box):
    true = {"Type": "oneshot", "ExecStart": ["/bin/true"]}
    box.call("StartTransientUnit", name="done.service", properties=true)
    box.call("Reload")
    assert box.get("done.service")["UnitFileState"] == "transient"
    define(box, "on-disk", SLEEP)
    for method, name, params, message in (
        ("StartTransientUnit", "done", {"properties": true}, "reset it first"),
        ("StartTransientUnit", "on-disk", {"properties": true}, "has a fragment file"),
        ("StartTransientUnit", "new", {"properties": {"ExecStart": "/bin/true"}}, "ExecStart must be a list"),
        ("StartTransientUnit", "new", {"properties": true | {"Colour": "red"}}, "unknown property"),
        ("WriteInput", "done", {"data": ""}, "has no standard input"),
        ("KillUnit", "done", {"signal": 0}, "is invalid"),
        ("KillUnit", "done", {"signal": 65}, "is invalid"),
        ("KillUnit", "done", {"signal": 64, "from_a_newer_client": True}, "has no processes"),
        ("TryRestartUnit", "gone", {}, "not loaded"),
        ("TryReloadOrRestartUnit", "gone", {}, "not loaded"),
    ):
        with pytest.raises(bus.BusError, match=message):
            box.call(method, name=f"{name}.service", **params)


async def test_input_larger_than_a_pipe_arrives_whole_and_a_late_attach_ends_at_once(box):
    properties = {"ExecStart": ["/bin/sh", "-c", "wc -c"], "StandardInput": "pipe"}
    box.call("StartTransientUnit", name="count.service", properties=properties)
    async with asyncio.timeout(TIMEOUT_S):
        async with init_client.attach("count.service", box.socket) as attachment:
            await attachment.write(bytes(300_000))
            await attachment.close_input()
            assert [chunk async for chunk in attachment.output()] == [("stdout", b"300000\n")]
        async with init_client.attach("count.service", box.socket) as attachment:
            assert [chunk async for chunk in attachment.output()] == []


async def test_a_unit_waits_for_an_attached_client_that_has_fallen_behind(box):
    streams = {"StandardOutput": "cri:/dev/null", "X-WaitForAttachSec": 1000}
    properties = {"Type": "exec", "ExecStart": ["head", "-c3000000", "/dev/zero"], **streams}
    box.call("StartTransientUnit", name="flood.service", properties=properties)
    async with asyncio.timeout(TIMEOUT_S), init_client.attach("flood.service", box.socket) as attachment:
        for _ in range(100):  # These calls block the client, and each gives init a turn to read a chunk.
            box.state()
        assert box.get("flood.service")["ActiveState"] == "active"
        assert sum([len(data) async for _, data in attachment.output()]) == 3_000_000


def test_a_socket_drops_clients_beyond_its_limit_and_fails_after_too_many(box):
    limits = "MaxConnections=1\nTriggerLimitBurst=2\nTriggerLimitIntervalSec=1h"
    box.unit("few.socket", f"[Socket]\nListenStream=/run/few\nAccept=yes\n{limits}\n")
    define(box, "few@", "ExecStart=/bin/sh -c 'echo hi; exec cat'", "StandardInput=socket")
    box.call("StartUnit", name="few.socket")
    with contextlib.ExitStack() as clients:

        def connect():
            client = clients.enter_context(socket.socket(socket.AF_UNIX))
            client.settimeout(TIMEOUT_S)
            client.connect(f"/proc/{box.pid}/root/run/few")
            return client

        assert [connect().recv(3), connect().recv(3)] == [b"hi\n", b""]
        with pytest.raises(ConnectionResetError):
            connect().recv(3)
    box.check("""
        $ systemctl show -P Result,SubState few.socket; systemctl reset-failed; systemctl show -P SubState few.socket
        trigger-limit-hit
        failed
        dead
    """)


def test_each_step_before_the_program_has_its_exit_status(box):
    statuses = {"WorkingDirectory=/gone": 200, "Group=gone": 216, "Group=root\nSupplementaryGroups=gone": 216}
    for number, (setting, status) in enumerate(statuses.items()):
        with pytest.raises(bus.BusError):
            start(box, f"step{number}", "Type=exec", SLEEP, setting)
        assert box.get(f"step{number}.service")["ExecMainStatus"] == status


def test_a_pid_file_that_never_comes_fails_the_start(box):
    with pytest.raises(bus.BusError):
        start(box, "nameless", "Type=forking", "PIDFile=/run/never", "ExecStart=/bin/true")
    box.check("""
        $ journalctl -u nameless -o cat -g 'PID|result'
        nameless.service: Can't open PID file /run/never (yet?) after start: No such file or directory
        nameless.service: Failed with result 'protocol'.
    """)


def test_a_start_during_a_stop_follows_it_and_a_restart_needs_its_unit(box):
    stop = "ExecStop=/bin/cat /run/gate"
    first = start(box, "slow", SLEEP, stop, "ExecReload=/bin/true", "Restart=always", "RestartSec=0")
    box.check("""
        $ mkfifo gate; systemctl stop --no-block slow; systemctl status -n0 slow | grep 'Active\\|Cntrl'
        Active: deactivating (stop) since …
        Cntrl PID: …
        $ systemctl start --no-block slow; : >gate
    """)
    assert wait_for(box, "slow", SubState="running")["MainPID"] != first["MainPID"]
    box.check("""
        $ rm /etc/systemd/system/slow.service; systemctl daemon-reload; kill -9 $(systemctl show -P MainPID slow)
        ? journalctl -u slow -o cat -g schedule
        slow.service: Failed to schedule restart job: Unit slow.service not found.
    """)


def test_targets_timers_and_sockets_log_their_starts_stops_and_refusals(box):
    box.unit("quiet.target", "[Unit]\nConditionPathExists=/gone\nConditionPathExists=\n")
    box.unit("quiet.socket", "[Socket]\nListenDatagram=/run/a/b/quiet\nSocketMode=0640\n")
    box.unit("wrong.socket", "[Socket]\nListenStream=/proc/wrong\nService=quiet.service\n")
    box.unit("wrong.target", "[Unit]\nAssertPathExists=/gone\n")
    box.unit("needy.target", "[Unit]\nRequisite=wrong.target\n")
    for name in ("quiet", "wrong"):
        box.unit(f"{name}.timer", "[Timer]\nOnActiveSec=1d\n")
    define(box, "quiet", SLEEP, "ExecReload=/bin/true")
    for name in ("quiet.target", "quiet.timer", "quiet.socket"):
        box.call("StartUnit", name=name)
        box.call("StopUnit", name=name)
        unit = box.get(name)
        assert 0 < unit["ActiveEnterTimestamp"] <= unit["ActiveExitTimestamp"], name
        assert (unit["SubState"], unit["ConditionResult"], unit.get("NextElapseUSecRealtime", 0)) == ("dead", True, 0)
    for name in ("wrong.target", "wrong.timer", "wrong.socket", "needy.target"):
        with pytest.raises(bus.BusError):
            box.call("StartUnit", name=name)
    box.check("""
        $ journalctl -o cat -u 'quiet.*' -u 'wrong.*' -u needy.target
        Reached target quiet.target.
        Stopped target quiet.target.
        Started quiet.timer.
        quiet.timer: Deactivated successfully.
        Stopped quiet.timer.
        Listening on quiet.socket.
        …
        Closed quiet.socket.
        wrong.target: Starting requested but asserts failed.
        Assertion failed for wrong.target.
        wrong.timer: Refusing to start, unit wrong.service to trigger not loaded.
        Failed to start wrong.timer.
        wrong.socket: Failed to create listening socket (/proc/wrong): …
        wrong.socket: Failed with result 'resources'.
        Failed to listen on wrong.socket.
        Dependency failed for needy.target.
        needy.target: Job needy.target/start failed with result 'dependency'.
        $ systemctl start quiet.socket; stat -c %a a/b/quiet; systemctl reload quiet
        640
        quiet.service is not active, cannot reload.
        [exit 1]
    """)


def test_status_tells_how_a_unit_was_loaded_and_what_it_is_set_to(box):
    start(box, "shown", SLEEP, "CPUQuota=100%", "CPUWeight=7", "TimeoutStartSec=infinity", "KillSignal=RTMIN+1")
    (box.root / "units/other-name.service").symlink_to("shown.service")
    (box.root / "units/garbled.service").write_bytes(b"[Service]\nExecStart=/bin/true\nUser=\xff\n")
    expected = {"Id": "shown.service", "CPUQuotaPerSecUSec": 10**6, "CPUWeight": 7, "MemoryMax": "infinity"}
    expected |= {"TasksMax": "infinity", "TimeoutStartUSec": "infinity", "KillSignal": signal.SIGRTMIN + 1}
    assert expected.items() <= box.get("other-name.service").items()
    box.check("""
        $ systemctl status -n0 garbled basic.target | grep Loaded
        Loaded: error (Reason: Unit garbled.service failed to load properly, …: Invalid argument)
        Loaded: loaded (built-in; static)
        $ touch -d @1 /etc/systemd/system/shown.service; systemctl start shown; systemctl cat shown >/dev/null
        Warning: … changed on disk. …
        Warning: … changed on disk. …
        $ journalctl -x -u shown | grep -c Subject:
        1
    """)


def test_a_malformed_request_gets_an_error_and_the_connection_stays(box):
    start(box, "target", SLEEP)

    def call(method, **params):
        return json.dumps({"id": 1, "method": method, "params": params})

    with socket.socket(socket.AF_UNIX) as client, client.makefile() as responses:
        client.settimeout(TIMEOUT_S)
        client.connect(box.socket)
        for line, message in (
            ("{", "is not a JSON object"),
            ("{}", "has no id"),
            ('{"id": 1, "method": 2}', "Invalid arguments"),
            (call("Dance"), "Unknown method Dance."),
            (call("GetUnit"), "missing parameter 'name'"),
            (call("GetUnit", name="a b"), "is not valid"),
            (call("SetEnvironment", assignments=["A"]), "Invalid environment assignments"),
            (call("ResizeUnit", name="target.service", width=1, height=1), "has no terminal"),
            (call("StartTransientUnit", name="target.service", properties={}), "was already loaded"),
            (call("StartTransientUnit", name="empty.service", properties={}), "no ExecStart"),
        ):
            client.sendall(f"{line}\n".encode())
            assert message in json.loads(responses.readline())["error"]["message"]


async def test_a_shutdown_waits_for_its_inhibitor_and_then_refuses_starts(tmp_path):
    with contextlib.closing(Box(tmp_path)) as box:
        box.boot()
        box.run("mkfifo", "/run/gate")
        start(box, "last", SLEEP, "ExecStop=/bin/cat /run/gate")
        async with asyncio.timeout(TIMEOUT_S), init_client.connect(box.socket) as init:
            await init.call("Inhibit", who="test", delay=1000)
            box.run("systemctl", "poweroff")
            assert (await anext(init.events()))[0] == "PrepareForShutdown"
            assert box.get("last.service")["SubState"] == "running"
        await asyncio.to_thread(wait_for, box, "last", SubState="stop")
        with pytest.raises(bus.BusError, match="going down"):
            box.call("StartUnit", name="last.service")


def test_a_reload_that_hangs_is_killed_and_one_that_cannot_start_fails(box):
    start(box, "hanging", SLEEP, "ExecReload=/bin/sleep 777", "TimeoutStartSec=100ms")
    (box.root / "log/variables").touch()
    start(box, "bereft", SLEEP, "ExecReload=/bin/true", "EnvironmentFile=/var/log/variables", "TimeoutSec=infinity")
    (box.root / "log/variables").unlink()
    box.check("""
        $ for name in hanging hanging bereft; do systemctl reload $name 2>&1 | head -1; done
        Job for hanging.service failed.
        Job for hanging.service failed.
        Job for bereft.service failed.
        ? pgrep -f '^/bin/sleep 777'
        [exit 1]
        $ systemctl is-active hanging bereft; journalctl -u hanging -o cat -n 2
        active
        active
        hanging.service: Reload operation timed out. Killing reload process.
        Reload failed for hanging.service.
    """)


def test_a_client_of_dbus_is_sent_away(box):
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(TIMEOUT_S)
        client.connect(box.socket)
        client.sendall(b"\0AUTH EXTERNAL\r\n")
        assert client.recv(100) == b""
    assert "This init has no D-Bus" in box.run("journalctl", "-t", "systemd").stdout
