"""Pure: journal records as text: how they are stored, matched and shown (journalctl(1), `-o`)."""

import datetime
import fnmatch
import json
import re
import zlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

PRIORITIES = ("emerg", "alert", "crit", "err", "warning", "notice", "info", "debug")
MESSAGE_BYTES_MAX = 48 * 1024  # journald's LineMax
OUTPUT_MODES = (
    "short", "short-full", "short-iso", "short-iso-precise", "short-precise", "short-unix", "cat", "json",
    "json-pretty", "json-seq", "json-sse", "with-unit", "verbose",
)  # fmt: skip


class TimeError(ValueError):
    """A timestamp cannot be read; the text is journalctl's."""


@dataclass(frozen=True, slots=True)
class Record:
    """One line of the journal."""

    time_us: int
    boot_id: str
    hostname: str
    unit: str
    identifier: str
    pid: int
    priority: int
    message: str
    invocation_id: str = ""
    more_fields: tuple[tuple[str, str], ...] = ()

    def encode(self) -> bytes:
        """Return the stored form, which is one line with a JSON array."""
        row: list[object] = [
            self.time_us,
            self.boot_id,
            self.hostname,
            self.unit,
            self.identifier,
            self.pid,
            self.priority,
            self.message,
        ]
        if self.invocation_id or self.more_fields:
            row += [self.invocation_id, dict(self.more_fields)]
        return json.dumps(row, ensure_ascii=False, separators=(",", ":")).encode(errors="replace") + b"\n"

    @property
    def cursor(self) -> str:
        """Return a journald cursor of the boot, the time and a checksum, which need no sequence numbers."""
        return f"b={self.boot_id};t={self.time_us:x};x={zlib.crc32(self.encode()):x}"

    def fields(self) -> dict[str, str]:
        """Return the record with journald's field names, as `-o json` shows it."""
        from_manager = self.pid == 1 and self.identifier == "systemd"
        fields = {
            "__CURSOR": self.cursor,
            "__REALTIME_TIMESTAMP": str(self.time_us),
            "_BOOT_ID": self.boot_id,
            "_HOSTNAME": self.hostname,
            "PRIORITY": str(self.priority),
            "SYSLOG_IDENTIFIER": self.identifier,
            "_PID": str(self.pid),
            "_TRANSPORT": "journal" if from_manager else "stdout",
            "MESSAGE": self.message,
        }
        if not self.pid:  # The kernel's records have no process.
            del fields["_PID"]
        if self.unit:
            fields["UNIT" if from_manager else "_SYSTEMD_UNIT"] = self.unit
        if self.invocation_id:
            fields["INVOCATION_ID" if from_manager else "_SYSTEMD_INVOCATION_ID"] = self.invocation_id
        return fields | dict(self.more_fields)


def decode(row: Any) -> Record | None:
    """Return the record in a stored row, or None if a crash has torn the row."""
    if not isinstance(row, list):
        return None
    if len(row) == 10 and isinstance(row[-1], dict):
        row = [*row[:-1], tuple(row[-1].items())]
    elif len(row) != 8:
        return None
    return Record(*row)


def seek(records: list[Record], cursor: str, after: bool) -> list[Record]:
    """Return the records from a cursor on, or `after` it. If its record is gone, its time counts. Raises TimeError."""
    found = re.search(r"(?:^|;)t=([0-9a-f]+)(?:;|$)", cursor)
    if found is None:
        raise TimeError("Failed to seek to cursor: Invalid argument")
    time_us = int(found[1], 16)
    for index, record in enumerate(records):
        if record.time_us == time_us and record.cursor == cursor:
            return records[index + after :]
    return [record for record in records if record.time_us >= time_us]


_PREFIX = re.compile(r"<([0-7])>")


def split_priority(line: str, default: int) -> tuple[int, str]:
    """Split a priority prefix such as `<3>` from a line (sd-daemon(3))."""
    match = _PREFIX.match(line)
    return (int(match[1]), line[match.end() :]) if match else (default, line)


