"""What systemctl and its relatives print and change, on a real init."""

import pytest

from harness.processes.init_box import CAN_UNSHARE, Box

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

SLEEPS = "[Service]\nExecStart=/bin/sleep 1000\n"
INSTALLED = f"{SLEEPS}[Install]\nWantedBy=multi-user.target\n"
ETC = "/etc/systemd/system"


@pytest.fixture
def box(tmp_path):
    machine = Box(tmp_path)
    machine.unit("web.service", f"[Unit]\nDescription=Web\n{INSTALLED}", wanted=True)
    try:
        machine.boot()
        yield machine
    finally:
        machine.close()


def test_a_mistake_on_the_command_line_is_named(box):
    without_arguments = ("start", "link", "add-wants a", "set-property a", "set-default", "set-environment")
    mistakes = {
        **{f"systemctl {words}": "Too few arguments." for words in (*without_arguments, "unset-environment")},
        "systemctl isolate a b": "Too many arguments.",
        "systemctl set-default a b": "Too many arguments.",
        "systemctl --colour": "systemctl: unrecognized option '--colour'",
        "systemctl -qZ": "systemctl: invalid option -- 'Z'",
        "systemctl --type": "systemctl: option '--type' requires an argument",
        "systemctl --now=yes": "systemctl: option '--now' doesn't allow an argument",
        "systemctl -- --now": "Unknown command verb --now.",
        "systemctl start --runtime web": "systemctl: option '--runtime' has no meaning for start here",
        "systemctl --user start web": "Failed to connect to bus: this machine has no service managers for users",
        "systemctl --root=/mnt": "systemctl: option '--root' can only be / here",
        "systemctl --preset-mode=disable-only": "systemctl: option '--preset-mode' can only be …",
        "systemctl status -o poem web": "Unknown output 'poem'.",
        "systemctl status 99999": "PID 99999 does not belong to any loaded unit.",
        "systemctl set-environment A": "Failed to set environment: Invalid environment assignments: A",
        "systemctl set-default gone": "Failed to set default target: Unit file gone.target does not exist.",
        "systemctl link gone": "Failed to link unit: File /run/gone: No such file or directory",
        "systemctl add-wants basic gone": "Failed to add dependency: Unit file gone.service does not exist.",
        "systemctl mask web": f"Failed to mask unit: File {ETC}/web.service already exists.",
        "systemctl reset-failed gone": "Failed to reset failed state of unit gone.service: … not loaded.",
        "systemctl kill -s NOPE web": "Failed to kill unit web.service: Signal number or whom is invalid: NOPE all",
        "systemctl kill --kill-whom=me web": "…: Signal number or whom is invalid: SIGTERM me",
        "systemctl kill --kill-whom=control web": "…: No control process to kill",
        "systemctl kill basic.target": "…: Unit basic.target is not a service.",
        "systemctl set-property gone TasksMax=1": "…: Unit gone.service not found.",
        "systemctl set-property basic.target TasksMax=1": "…: Only services with a unit file have limits…",
        "systemctl set-property web TasksMax": "Not an assignment: TasksMax",
        "systemctl set-property web Colour=red": "…: Cannot set property Colour, or unknown property…",
        "systemctl set-property web TasksMax=many": "Failed to parse TasksMax=many: Invalid argument",
        "systemctl edit gone": "No files found for gone.service.\nRun 'systemctl edit --force --full …",
        "EDITOR=false systemctl edit web": "Editing … failed: the editor false ended with an error.",
        "EDITOR=true systemctl edit web": "Editing … canceled: temporary file is empty.",
        "PATH=/run/box systemctl edit web": "Cannot edit units: no editor available…",
        "service web": "Usage: service …",
        "service web dance": "web: unrecognized command dance\nUsage: service …",
        "power_commands reboot now": "Too many arguments.",
        "power_commands reboot -z": "reboot: invalid option -- 'z'",
        "power_commands halt --soon": "halt: unrecognized option '--soon'",
        "power_commands shutdown bye": "Failed to parse time specification: bye",
    }
    box.check("".join(f"$ {command}\n{message}\n[exit 1]\n" for command, message in mistakes.items()))


