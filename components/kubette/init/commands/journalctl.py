"""`journalctl`: reads the journal's files, and follows them by inotify (journalctl(1))."""

import dataclasses
import datetime
import os
import re
import shutil
import struct
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from kubette.component_base.node import unit_file
from kubette.init.commands import bus, catalog, help_texts
from kubette.init.commands.systemctl_options import UsageError, mangle
from kubette.init.output import journal, journal_text
from kubette.init.output.journal_text import Filter, Record
from kubette.kernel import syscalls
from kubette.stdx.clock import SYSTEM_CLOCK, utc_now

_DEFAULT_FOLLOW_LINES = 10
# Maps each option to its kind of argument and its attribute. The kind is "value", "" for none, or "?" for an optional
# argument, which must be attached or follow as a word that is not an option.
_OPTIONS = {
    "-u": ("value", "unit"),
    "--unit": ("value", "unit"),
    "-t": ("value", "identifier"),
    "--identifier": ("value", "identifier"),
    "-f": ("", "follow"),
    "--follow": ("", "follow"),
    "-n": ("?", "lines"),
    "--lines": ("?", "lines"),
    "-b": ("?", "boot"),
    "--boot": ("?", "boot"),
    "-S": ("value", "since"),
    "--since": ("value", "since"),
    "-U": ("value", "until"),
    "--until": ("value", "until"),
    "-o": ("value", "output"),
    "--output": ("value", "output"),
    "-p": ("value", "priority"),
    "--priority": ("value", "priority"),
    "-g": ("value", "grep"),
    "--grep": ("value", "grep"),
    "-r": ("", "reverse"),
    "--reverse": ("", "reverse"),
    "-e": ("", "end"),
    "--pager-end": ("", "end"),
    "-x": ("", "catalog"),
    "--catalog": ("", "catalog"),
    "-a": ("", "all"),
    "--all": ("", "all"),
    "-q": ("", "quiet"),
    "--quiet": ("", "quiet"),
    "--no-pager": ("", "no_pager"),
    "--no-tail": ("", "no_tail"),
    "--no-hostname": ("", "no_hostname"),
    "--utc": ("", "utc"),
    "--list-boots": ("", "list_boots"),
    "--disk-usage": ("", "disk_usage"),
    "-D": ("value", "directory"),
    "--directory": ("value", "directory"),
    "-k": ("", "dmesg"),
    "--dmesg": ("", "dmesg"),
    "-l": ("", "full"),
    "--full": ("", "full"),
    "-F": ("value", "field"),
    "--field": ("value", "field"),
    "-N": ("", "fields"),
    "--fields": ("", "fields"),
    "--output-fields": ("value", "output_fields"),
    "--vacuum-size": ("value", "vacuum_size"),
    "--vacuum-time": ("value", "vacuum_time"),
    "--vacuum-files": ("value", "vacuum_files"),
    "-c": ("value", "cursor"),
    "--cursor": ("value", "cursor"),
    "--after-cursor": ("value", "after_cursor"),
    "--cursor-file": ("value", "cursor_file"),
    "--show-cursor": ("", "show_cursor"),
    "--rotate": ("", "rotate"),
    # These options have nothing to do, because there is only one journal and each line is written at once.
    "-m": ("", "merge"),
    "--merge": ("", "merge"),
    "--system": ("", "system"),
    "--sync": ("", "sync"),
    "--flush": ("", "sync"),
}


def parse_options(argv: Sequence[str]) -> tuple[dict[str, list[str]], list[str]]:
    """Return the options and the FIELD=value matches. Short options may be bundled (`-xeu`). Raises UsageError."""
    found: dict[str, list[str]] = {}
    matches: list[str] = []
    rest = list(argv)
    while rest:
        word = rest.pop(0)
        if word.startswith("--"):
            name, has_value, value = word.partition("=")
        elif word.startswith("-") and len(word) > 1:
            name = word[:2]
            value = word[2:]
            has_value = "=" if value else ""
            if value and name in _OPTIONS and not _OPTIONS[name][0]:
                rest.insert(0, "-" + value)
                has_value = value = ""
        else:
            matches.append(word)
            continue
        if name not in _OPTIONS:
            raise UsageError(
                f"journalctl: unrecognized option '{name}'"
                if word.startswith("--")
                else f"journalctl: invalid option -- '{name[1:]}'"
            )
        kind, attribute = _OPTIONS[name]
        if kind == "value" and not has_value:
            if not rest:
                raise UsageError(
                    f"journalctl: option '{name}' requires an argument"
                    if word.startswith("--")
                    else f"journalctl: option requires an argument -- '{name[1:]}'"
                )
            value = rest.pop(0)
        elif kind == "?" and not has_value and rest and re.fullmatch(r"-?\d+|all|[0-9a-f]{32}", rest[0]):
            value = rest.pop(0)
        elif not kind and has_value:
            raise UsageError(f"journalctl: option '{name}' doesn't allow an argument")
        found.setdefault(attribute, []).append(value)
    return found, matches


