"""The life of a service, as stories: what happens, and what the machine wants done."""

from types import SimpleNamespace

import pytest

from kubette.component_base.node import unit_file
from kubette.init.unit_files import service_spec
from kubette.init.units import unit_events, unit_state
from kubette.init.units.unit import Timestamps, Unit
from kubette.init.units.unit_events import (
    CONTROL,
    MAIN,
    Exited,
    Gone,
    Kill,
    MainFound,
    Ready,
    RestartJob,
    SetTimer,
    Spawn,
    StartRequested,
    StopRequested,
    Timeout,
)
from kubette.init.units.unit_state import ServiceMachine, SubState


def machine(text: str, unit_text: str = "") -> ServiceMachine:
    parsed = unit_file.parse(f"[Unit]\n{unit_text}\n[Service]\n{text}")
    return ServiceMachine(service_spec.unit_spec("a.service", parsed), service_spec.service_spec(parsed, {}))


def story(service: ServiceMachine, *events: unit_events.Event, now: float = 0.0) -> list[str]:
    """What is wanted, in words, without logs and timers; the state after each event."""
    told = []
    for event in events:
        wanted = []
        for action in service.step(event, now):
            if isinstance(action, Spawn):
                wanted.append(f"run {action.key}[{action.index}] as {action.which}")
            elif isinstance(action, Kill):
                wanted.append(f"kill {action.to} with {action.signal} until {action.until}")
            elif not isinstance(action, unit_events.Log | SetTimer):
                wanted.append(type(action).__name__)
        told.append(f"{service.state.value}: {', '.join(wanted)}".rstrip(": "))
    return told


def test_a_whole_life_with_every_command() -> None:
    service = machine(
        "ExecStartPre=/p1\nExecStartPre=/p2\nExecStart=/m\nExecStartPost=/q\nExecStop=/s\nExecStopPost=/t\n"
    )
    ok = Exited(CONTROL, "exited", 0)
    assert story(
        service, StartRequested(), ok, ok, ok, StopRequested(), ok, Exited(MAIN, "killed", 15), Gone(), ok, Gone()
    ) == [
        "start-pre: run ExecStartPre[0] as control",
        "start-pre: run ExecStartPre[1] as control",
        "start-post: run ExecStart[0] as main, run ExecStartPost[0] as control",
        "running",
        "stop: run ExecStop[0] as control",
        "stop-sigterm: kill all with 15 until main",
        "stop-sigterm",
        "stop-post: run ExecStopPost[0] as control",
        "final-sigterm: kill all with 15 until all",
        "dead: Release",
    ]
    assert (service.result, service.active_state) == ("success", "inactive")


def test_a_failing_pre_command_ends_the_start_but_not_with_a_dash() -> None:
    assert (
        story(machine("ExecStartPre=-/p\nExecStart=/m"), StartRequested(), Exited(CONTROL, "exited", 1))[-1]
        == "running: run ExecStart[0] as main"
    )
    service = machine("ExecStartPre=/p\nExecStart=/m")
    assert story(service, StartRequested(), Exited(CONTROL, "exited", 1))[-1].startswith("stop-sigterm")
    story(service, Gone(), Gone())
    assert (service.state, service.result, service.started) == (SubState.FAILED, "exit-code", False)


def test_notify_waits_for_ready_and_an_early_exit_is_a_protocol_failure() -> None:
    service = machine("Type=notify\nExecStart=/m")
    assert story(service, StartRequested(), Ready()) == ["start: run ExecStart[0] as main", "running"]
    service = machine("Type=notify\nExecStart=/m")
    story(service, StartRequested(), Exited(MAIN, "exited", 0), Gone(), Gone())
    assert (service.state, service.result) == (SubState.FAILED, "protocol")


def test_forking_follows_the_process_its_launcher_leaves() -> None:
    service = machine("Type=forking\nExecStart=/m\nPIDFile=/run/x")
    told = story(
        service, StartRequested(), Exited(CONTROL, "exited", 0), MainFound(), Exited(MAIN, "exited", 3), Gone(), Gone()
    )
    assert told[:3] == ["start: run ExecStart[0] as control", "start: FindMain", "running"]
    assert (service.state, service.result) == (SubState.FAILED, "exit-code")