def test_units_and_their_files_are_listed_by_name_type_and_state(box):
    box.unit("bad.service", "[Unit]\nDescription=Bad\n[Service]\nType=oneshot\nExecStart=/bin/false\n")
    box.unit("idle.service", f"[Unit]\nDescription=Idle\n{INSTALLED}")
    box.unit("job@.service", INSTALLED)
    box.unit("mine.target", "[Unit]\nWants=idle.service\nRequires=inner.target\nDefaultDependencies=no\n")
    box.unit("inner.target", "[Unit]\nWants=mine.target\nDefaultDependencies=no\n")
    box.check("""
        $ systemctl --version && systemctl is-system-running -q
        systemd 252 (kubette-init)
        $ systemctl start bad 2>/dev/null; systemctl is-system-running
        degraded
        [exit 1]
        $ systemctl is-active -q web idle && systemctl is-failed idle
        inactive
        [exit 1]
        $ systemctl -t service --legend=no
        ● bad.service loaded failed failed Bad
        web.service loaded active running Web
        $ systemctl -at service --no-legend --plain
        bad.service loaded failed failed Bad
        idle.service loaded inactive dead Idle
        web.service loaded active running Web
        $ systemctl --failed --legend=yes
        UNIT LOAD ACTIVE SUB DESCRIPTION
        ● bad.service loaded failed failed Bad
        …
        1 loaded units listed.
        $ systemctl list-units --no-legend 'id*'
        idle.service loaded inactive dead Idle
        $ systemctl list-unit-files -t service --state=enabled,disabled
        UNIT FILE STATE PRESET
        idle.service disabled enabled
        job@.service disabled enabled
        web.service enabled enabled

        3 unit files listed.
        $ systemctl list-unit-files --no-legend -t target 'i*'
        inner.target static -
        $ service --status-all
        [ - ] bad
        [ - ] idle
        [ + ] web
        $ systemctl list-dependencies mine.target | grep -v 'basic\\|sysinit\\|│'
        mine.target
        ○ ├─idle.service
        ○ └─inner.target
        ○   └─mine.target
        $ systemctl status
        ● testbox
        State: degraded
        Units: … loaded
        Failed: 1 units
        ├─web.service
        │ └─…
        $ systemctl status -n0 $(systemctl show -P MainPID web) idle gone
        ● web.service - Web
        …
        └─… /bin/sleep 1000

        ○ idle.service - Idle
        Loaded: loaded (/etc/systemd/system/idle.service; disabled; preset: enabled)
        Active: inactive (dead)
        Unit gone.service could not be found.
        [exit 3]
        $ systemctl show -p ExecMainCode,ExecStart,InactiveEnterTimestamp bad web
        ExecMainCode=1
        ExecStart={ path=/bin/false ; argv[]=/bin/false ; ignore_errors=no ; … UTC] ; pid=… ; code=exited ; status=1 }
        InactiveEnterTimestamp=… UTC

        ExecMainCode=0
        ExecStart={ path=/bin/sleep ; argv[]=/bin/sleep 1000 ; … ; stop_time=[n/a] ; pid=… ; code=(null) ; status=0/0 }
        InactiveEnterTimestamp=
        $ systemctl list-automounts
        0 automounts listed.
        Pass --all to see loaded but inactive automounts, too.
    """)


def test_timers_and_sockets_are_listed_while_they_are_active(box):
    box.unit("job.service", SLEEPS)
    box.unit("late.timer", "[Timer]\nOnActiveSec=3d 12h\nUnit=job.service\n")
    box.unit("soon.timer", "[Timer]\nOnBootSec=2d 12h\nUnit=job.service\n")
    box.unit("web.socket", "[Socket]\nListenDatagram=/run/web\nListenStream=81\nRemoveOnStop=yes\n")
    box.check(f"""
        $ systemctl start late.timer soon.timer && systemctl list-timers --no-legend
        … UTC 2 days left n/a n/a soon.timer job.service
        … UTC 3 days left n/a n/a late.timer job.service
        $ sed -i s/3d/4d/ {ETC}/late.timer; systemctl daemon-reload; systemctl status -n0 late.timer | tail -2
        Trigger: … UTC; 4 days left
        Triggers: ● job.service
        $ systemctl stop soon.timer && systemctl list-timers 'so*'
        0 timers listed.
        Pass --all to see loaded but inactive timers, too.
        $ systemctl list-timers --all --no-legend 'so*'
        n/a n/a n/a n/a soon.timer job.service
        $ systemctl start web.socket; journalctl -u web.socket -o cat
        Job failed. See "journalctl -xe" for details.
        web.socket: Socket service web.service already active, refusing.
        Failed to listen on web.socket.
        $ systemctl stop -q web; systemctl start web.socket && test -S web && systemctl list-sockets --no-legend
        /run/web web.socket web.service
        …81 web.socket web.service
        $ systemctl stop web.socket && test ! -e web && systemctl list-sockets
        0 sockets listed.
        Pass --all to see loaded but inactive sockets, too.
    """)