def main(argv: Sequence[str] | None = None) -> int:
    """Print the requested records, and return the exit code."""
    words = sys.argv[1:] if argv is None else list(argv)
    if "--version" in words:
        print("systemd 252 (kubette-init)")
        return 0
    if "--help" in words or "-h" in words:
        print(help_texts.JOURNALCTL)
        return 0
    try:
        options, matches = parse_options(words)
        return _run(options, matches)
    except (UsageError, journal_text.TimeError) as error:
        print(error, file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1


def _run(options: dict[str, list[str]], matches: list[str]) -> int:
    directory = options.get("directory", [journal.DIRECTORY])[-1]
    if any(Path(directory).glob("*.jsonl")) and not journal.files(directory):
        raise UsageError("No journal files were opened due to insufficient permissions.")
    zone = datetime.UTC if "utc" in options else None
    mode = options.get("output", ["short"])[-1]
    if mode not in journal_text.OUTPUT_MODES:
        raise UsageError(f"Unknown output format '{mode}'.")
    if "list_boots" in options:
        print("\n".join(journal_text.list_boots(journal.boots(directory), zone)))
        return 0
    if "disk_usage" in options:
        size = sum(path.stat().st_size for path in journal.files(directory))
        from kubette.init.commands import status_text

        print(f"Archived and active journals take up {status_text.format_bytes(size)} in the file system.")
        return 0
    if "rotate" in options:
        _rotate()
    if wishes := {name: values[-1] for name, values in options.items() if name.startswith("vacuum_")}:
        return _vacuum(wishes, directory)
    if "sync" in options or "rotate" in options:
        return 0
    accept = _filter(options, matches, directory)
    if "field" in options or "fields" in options:
        found = [record.fields() for record in journal.read(accept, directory)]
        wanted = options.get("field", [""])[-1]
        print(
            "\n".join(
                sorted(
                    {each[wanted] for each in found if wanted in each}
                    if wanted
                    else {name for each in found for name in each}
                )
            )
        )
        return 0
    only = frozenset(name for each in options.get("output_fields", []) for name in each.split(","))
    return _show(options, accept, directory, Look(mode, zone, "no_hostname" in options, "catalog" in options, only))


def _show(options: dict[str, list[str]], accept: Filter, directory: str, look: "Look") -> int:
    follower = Follower(directory) if "follow" in options else None
    records, newest = _select(options, accept, directory)
    if not records and follower is None:
        if "quiet" not in options and look.mode.startswith(("short", "with-unit", "verbose")):
            print("-- No entries --")
        return 0
    lines = list(_lines(records, look))
    if records:
        _save_cursor(options, records[-1])
        lines += [f"-- cursor: {records[-1].cursor}"] if "show_cursor" in options else []
    if follower is None and "no_pager" not in options and sys.stdout.isatty() and shutil.which("less"):
        return _page(lines, to_end="end" in options)
    for line in lines:
        print(line)
    if follower is not None:
        sys.stdout.flush()
        for line in _lines(_remembered(options, follower.records(accept, newest)), look):
            print(line, flush=True)
    return 0


def _select(options: dict[str, list[str]], accept: Filter, directory: str) -> tuple[list[Record], Record | None]:
    """Return the records in the order in which they are shown, and the newest one, after which `-f` goes on."""
    cursor = _cursor(options)
    is_reversed = "reverse" in options
    count = _count(options, "follow" in options and not cursor)
    read = (
        list(journal.read(accept, directory))
        if count is None or cursor
        else journal.tail(accept, count or 1, directory)
    )
    records = read
    if cursor and is_reversed:
        records = read[: len(read) - len(journal_text.seek(read, cursor, after="cursor" in options))]
    elif cursor:
        records = journal_text.seek(read, cursor, after="cursor" not in options)
    return (records[::-1] if is_reversed else records)[:count], read[-1] if read else None


def _cursor(options: dict[str, list[str]]) -> str:
    if sum(name in options for name in ("since", "cursor", "after_cursor")) > 1:
        raise UsageError("Please specify only one of --since=, --cursor=, and --after-cursor=.")
    try:
        saved = Path(options["cursor_file"][-1]).read_text(errors="replace").strip() if "cursor_file" in options else ""
    except FileNotFoundError:
        saved = ""
    except OSError as error:
        raise UsageError(f"Failed to read cursor file {error.filename}: {error.strerror}") from None
    return saved or (options.get("cursor") or options.get("after_cursor") or [""])[-1]


def _save_cursor(options: dict[str, list[str]], record: Record) -> None:
    try:
        if "cursor_file" in options:
            Path(options["cursor_file"][-1]).write_text(record.cursor + "\n")
    except OSError as error:
        raise UsageError(f"Failed to write new cursor to {error.filename}: {error.strerror}") from None


def _remembered(options: dict[str, list[str]], records: Iterable[Record]) -> Iterator[Record]:
    for record in records:
        yield record
        _save_cursor(options, record)


def _rotate() -> None:
    try:
        bus.Bus().call("RotateJournal")
    except (bus.NotBooted, bus.BusError) as error:
        raise UsageError(f"Failed to rotate the journal: {error}") from None


def _vacuum(wishes: dict[str, str], directory: str) -> int:
    """Delete archived files, oldest first, until the rest are within the limits on size, age and number."""
    from kubette.init.commands import status_text

    archived = [path for path in journal.files(directory) if "@" in path.name]
    size = sum(path.stat().st_size for path in journal.files(directory))
    try:
        size_max = _bytes(wishes["vacuum_size"]) if "vacuum_size" in wishes else size
        files_max = int(wishes.get("vacuum_files", len(archived) + 1))
        oldest = (
            SYSTEM_CLOCK.wall() - unit_file.parse_time_span(wishes["vacuum_time"]) if "vacuum_time" in wishes else 0.0
        )
    except ValueError:
        raise UsageError(f"Failed to parse vacuum limit: {' '.join(wishes.values())}") from None
    freed = 0
    for number, path in enumerate(archived):
        status = path.stat()
        if size - freed <= size_max and len(archived) + 1 - number <= files_max and status.st_mtime >= oldest:
            break
        path.unlink()
        freed += status.st_size
        print(f"Deleted archived journal {path} ({status_text.format_bytes(status.st_size)}).", file=sys.stderr)
    print(
        f"Vacuuming done, freed {status_text.format_bytes(freed)} of archived journals from {directory}.",
        file=sys.stderr,
    )
    return 0


def _bytes(text: str) -> int:
    """Parse a size such as `500M`, whose unit is a power of 1024. Raises ValueError."""
    found = re.fullmatch(r"(\d+)([KMGT]?)B?", text.strip())
    if found is None:
        raise ValueError(text)
    return int(found[1]) << 10 * " KMGT".index(found[2] or " ")


def _count(options: dict[str, list[str]], follow: bool) -> int | None:
    """Return the number of lines to show, or None for all."""
    if "lines" in options:
        text = options["lines"][-1] or str(_DEFAULT_FOLLOW_LINES)
        if text == "all":
            return None
        if not text.isdigit():
            raise UsageError(f"Failed to parse lines '{text}'")
        return int(text)
    if follow and "no_tail" not in options:
        return _DEFAULT_FOLLOW_LINES
    return 1000 if "end" in options else None


def _filter(options: dict[str, list[str]], matches: list[str], directory: str) -> Filter:
    now = utc_now().astimezone()
    spans = unit_file.TIME_UNITS_S
    fields = []
    for match in matches:
        name, equals, value = match.partition("=")
        if not equals and match != "+":
            raise UsageError(f"Failed to add match '{match}': Invalid argument")
        fields.append((name, value))
    try:
        priorities = journal_text.parse_priority(options["priority"][-1]) if "priority" in options else frozenset[int]()
        pattern = (
            re.compile(options["grep"][-1], re.IGNORECASE if options["grep"][-1].islower() else 0)
            if "grep" in options
            else None
        )
    except (ValueError, re.error) as error:
        raise UsageError(str(error)) from None
    boots = options.get("boot", ["0"] if "dmesg" in options else [])
    return Filter(
        units=tuple(mangle(name) for name in options.get("unit", [])),
        identifiers=tuple(options.get("identifier", [])),
        boot_id=_boot(boots[-1], directory) if boots else "",
        since_us=journal_text.parse_time(options["since"][-1], now, spans) if "since" in options else 0,
        until_us=journal_text.parse_time(options["until"][-1], now, spans) if "until" in options else 0,
        priorities=priorities,
        pattern=pattern,
        fields=tuple(fields),
        is_kernel_only="dmesg" in options,
    )


def _boot(text: str, directory: str) -> str:
    """Resolve a boot: `0` is the current one, `-1` the one before and `1` the first. An ID stands for itself."""
    boots = [boot_id for boot_id, _, _ in journal.boots(directory)]
    if re.fullmatch(r"[0-9a-f]{32}", text):
        return text
    offset = int(text or 0) if re.fullmatch(r"[-+]?\d*", text) else None
    if offset is None:
        raise UsageError(f"Failed to parse boot descriptor '{text}'")
    index = offset - 1 if offset > 0 else len(boots) - 1 + offset
    if not 0 <= index < len(boots):
        raise UsageError(f"Data from the specified boot ({offset:+d}) is not available: No such boot ID in journal")
    return boots[index]


@dataclasses.dataclass(frozen=True, slots=True)
class Look:
    """Holds the options that decide how records are shown."""

    mode: str
    zone: datetime.tzinfo | None
    no_hostname: bool
    catalog: bool
    only: frozenset[str] = frozenset()


def _lines(records: Iterable[Record], look: Look) -> Iterable[str]:
    """Yield the formatted records, and mark each new boot as journalctl does."""
    previous = ""
    for record in records:
        if previous and record.boot_id != previous and look.mode.startswith("short"):
            yield f"-- Boot {record.boot_id} --"
        previous = record.boot_id
        text = journal_text.render(record, look.mode, look.zone, look.only)
        yield text.replace(f" {record.hostname} ", " ", 1) if look.no_hostname else text
        if look.catalog and look.mode.startswith(("short", "with-unit", "verbose")):
            yield from catalog.explain(record)


def _page(lines: Iterable[str], to_end: bool) -> int:
    pager = subprocess.Popen(["less", "-FRSXMK", *(["+G"] if to_end else [])], stdin=subprocess.PIPE, text=True)
    assert pager.stdin is not None
    try:
        for line in lines:
            pager.stdin.write(line + "\n")
        pager.stdin.close()
    except BrokenPipeError:
        pass  # The reader has closed the pipe.
    return pager.wait()


_IN_MODIFY = 0x2
_IN_CREATE = 0x100
_IN_MOVED_FROM = 0x40
_IN_MOVED_TO = 0x80
_POLL_S = 0.25  # Only where inotify cannot be used.


class Follower:
    """Yields new records as they are written. Create it before the first reading, so that none is missed."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        Path(directory).mkdir(parents=True, exist_ok=True)
        self._is_notified = True
        try:
            self._fd = syscalls.inotify_init()
            syscalls.inotify_add_watch(self._fd, directory, _IN_MODIFY | _IN_CREATE | _IN_MOVED_TO | _IN_MOVED_FROM)
        except OSError as error:
            from kubette.stdx import inotify  # It imports asyncio, which would slow every start.

            print(f"Failed to watch {directory}, polling it instead: {inotify.describe(error)}", file=sys.stderr)
            self._is_notified = False

    def records(self, accept: Filter, last: Record | None) -> Iterable[Record]:
        """Yield the wanted records after `last`, without end."""
        since_us = last.time_us if last is not None else 0
        # Records of the same microsecond as the last one shown are told apart by equality.
        shown = {last} if last is not None else set[Record]()
        tail = _Tail(self._directory)
        fresh = dataclasses.replace(accept, since_us=max(accept.since_us, since_us))
        yield from (record for record in tail.initial(fresh) if record not in shown)
        while True:
            self._wait()
            yield from tail.more(accept)

    def _wait(self) -> None:
        if not self._is_notified:
            time.sleep(_POLL_S)
            return
        data = os.read(self._fd, 64 * 1024)
        assert len(data) >= struct.calcsize("iIII")


class _Tail:
    """Reads new records from the active file, even after it is rotated."""

    def __init__(self, directory: str) -> None:
        self._path = Path(directory, "system.jsonl")
        self._file = open(self._path, "rb") if self._path.exists() else None  # noqa: SIM115 (kept open)
        self._pending = b""

    def initial(self, accept: Filter) -> Iterable[Record]:
        return self._read(accept)

    def more(self, accept: Filter) -> Iterable[Record]:
        if self._file is not None:
            yield from self._read(accept)
        try:
            changed = self._file is None or os.fstat(self._file.fileno()).st_ino != self._path.stat().st_ino
        except OSError:
            return
        if changed:
            if self._file is not None:
                self._file.close()
            self._file = open(self._path, "rb")  # noqa: SIM115 (kept open)
            self._pending = b""
            yield from self._read(accept)

    def _read(self, accept: Filter) -> Iterable[Record]:
        import orjson

        if self._file is None:
            return
        *lines, self._pending = (self._pending + self._file.read()).split(b"\n")
        for line in lines:
            try:
                record = journal_text.decode(orjson.loads(line)) if line else None
            except ValueError:
                continue
            if record is not None and accept.accepts(record):
                yield record


if __name__ == "__main__":
    sys.exit(main())