def test_a_oneshot_runs_its_commands_in_turn_and_may_remain() -> None:
    service = machine("Type=oneshot\nExecStart=/a\nExecStart=/b\nRemainAfterExit=yes")
    ok = Exited(MAIN, "exited", 0)
    assert story(service, StartRequested(), ok, ok) == [
        "start: run ExecStart[0] as main",
        "start: run ExecStart[1] as main",
        "exited",
    ]


@pytest.mark.parametrize(
    ("restart", "exits"),
    [
        ("no", set()),
        ("on-success", {"clean"}),
        ("on-failure", {"status", "signal", "timeout"}),
        ("on-abnormal", {"signal", "timeout"}),
        ("on-abort", {"signal"}),
        ("always", {"clean", "status", "signal", "timeout"}),
    ],
)
def test_restart_follows_the_table(restart: str, exits: set[str]) -> None:
    """The table of systemd.service(5)."""
    endings = {
        "clean": [Exited(MAIN, "killed", 15)],
        "status": [Exited(MAIN, "exited", 1)],
        "signal": [Exited(MAIN, "killed", 9)],
    }
    restarted = set()
    for name, ending in endings.items():
        service = machine(f"ExecStart=/m\nRestart={restart}")
        story(service, StartRequested(), *ending, Gone(), Gone())
        if service.state is SubState.AUTO_RESTART:
            restarted.add(name)
    service = machine(f"Type=notify\nExecStart=/m\nRestart={restart}")
    story(service, StartRequested(), Timeout(), Exited(MAIN, "killed", 15), Gone(), Gone())
    if service.state is SubState.AUTO_RESTART:
        restarted.add("timeout")
    assert restarted == exits


def test_a_stop_forbids_the_restart_and_prevented_statuses_do_too() -> None:
    service = machine("ExecStart=/m\nRestart=always")
    story(service, StartRequested(), StopRequested(), Exited(MAIN, "exited", 1), Gone(), Gone())
    assert service.state is SubState.FAILED
    service = machine("ExecStart=/m\nRestart=always\nRestartPreventExitStatus=255")
    story(service, StartRequested(), Exited(MAIN, "exited", 255), Gone(), Gone())
    assert service.state is SubState.FAILED


def test_the_start_limit_is_a_window() -> None:
    service = machine("ExecStart=/m\nRestart=always", "StartLimitBurst=2\nStartLimitIntervalSec=10")
    die = (Exited(MAIN, "exited", 1), Gone(), Gone())
    story(service, StartRequested(), *die, StartRequested(automatic=True), *die)
    assert story(service, Timeout())[-1].endswith("RestartJob")
    story(service, StartRequested(automatic=True))
    assert (service.state, service.result) == (SubState.FAILED, "exit-code")
    assert story(service, StartRequested(), now=10.0)[-1].startswith("running")


@pytest.mark.parametrize(
    ("mode", "first", "last"),
    [
        ("control-group", "kill all with 15 until main", "kill all with 15 until all"),
        ("mixed", "kill main with 15 until main", "kill all with 9 until all"),
        ("process", "kill main with 15 until main", "kill main with 15 until main"),
    ],
)
def test_kill_mode(mode: str, first: str, last: str) -> None:
    told = story(
        machine(f"ExecStart=/m\nKillMode={mode}"), StartRequested(), StopRequested(), Exited(MAIN, "killed", 15), Gone()
    )
    assert told[1] == f"stop-sigterm: {first}"
    assert told[3] == f"final-sigterm: {last}"


def test_who_ignores_sigterm_is_killed() -> None:
    service = machine("ExecStart=/m\nTimeoutStopSec=5")
    assert SetTimer(5.0) in [a for event in (StartRequested(), StopRequested()) for a in service.step(event, 0.0)]
    assert story(service, Timeout()) == ["stop-sigkill: kill all with 9 until main"]
    story(service, Exited(MAIN, "killed", 9), Gone(), Gone())
    assert (service.state, service.result) == (SubState.FAILED, "timeout")