@dataclass(frozen=True, slots=True)
class Filter:
    """Selects records. An empty field accepts all."""

    units: tuple[str, ...] = ()
    identifiers: tuple[str, ...] = ()
    boot_id: str = ""
    since_us: int = 0
    until_us: int = 0
    priorities: frozenset[int] = frozenset()
    pattern: re.Pattern[str] | None = None
    fields: tuple[tuple[str, str], ...] = ()  # The name "+" separates alternatives.
    is_kernel_only: bool = False

    def accepts(self, record: Record) -> bool:
        return (
            (not self.units or any(fnmatch.fnmatchcase(record.unit, unit) for unit in self.units))
            and (not self.identifiers or record.identifier in self.identifiers)
            and (not self.boot_id or record.boot_id == self.boot_id)
            and (not self.since_us or record.time_us >= self.since_us)
            and (not self.until_us or record.time_us <= self.until_us)
            and (not self.priorities or record.priority in self.priorities)
            and (self.pattern is None or self.pattern.search(record.message) is not None)
            and (not self.is_kernel_only or ("_TRANSPORT", "kernel") in record.more_fields)
            and (not self.fields or self._has_fields(record.fields()))
        )

    def _has_fields(self, found: Mapping[str, str]) -> bool:
        """Return whether every field of an alternative matches. Of several values for one field, one is enough."""
        alternatives: list[dict[str, bool]] = [{}]
        for name, value in self.fields:
            if name == "+":
                alternatives.append({})
            elif not alternatives[-1].get(name):
                alternatives[-1][name] = found.get(name) == value
        return any(matched and all(matched.values()) for matched in alternatives)


def render(record: Record, mode: str, zone: datetime.tzinfo | None = None, only: Collection[str] = ()) -> str:
    """Format a record without the final newline. In modes that show fields, `only` selects them."""
    if mode == "cat":
        return record.message
    if only and mode.startswith("json"):
        only = {*only, "_BOOT_ID"}
    fields = {
        name: value for name, value in record.fields().items() if not only or name in only or name.startswith("__")
    }
    if mode.startswith("json"):
        text = json.dumps(fields, ensure_ascii=False, indent="\t" if mode == "json-pretty" else None)
        return {"json-sse": f"data: {text}\n", "json-seq": f"\x1e{text}"}.get(mode, text)
    if mode == "verbose":
        when = _moment(record, zone).strftime("%a %Y-%m-%d %H:%M:%S.%f %Z")
        return "\n".join(
            [when, *(f"    {name}={value}" for name, value in sorted(fields.items()) if not name.startswith("__"))]
        )
    name = record.unit if mode == "with-unit" and record.unit else record.identifier
    sender = f"{name}[{record.pid}]" if record.pid else name
    head = f"{stamp(record, mode, zone)} {record.hostname} {sender}: "
    # Further lines of a message are indented to its beginning, as journalctl does.
    return head + record.message.replace("\n", "\n" + " " * len(head))


def _moment(record: Record, zone: datetime.tzinfo | None) -> datetime.datetime:
    seconds, microseconds = divmod(record.time_us, 1_000_000)
    return datetime.datetime.fromtimestamp(seconds, zone).astimezone(zone).replace(microsecond=microseconds)


def stamp(record: Record, mode: str, zone: datetime.tzinfo | None = None) -> str:
    """Return the time as the output mode writes it."""
    moment = _moment(record, zone)
    if mode == "short-full":
        return moment.strftime("%a %Y-%m-%d %H:%M:%S %Z")
    if mode == "short-iso":
        return moment.strftime("%Y-%m-%dT%H:%M:%S%z")
    if mode == "short-iso-precise":
        return moment.strftime("%Y-%m-%dT%H:%M:%S.%f%z")
    if mode == "short-precise":
        return moment.strftime("%b %d %H:%M:%S.%f")
    if mode == "short-unix":
        return f"{record.time_us // 1_000_000}.{record.time_us % 1_000_000:06d}"
    return moment.strftime("%b %d %H:%M:%S")


