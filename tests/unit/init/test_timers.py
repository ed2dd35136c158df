"""Timers: when calendar events and spans are due. systemd-analyze is the judge of the first."""

import asyncio
import datetime
import subprocess
from types import SimpleNamespace

import pytest

from harness.session import judges
from kubette.component_base.node import unit_file
from kubette.init.unit_files import calendar_events, timer_spec
from kubette.init.unit_files.timer_spec import Past, TimerSpec
from kubette.init.units import timers

NOW = datetime.datetime(2026, 12, 24, 22, 30, 15, tzinfo=datetime.UTC)  # a Thursday
EVENTS = {
    "daily": "2026-12-25 00:00:00", "hourly": "2026-12-24 23:00:00", "weekly": "2026-12-28 00:00:00",
    "quarterly": "2027-01-01 00:00:00", "Mon..Fri *-*-* 10:00": "2026-12-25 10:00:00", "*:0/15": "2026-12-24 22:45:00",
    "Sat *-*-1..7 18:00": "2027-01-02 18:00:00", "*-02~01": "2027-02-28 00:00:00",
    "Mon *-*~07/1": "2026-12-28 00:00:00", "Sun,Mon 2..4:30": "2026-12-27 02:30:00", "*:*:30": "2026-12-24 22:30:30",
    "08:05:40/10": "2026-12-25 08:05:40", "2020-01-01": None, "25:00": "", "Sat..Mon 12:00": "", "*-13-01": "",
    "now and then": "",
}  # fmt: skip


@pytest.mark.parametrize("text", EVENTS)
def test_the_next_of_a_calendar_event(text: str) -> None:
    if EVENTS[text] == "":
        with pytest.raises(ValueError):
            calendar_events.parse(text)
        return
    found = calendar_events.parse(text).next_after(NOW)
    assert (found and f"{found:%Y-%m-%d %H:%M:%S}") == EVENTS[text]


@pytest.mark.needs("systemd-analyze")
def test_systemd_reads_calendar_events_alike() -> None:
    for text, due in EVENTS.items():
        command = [judges.find("systemd-analyze") or "", "calendar", "--base-time=2026-12-24 22:30:15 UTC", text]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env={"TZ": "UTC"})
        assert (done.returncode == 0) is (due != ""), text
        if due != "":
            assert f"Next elapse: {'never' if due is None else ''}" in done.stdout
            assert (due or "") in done.stdout


def timer(text: str) -> TimerSpec:
    return timer_spec.read("backup.timer", unit_file.parse(f"[Timer]\n{text}\n", "backup.timer"), {})


def due(text: str, now: float, last: float = 0.0, **from_when: float) -> float | None:
    return timer_spec.next_due(timer(text), Past(last, from_when), now, datetime.UTC)


def test_spans_count_from_their_occasion() -> None:
    assert due("OnBootSec=10min", 5000, OnBootSec=1000) == 1600  # missed: at once
    assert due("OnBootSec=10min", 5000, last=2000, OnBootSec=1000) is None
    assert due("OnActiveSec=1h\nOnUnitActiveSec=1min", 5000, last=4000, OnActiveSec=1000, OnUnitActiveSec=4990) == 4600
    assert (
        due("OnActiveSec=1min\nOnUnitActiveSec=1min", 5000, last=5000, OnActiveSec=1000, OnUnitActiveSec=4990) == 5060
    )
    assert due("OnUnitInactiveSec=1min", 5000) is None


def test_only_a_persistent_timer_makes_up_for_what_it_missed() -> None:
    day = 86400.0
    assert due("OnCalendar=daily", 10.5 * day, last=8.5 * day) == 11 * day
    assert due("OnCalendar=daily\nPersistent=yes", 10.5 * day, last=8.5 * day) == 9 * day


def test_what_a_timer_starts_and_what_is_no_timer() -> None:
    assert timer("OnCalendar=daily").unit == "backup.service"
    assert timer("OnCalendar=daily\nUnit=other.service\nOnCalendar=x").warnings == (
        "backup.timer:4: Failed to parse calendar specification, ignoring: x",
    )
    with pytest.raises(unit_file.UnitFileError, match="Timer unit lacks value setting. Refusing."):
        timer("Persistent=yes")


async def test_a_persistent_timer_catches_up_once_with_what_it_missed_after_its_first_start(tmp_path, monkeypatch):
    monkeypatch.setattr(timers, "STAMPS", f"{tmp_path}/systemd/timers")
    spec = timer_spec.read("a.timer", unit_file.parse("[Timer]\nOnCalendar=*-*-* 00:00 UTC\nPersistent=yes"), {})
    started = asyncio.Queue()

    def boot(day):
        clock = SimpleNamespace(wall=lambda: day * 86400)
        timer = timers.Timer("a.timer", spec, clock, 1, started.put_nowait, lambda _: (0, 0, False))
        timer.start()
        return timer

    assert boot(1.5).next == 2 * 86400
    late = boot(5.5)
    assert (late.next, late.sub_state) == (2 * 86400, "waiting")
    async with asyncio.timeout(60):
        assert await started.get() == "a.service"
    assert late.sub_state == "elapsed"
    assert boot(5.6).next == 6 * 86400
