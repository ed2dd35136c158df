"""Pure: reads the [Timer] section of a unit (systemd.timer(5)), and computes when the timer is due."""

import datetime
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import UnitFileError
from kubette.init.unit_files import calendar_events
from kubette.init.unit_files.calendar_events import Calendar
from kubette.init.unit_files.settings_reader import Reader

# A span counts from the timer's start, from the boot, or from the last start or end of the triggered unit.
SPANS = ("OnActiveSec", "OnBootSec", "OnStartupSec", "OnUnitActiveSec", "OnUnitInactiveSec")
_ONCE = SPANS[:3]
_WITHOUT_EFFECT = ("AccuracySec", "WakeSystem", "OnClockChange", "OnTimezoneChange", "FixedRandomDelay")


@dataclass(frozen=True, slots=True)
class TimerSpec:
    """The settings of a timer. It fires on time, whereas systemd's AccuracySec= may delay it to save power."""

    unit: str
    calendars: tuple[Calendar, ...] = ()
    spans: tuple[tuple[str, float], ...] = ()
    is_persistent: bool = False
    delay_s_max: float = 0.0
    remain_after_elapse: bool = True
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Past:
    """Holds the times of past events in Unix seconds. 0 means never."""

    last_trigger: float
    from_when: Mapping[str, float]  # by the names of SPANS


def read(name: str, unit: unit_file.UnitFile, specifiers: Mapping[str, str]) -> TimerSpec:
    """Read the settings of a timer unit. Raises UnitFileError for a timer that would never be due."""
    reader = Reader(unit, "Timer")
    calendars = []
    for entry in reader.entries("OnCalendar"):
        try:
            calendars.append(calendar_events.parse(unit_file.expand_specifiers(entry.value, specifiers)))
        except ValueError:
            reader.warn(entry, f"Failed to parse calendar specification, ignoring: {entry.value}")
    spans = []
    for key in SPANS:
        for entry in reader.entries(key):
            try:
                spans.append((key, unit_file.parse_time_span(entry.value)))
            except UnitFileError:
                reader.warn(entry, f"Failed to parse timer value, ignoring: {entry.value}")
    if not calendars and not spans:
        raise UnitFileError("Timer unit lacks value setting. Refusing.", warnings=reader.warnings)
    known = {"OnCalendar", *SPANS, "Unit", "Persistent", "RandomizedDelaySec", "RemainAfterElapse", "AccuracySec"}
    reader.note_unknown(known, _WITHOUT_EFFECT)
    return TimerSpec(
        unit=unit_file.expand_specifiers(unit.value("Timer", "Unit"), specifiers)
        or f"{name.rpartition('.')[0]}.service",
        calendars=tuple(calendars),
        spans=tuple(spans),
        is_persistent=reader.boolean("Persistent", False),
        delay_s_max=reader.span("RandomizedDelaySec", 0.0),
        remain_after_elapse=reader.boolean("RemainAfterElapse", True),
        warnings=tuple(reader.warnings),
    )


def next_due(spec: TimerSpec, past: Past, now: float, zone: datetime.tzinfo | None = None) -> float | None:
    """Return the Unix time at which the timer is due, which may have passed, or None for never."""
    return min(_dues(spec, past, now, zone), default=None)


def _dues(spec: TimerSpec, past: Past, now: float, zone: datetime.tzinfo | None) -> Iterator[float]:
    for calendar in spec.calendars:
        # A persistent timer is due at once if it missed a time while the machine was off.
        since = past.last_trigger if spec.is_persistent and past.last_trigger else now
        moment = calendar.next_after(datetime.datetime.fromtimestamp(since, zone).astimezone(zone))
        if moment is not None:
            yield moment.timestamp()
    for key, span_s in spec.spans:
        base = past.from_when.get(key, 0.0)
        if key in _ONCE:
            # Each of these spans fires only once. OnActiveSec= cannot have been missed.
            if base and base + span_s > past.last_trigger:
                yield base + span_s
        elif base:
            yield max(base, past.last_trigger) + span_s