def parse_priority(text: str) -> frozenset[int]:
    """Parse a range such as `warning..err`. A single level includes all worse ones. Raises ValueError."""
    low, dots, high = text.partition("..")
    try:
        levels = [
            int(word) if word.isdigit() else PRIORITIES.index({"error": "err", "warn": "warning"}.get(word, word))
            for word in (low, high or low)
        ]
    except ValueError:
        raise ValueError(f"Unknown log level {text}") from None
    if max(levels) > 7:
        raise ValueError(f"Unknown log level {text}")
    return frozenset(range(min(levels), max(levels) + 1)) if dots else frozenset(range(levels[0] + 1))


_RELATIVE = re.compile(r"(?P<sign>[-+])?(?P<span>.*?)(?P<ago>\s+ago)?$")


def parse_time(text: str, now: datetime.datetime, spans: Mapping[str, float]) -> int:
    """Parse a systemd.time(7) timestamp, such as `18:17`, `today` or `-5min`, into microseconds. Raises TimeError."""
    body = text.strip()
    midnight = now.replace(hour=0, minute=0, second=0, microsecond=0)
    words = {
        "now": now,
        "today": midnight,
        "yesterday": midnight - datetime.timedelta(days=1),
        "tomorrow": midnight + datetime.timedelta(days=1),
    }
    if body in words:
        return int(words[body].timestamp() * 1e6)
    if re.fullmatch(r"@\d{1,13}(\.\d+)?", body):
        return int(float(body[1:]) * 1e6)
    for form in (
        "%Y-%m-%d %H:%M:%S.%f",
        "%Y-%m-%d %H:%M:%S",
        "%Y-%m-%dT%H:%M:%S",
        "%Y-%m-%d %H:%M",
        "%Y-%m-%d",
        "%H:%M:%S",
        "%H:%M",
    ):
        try:
            moment = datetime.datetime.strptime(body, form)
        except ValueError:
            continue
        if "%Y" not in form:
            moment = moment.replace(year=now.year, month=now.month, day=now.day)
        return int(moment.replace(tzinfo=now.tzinfo).timestamp() * 1e6)
    match = _RELATIVE.fullmatch(body)
    if match and (match["sign"] or match["ago"]):
        seconds = _span(match["span"], spans)
        if seconds is not None and seconds < 2**64 / 1e6:  # systemd counts microseconds in 64 bits
            return int((now.timestamp() + (seconds if match["sign"] == "+" and not match["ago"] else -seconds)) * 1e6)
    raise TimeError(f"Failed to parse timestamp: {text}")


def _span(text: str, spans: Mapping[str, float]) -> float | None:
    if not re.fullmatch(r"(?>\s*\d+(\.\d*)?\s*[a-z]*)+", text):
        return None
    total = 0.0
    for number, unit in re.findall(r"(\d+(?:\.\d*)?)\s*([a-z]*)", text):
        if unit not in spans:
            return None
        total += float(number) * spans[unit]
    return total


def list_boots(boots: Iterable[tuple[str, int, int]], zone: datetime.tzinfo | None) -> list[str]:
    """Format `--list-boots`, oldest first. The last boot has the number 0."""
    rows = list(boots)
    lines = [f"{'IDX':>3} {'BOOT ID':<32} {'FIRST ENTRY':<27} LAST ENTRY"] if rows else []
    for index, (boot_id, first_us, last_us) in enumerate(rows, 1 - len(rows)):
        times = [
            datetime.datetime.fromtimestamp(us // 1_000_000, zone).astimezone(zone).strftime("%a %Y-%m-%d %H:%M:%S %Z")
            for us in (first_us, last_us)
        ]
        lines.append(f"{index:>3} {boot_id} {times[0]:<27} {times[1]}")
    return lines
