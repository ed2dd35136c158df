"""Pure: what `etcd --help` prints, in upstream's layout: the forms of the command to stderr, its flags to stdout."""

from typing import Any

from kubette.component_base.cli.flags import Flag, FlagSet, format_duration
from kubette.component_base.upstream import known_flags
from kubette.program_options.etcd import flag_table

COMMANDS = """Usage:

  etcd [flags]
    Run one member of a cluster. Without flags, it is the only member and listens on localhost.

  etcd --version
    Print which release this is.

  etcd -h | --help
    List the flags with their defaults.

  etcd --config-file
    Take all settings from a YAML file, and none from flags or ETCD_* variables.
"""
# Defaults that depend on other flags.
_DERIVED = {"data-dir": "${name}.etcd", "initial-cluster": "default=http://localhost:2380"}


def flags(known: FlagSet | None = None) -> str:
    """List each section's flags with their defaults and help, followed by the other flags with their reasons."""
    known = known or flag_table.flag_set()
    others = [row for row in known_flags.of_release("etcd") if row.name in known.flags and not row.is_hidden]
    lines = []
    for title, declared in flag_table.sections(known).items():
        lines += [f"{title}:", *(f"  --{flag.name} '{_default(flag)}'\n    {flag.help}" for flag in declared), ""]
    for title, section in (("Without effect:", "idle"), ("Not supported:", "refused")):
        rows = [row for row in others if row.section == section]
        lines += [title, *(f"  --{row.name}\n    {row.reason}" for row in rows), ""]
    return "\n".join(lines).rstrip()


def _default(flag: Flag) -> str:
    value: Any = _DERIVED.get(flag.name, flag.default)
    match value:
        case bool():
            return str(value).lower()
        case tuple() | dict():
            return ",".join(value)
    return format_duration(value) if flag.kind == "duration" else str(value)