def test_enabling_makes_the_links_of_the_install_section_and_disabling_removes_them(box):
    box.unit("db.service", f"{SLEEPS}[Install]\nRequiredBy=web.service\nAlias=sql.service\nAlso=all.service\n")
    box.unit("all.service", f"{SLEEPS}[Install]\nAlso=db.service\n")
    box.unit("job@.service", f"{INSTALLED}DefaultInstance=one\n")
    box.unit("bare@.service", INSTALLED)
    box.unit("rival.service", f"{SLEEPS}[Install]\nAlias=web.service\n")
    box.check(f"""
        $ systemctl enable all && systemctl enable all
        Created symlink {ETC}/web.service.requires/db.service → {ETC}/db.service.
        Created symlink {ETC}/sql.service → {ETC}/db.service.
        $ systemctl is-enabled all db && systemctl list-unit-files --no-legend sql && systemctl show -P Requires web
        indirect
        enabled
        sql.service alias -
        …db.service…
        $ systemctl disable db && ! systemctl show -P Requires web | grep db && ! systemctl is-enabled -q db
        Removed "{ETC}/sql.service".
        Removed "{ETC}/web.service.requires/db.service".
        $ systemctl enable job@ && systemctl is-enabled job@ job@one job@two
        Created symlink {ETC}/multi-user.target.wants/job@one.service → {ETC}/job@.service.
        enabled
        enabled
        disabled
        $ systemctl enable bare@ || systemctl enable rival
        Failed to enable unit: Unit name bare@.service is missing the instance name.
        Failed to enable unit: File {ETC}/web.service already exists.
        [exit 1]
        $ systemctl reenable web
        Removed "{ETC}/multi-user.target.wants/web.service".
        Created symlink {ETC}/multi-user.target.wants/web.service → {ETC}/web.service.
        $ cp {ETC}/web.service .; systemctl link web.service
        Failed to link unit: File '{ETC}/web.service' already exists.
        [exit 1]
        $ cp web.service far.service; systemctl link -q far.service && systemctl link far.service
        $ systemctl add-requires -q web.service far && systemctl show -P Requires web
        …far.service…
        $ systemctl disable far && test ! -L {ETC}/far.service
        Removed "{ETC}/web.service.requires/far.service".
        Removed "{ETC}/far.service".
        $ mv far.service systemd/system; systemctl start far; systemctl mask --now far && systemctl mask far
        Created symlink {ETC}/far.service → /dev/null.
        $ systemctl show -P LoadState,ActiveState far; systemctl unmask far web; systemctl show -P LoadState far
        masked
        inactive
        Removed "{ETC}/far.service".
        loaded
        $ systemctl mask -q --runtime gone; systemctl is-enabled gone; systemctl revert gone
        Unit gone.service does not exist, proceeding anyway.
        masked-runtime
        Removed "/run/systemd/system/gone.service".
        $ systemctl get-default; systemctl set-default basic; systemctl set-default rescue.target; systemctl get-default
        multi-user.target
        Created symlink {ETC}/default.target → /usr/lib/systemd/system/basic.target.
        Removed "{ETC}/default.target".
        Created symlink {ETC}/default.target → /usr/lib/systemd/system/rescue.target.
        rescue.target
    """)


def test_edits_and_properties_take_effect_at_once_and_are_reverted(box):
    box.check(f"""
        $ EDITOR='sed -i s/Web/Site/' systemctl edit --full web && systemctl show -P Description web
        Site
        $ printf '[Unit]\\nDescription=Mine' >text; EDITOR='cp text' systemctl edit --runtime --drop-in=mine web
        $ systemctl set-property web TasksMax=5 && systemctl set-property --runtime web TasksMax=
        …TasksMax…
        $ systemctl cat web
        # {ETC}/web.service
        …
        WantedBy=multi-user.target

        # {ETC}.control/web.service.d/50-TasksMax.conf
        …
        TasksMax=5

        # /run/systemd/system.control/web.service.d/51-TasksMax.conf
        …
        TasksMax=

        # /run/systemd/system/web.service.d/mine.conf
        [Unit]
        Description=Mine
        $ systemctl set-property web TasksMax= && ls systemd/system.control/web.service.d
        $ systemctl revert -q web && systemctl show -p Description,DropInPaths web
        Description=Site
        DropInPaths=
        $ EDITOR='cp text' systemctl edit --force --full new.target && systemctl show -P Description new.target
        Mine
        $ systemctl set-environment A=1=2 B=3 && systemctl unset-environment B PATH && systemctl show-environment
        A=1=2
        LANG=C.UTF-8
        TZ=UTC
    """)