def test_a_failing_reload_leaves_the_service_running() -> None:
    service = machine("ExecStart=/m\nExecReload=/r")
    assert (
        story(service, StartRequested(), unit_events.ReloadRequested(), Exited(CONTROL, "exited", 1))[-1] == "running"
    )
    assert service.reload_result == "exit-code"


def test_events_that_mean_nothing_change_nothing() -> None:
    """Every state ignores what is not in its row."""
    for state in SubState:
        for event in (
            StartRequested(),
            StopRequested(),
            Ready(),
            MainFound(),
            Timeout(),
            Gone(),
            unit_events.Stopping(),
            unit_events.WatchdogExpired(),
        ):
            service = machine("ExecStart=/m")
            service.state = state
            if type(event) not in unit_state.HANDLERS[state]:
                assert service.step(event, 0.0) == []
                assert service.state is state


def test_every_state_has_a_row_and_an_active_state() -> None:
    assert set(unit_state.HANDLERS) == set(SubState) == set(unit_state.ACTIVE_STATE)
    assert isinstance(RestartJob(), RestartJob)


def test_a_condition_that_does_not_hold_skips_the_run_without_a_failure() -> None:
    text = "ExecCondition=/c1\nExecCondition=/c2\nExecStartPre=/p\nExecStart=/m\nRestart=always\n"
    ok = Exited(CONTROL, "exited", 0)
    assert story(machine(text), StartRequested(), ok, ok, ok) == [
        "condition: run ExecCondition[0] as control",
        "condition: run ExecCondition[1] as control",
        "start-pre: run ExecStartPre[0] as control",
        "running: run ExecStart[0] as main",
    ]
    for status, state in ((1, "dead"), (255, "auto-restart")):
        service = machine(text)
        assert (
            story(service, StartRequested(), Exited(CONTROL, "exited", status), Gone(), Gone())[-1]
            == f"{state}: Release"
        )
        assert service.result == ("exec-condition" if status == 1 else "exit-code")


EVENTS = {
    "start": StartRequested(),
    "stop": StopRequested(),
    "reload": unit_events.ReloadRequested(),
    "ok": Exited(CONTROL, "exited", 0),
    "fails": Exited(CONTROL, "exited", 1),
    "ends": Exited(MAIN, "exited", 0),
    "crashes": Exited(MAIN, "exited", 3),
    "unspawned": unit_events.SpawnFailed(MAIN, "no PID"),
    "late": Timeout(),
    "gone": Gone(),
}


def test_rare_orders_of_events_lead_to_the_right_state_and_result():
    for settings, events, outcome in (
        ("ExecStartPost=/p", "crashes", "start-post success"),
        ("ExecStartPost=/p ExecStop=/s", "crashes ok", "stop-sigterm exit-code"),
        ("ExecStartPost=/p ExecStop=/s", "ends ok", "stop success"),
        ("ExecStartPost=/p ExecStartPost=-/q", "ok fails", "running success"),
        ("ExecCondition=/c ExecCondition=/d", "ok ok", "running success"),
        ("Type=exec RemainAfterExit=yes", "ends", "exited success"),
        ("Type=oneshot ExecStart=-/n RemainAfterExit=yes", "ends crashes", "exited success"),
        ("Type=forking", "unspawned", "stop-sigterm protocol"),
        ("Type=notify", "unspawned", "stop-sigterm resources"),
        ("RuntimeMaxSec=1", "late", "stop-sigterm timeout"),
        ("RestartForceExitStatus=NOTIMPLEMENTED", "crashes gone gone", "auto-restart exit-code"),
        ("Restart=always", "ends stop gone gone", "dead success"),
        ("Restart=always ExecStartPre=/p", "stop gone gone", "dead success"),
        ("Restart=always", "ends gone gone unspawned", "failed resources"),
        ("Restart=always", "stop gone gone start ends gone gone", "auto-restart success"),
        ("StartLimitBurst=0", "ends gone gone start", "running success"),
        ("ExecReload=/r ExecReload=/s", "reload ok", "reload success"),
        ("ExecReload=/r ExecReload=/s", "reload ok ok", "running success"),
        ("ExecReload=/r", "reload late", "running success"),
        ("ExecReload=/r", "reload unspawned", "running success"),
        ("ExecReload=/r", "reload crashes", "reload exit-code"),
        ("ExecReload=/r", "reload crashes ok", "stop-sigterm exit-code"),
        ("ExecReload=/r ExecStop=/s", "reload stop", "stop-sigterm success"),
        ("ExecStartPost=/p ExecStop=/s", "stop", "stop-sigterm success"),
        ("ExecStop=/s ExecStop=/t", "stop ok crashes", "stop exit-code"),
        ("ExecStop=/s ExecStop=/t", "stop fails", "stop-sigterm exit-code"),
        ("ExecStop=/s", "stop late", "stop-sigterm timeout"),
        ("ExecStopPost=/s SendSIGKILL=no", "stop late", "stop-post timeout"),
        ("SendSIGKILL=no", "stop late late", "failed timeout"),
        ("ExecStopPost=/s", "stop late late", "stop-post timeout"),
        ("", "stop gone late", "final-sigkill timeout"),
        ("", "stop gone late late", "failed timeout"),
        ("ExecStopPost=/s ExecStopPost=/t", "stop gone ok crashes", "stop-post exit-code"),
        ("ExecStopPost=/s ExecStopPost=/t", "stop gone fails", "final-sigterm exit-code"),
        ("ExecStopPost=/s", "stop gone late", "final-sigterm timeout"),
        ("ExecStopPost=/s", "stop gone unspawned", "final-sigterm resources"),
    ):
        service = machine("\n".join(["ExecStart=/m", *settings.split()]))
        story(service, StartRequested(), *map(EVENTS.get, events.split()))
        assert f"{service.state} {service.result}" == outcome, (settings, events)


