"""How crictl prints: tables, ages and sizes, and messages as JSON, YAML or a Go template."""

import datetime
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from google.protobuf import json_format
from google.protobuf.message import Message

from kubette.cri import api_pb2
from kubette.runtime.crictl.client import Failure
from kubette.runtime.crictl_options import Options
from kubette.stdx import tables
from kubette.stdx.clock import SYSTEM_CLOCK

ID_DIGITS = 13


def age(created_ns: int, now_ns: int) -> str:
    """Format an age as units.HumanDuration does, such as `About a minute ago`."""
    seconds = max(0, (now_ns - created_ns) // 10**9)
    if seconds < 1:
        text = "Less than a second"
    elif seconds == 1:
        text = "1 second"
    elif seconds < 60:
        text = f"{seconds} seconds"
    elif seconds < 120:
        text = "About a minute"
    elif seconds < 3600:
        text = f"{seconds // 60} minutes"
    elif seconds < 7200:
        text = "About an hour"
    elif seconds < 48 * 3600:
        text = f"{seconds // 3600} hours"
    elif seconds < 14 * 86400:
        text = f"{seconds // 86400} days"
    elif seconds < 60 * 86400:
        text = f"{seconds // 604800} weeks"
    else:
        text = f"{seconds // (30 * 86400)} months"
    return text + " ago"


def size(number: int, digits: int = 3) -> str:
    """Format a size in decimal units, as units.HumanSizeWithPrecision does."""
    value = float(number)
    units = ["B", "kB", "MB", "GB", "TB"]
    while value >= 1000 and len(units) > 1:
        value /= 1000
        units.pop(0)
    return f"{value:.{digits}g}{units[0]}"


def table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a table as crictl's tabwriter does. A column is as wide as its widest cell, and at least 20."""
    widths = tables.column_widths([header, *rows])
    widths = [max(width + 3, 20) for width in widths]
    return "\n".join("".join(tables.padded(row[:-1], widths[:-1])) + row[-1] for row in (header, *rows))


def now_ns() -> int:
    return int(SYSTEM_CLOCK.wall() * 1e9)


def timestamp(nanoseconds: int) -> str:
    """Format a time as Go's RFC3339Nano. An unset time becomes Go's zero time."""
    if not nanoseconds:
        return "0001-01-01T00:00:00Z"
    seconds, fraction = divmod(nanoseconds, 10**9)
    moment = datetime.datetime.fromtimestamp(seconds, datetime.UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S}" + f".{fraction:09d}".rstrip("0").rstrip(".") + "Z"


def go_time(nanoseconds: int) -> str:
    """Format a time as Go prints it by default, in UTC."""
    return timestamp(nanoseconds).replace("T", " ").replace("Z", " +0000 UTC")


def short(identifier: str, is_whole: bool = False) -> str:
    return identifier if is_whole else identifier.removeprefix("sha256:")[:ID_DIGITS]


def metadata_lines(
    item: api_pb2.Container | api_pb2.PodSandbox | api_pb2.ContainerStatus | api_pb2.PodSandboxStatus,
) -> list[str]:
    """Return the labels and annotations in a verbose listing."""
    lines = []
    for title, pairs in (("Labels:", item.labels), ("Annotations:", item.annotations)):
        if pairs:
            lines += [title, *(f"\t{key} -> {pairs[key]}" for key in sorted(pairs))]
    return lines


def document(message: Message) -> dict[str, object]:
    return json_format.MessageToDict(message, always_print_fields_with_no_presence=True)


def verbose_info(info: Mapping[str, str]) -> dict[str, object]:
    """Parse a runtime's verbose information. It is a map of strings, most of which hold JSON."""
    parsed = {}
    for key in sorted(info):
        try:
            parsed[key] = json.loads(info[key])
        except ValueError:
            parsed[key] = info[key]
    return parsed


def listed(options: Options, message: Message, as_table: Callable[[], str]) -> str:
    """Return the output of a command that prints a table by default."""
    if options.output == "go-template":  # These commands have no flag for a template.
        raise Failure(f'unsupported output format "{options.output}"')
    return as_table() if options.output == "table" else formatted(options, document(message))


def wants_table(options: Options) -> bool:
    """Return whether a command that prints JSON by default was asked for a table."""
    return "output" in options.changed and options.output == "table"


def formatted(options: Options, data: object, sort_keys: bool = False) -> str:
    """Return the data as JSON, or as `--output` wants it."""
    form = options.output if "output" in options.changed else "json"
    if form == "json":
        return json.dumps(data, indent=2, sort_keys=sort_keys)
    if form == "yaml":
        import yaml

        return yaml.safe_dump(json.loads(json.dumps(data)))  # A part that occurs twice would get an anchor.
    if form == "go-template":
        return _filled(options.template, data)
    raise Failure(f'unsupported output format "{form}"')


def _filled(template: str, data: object) -> str:
    from kubette.apimachinery import go_template

    functions: dict[str, Callable[..., Any]] = {
        **go_template.FUNCTIONS,
        "json": lambda value: json.dumps(value, separators=(",", ":"), sort_keys=True),
        "lower": lambda value: str(value).lower(),
        "title": lambda value: " ".join(word[:1].upper() + word[1:] for word in str(value).split(" ")),
        "upper": lambda value: str(value).upper(),
    }
    try:
        return go_template.parse(template, functions, needs_keys=True)(data)
    except go_template.GoTemplateError as error:
        raise Failure(f"failed to template data: {error}") from None