def test_each_verb_starts_reloads_or_leaves_a_service_according_to_its_state(box):
    commands = "".join(f"Exec{verb}=/bin/echo {verb}\n" for verb in ("Start", "Reload", "Stop"))
    settings = "Type=oneshot\nRemainAfterExit=yes\nStandardOutput=append:/run/said\n"
    box.unit("app.service", f"[Unit]\nStartLimitBurst=0\n[Service]\n{settings}{commands}")
    steps = [
        ("systemctl try-restart app", ""),
        ("systemctl reload-or-restart app", "Start"),
        ("systemctl start app", ""),
        ("systemctl reload-or-restart app web", "Reload"),
        ("systemctl try-reload-or-restart app", "Reload"),
        ("systemctl try-restart 'ap*'", "Stop Start"),
        ("service app --full-restart", "Stop Start"),
        ("service app stop", "Stop"),
    ]
    box.check("".join(f"$ : >said; {command} && echo $(cat said)\n{said}\n" for command, said in steps))


@pytest.mark.parametrize(
    ("command", "code"),
    [("reboot", 133), ("reboot -p", 0), ("halt --reboot", 133), ("shutdown -H now", 0)],
)
def test_a_power_command_stops_the_units_and_tells_whether_to_boot_again(box, command, code):
    box.run("power_commands", *command.split())
    assert box.process.wait(60) == code
    journal = "".join(path.read_text() for path in box.root.rglob("system.jsonl"))
    assert "Stopped web.service - Web." in journal


def test_show_prints_what_systemd_prints(box):
    settings = (
        'Environment="A=a b" B=$x C=1', "EnvironmentFile=-/one", "EnvironmentFile=-/two", "ExecStartPre=/bin/true",
        "ExecStartPre=-/bin/false", "WorkingDirectory=-/tmp", "StandardOutput=append:/run/out", "TimeoutStopSec=8d",
        "CPUQuota=150%",
    )  # fmt: skip
    box.unit("full.service", "[Unit]\nAfter=web.service\n" + SLEEPS + "\n".join(settings))
    box.unit("job@.service", SLEEPS)
    box.unit("daily.timer", "[Timer]\nOnCalendar=2099-01-02\nUnit=job@a.service\n")
    box.unit("later.timer", "[Timer]\nOnActiveSec=2w\nUnit=job@a.service\n")
    box.unit("two.socket", "[Socket]\nListenStream=/run/one\nListenDatagram=/run/two\n")
    (box.root / "units/other.service").symlink_to("full.service")
    box.check(r"""
        $ systemctl start full daily.timer later.timer; systemctl show -p SubState,Id,Names -p Type,Id,Unknown full
        Type=simple
        Id=full.service
        Names=full.service other.service
        SubState=running
        $ systemctl show full | grep -E '^(Exec(StartPre|Stop)|Env|Work|StandardOut|TimeoutStop|CPUQuota)'
        TimeoutStopUSec=1w 1d
        ExecStartPre={ path=/bin/true ; argv[]=/bin/true ; ignore_errors=no ; … ; code=exited ; status=0 }
        ExecStartPre={ path=/bin/false ; argv[]=/bin/false ; ignore_errors=yes ; … ; code=exited ; status=1 }
        CPUQuotaPerSecUSec=1.500000s
        Environment="A=a b" "B=\$x" C=1
        EnvironmentFiles=/one (ignore_errors=yes)
        EnvironmentFiles=/two (ignore_errors=yes)
        WorkingDirectory=!/tmp
        StandardOutput=append
        $ systemctl show -P Before web | grep -o full.service; systemctl show -P ExecStop,Unknown web
        full.service
        $ systemctl show -p Slice,ControlGroup,MemoryCurrent,TriggeredBy,ConditionResult job@a
        Slice=system-job.slice
        ControlGroup=
        MemoryCurrent=[not set]
        TriggeredBy=daily.timer later.timer
        ConditionResult=no
        $ systemctl show -p NextElapseUSecRealtime,LastTriggerUSec,Triggers,MainPID daily.timer
        NextElapseUSecRealtime=Fri 2099-01-02 00:00:00 UTC
        LastTriggerUSec=
        Triggers=job@a.service
        $ systemctl show -p NextElapseUSecRealtime,NextElapseUSecMonotonic later.timer
        NextElapseUSecRealtime=
        NextElapseUSecMonotonic=…
        $ systemctl show -p Listen,ActiveState two.socket system.slice
        Listen=/run/one (Stream)
        Listen=/run/two (Datagram)
        ActiveState=inactive

        ActiveState=active
    """)