def test_each_kind_of_run_has_its_lines_and_priorities_in_the_journal():
    """A line is shown by its priority and its first word."""
    for settings, events, lines in (
        ("", "stop ends gone gone", "6 Started, 6 Stopping, 6 Deactivated, 6 Stopped"),
        ("", "crashes gone gone", "6 Started, 5 Main, 4 Failed"),
        ("", "stop crashes", "6 Started, 6 Stopping, 5 Main"),
        ("", "unspawned gone gone", "6 Started, 4 no, 4 Failed, 3 Failed"),
        ("Type=oneshot", "ends gone gone", "6 Starting, 6 Deactivated, 6 Finished"),
        ("Type=oneshot RemainAfterExit=yes", "ends", "6 Starting, 6 Finished"),
        ("ExecStartPre=/p", "fails gone gone", "6 Starting, 5 Control, 4 Failed, 3 Failed"),
        ("ExecStartPre=-/p", "fails", "6 Starting, 6 Started"),
        ("ExecStartPre=/p", "stop fails", "6 Starting, 6 Stopping"),
        ("ExecCondition=/c", "fails gone gone", "6 Starting, 6 Skipped, 6 Condition"),
        (
            "ExecReload=/r",
            "reload ok reload fails",
            "6 Started, 6 Reloading, 6 Reloaded, 6 Reloading, 5 Control, 3 Reload",
        ),
    ):
        service = machine("\n".join(["ExecStart=/m", *settings.split()]))
        actions = [action for name in ("start", *events.split()) for action in service.step(EVENTS[name], 0)]
        logs = [action for action in actions if isinstance(action, unit_events.Log)]
        shown = [f"{log.priority} {log.text.removeprefix('a.service: ').split()[0]}" for log in logs]
        assert ", ".join(shown) == lines, (settings, events)


def test_a_units_timestamps_mark_when_it_entered_and_left_each_state():
    service = machine("ExecStartPre=/p\nExecStart=/m\nExecReload=/r")
    unit = Unit("a.service", None, SimpleNamespace(machine=service))
    changes = []
    for now, name in enumerate(["start", "ok", "reload", "ok", "crashes", "gone", "gone"], 1):
        service.step(EVENTS[name], now)
        changes.append(unit.note_change(now))
    service.reset_failed()
    unit.note_change(8)
    assert changes == [True] * 5 + [False, True]
    assert unit.times == Timestamps(inactive_exit=1, active_enter=2, active_exit=5, inactive_enter=7, state_change=8)
