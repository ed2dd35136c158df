"""The manual's pages on commands and messages say what the program says. `--rewrite` writes the reference anew."""

import importlib
import re
from pathlib import Path

from kubette.cli.__main__ import COMMANDS

ROOT = Path(__file__).parents[3]
HEAD = """\
# Commands

This page is generated from `--help`.
Every command takes `--name` for the cluster's name, except {nameless}.
Its default is `$KUBETTE_CLUSTER`, or else `kubette`.
With `-o json` or `--output json`, {printers} print JSON.
"""
NAME_FLAG = re.compile(r" +--name string ")
JSON_FLAG = re.compile(r" +-o, --output string +Output format: json\.$")


def listed(names):
    return f"{', '.join(names[:-1])} and {names[-1]}"


def without_repeats(flag_lines, command, first_commands):
    """Only name the flags that an earlier command has explained in the same words, if there are several of them."""
    repeated = {}
    for line in flag_lines:
        first = first_commands.setdefault(" ".join(line.split()), command)
        if first != command:
            repeated.setdefault(first, []).append(line)
    kept = list(flag_lines)
    for first, same in repeated.items():
        if len(same) > 1:
            kept = [line for line in kept if line not in same]
            names = [re.search(r"--\S+", line)[0] for line in same]
            kept += ["", f"  As in kubette {first}: {', '.join(names)}"]
    return kept


def render():
    first_commands = {}
    nameless = []
    printers = []
    lines = []
    for name in COMMANDS:
        flags = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}").flags()
        if not any(NAME_FLAG.match(line) for line in flags.lines()):
            nameless.append(f"`{name}`")
        if any(JSON_FLAG.match(line) for line in flags.lines()):
            printers.append(f"`{name}`")
        description = [f"  {line}".rstrip() for line in flags.description.splitlines()]
        own_flags = [line for line in flags.lines() if not NAME_FLAG.match(line) and not JSON_FLAG.match(line)]
        text = "\n".join([*description, "", *without_repeats(own_flags, name, first_commands)]).rstrip()
        lines += ["", f"## kubette {name}", "```text", text, "```"]
    return HEAD.format(nameless=listed(nameless), printers=listed(printers)) + "\n".join(lines) + "\n"


def test_the_reference_has_every_command_and_flag(request):
    page = ROOT / "docs/commands.md"
    text = render()
    if request.config.getoption("--rewrite"):
        page.write_text(text)
    assert page.read_text() == text, "run scripts/test tests/unit/cli/test_reference.py --rewrite"


def test_every_message_of_the_troubleshooting_page_is_in_the_source():
    source = "\n".join(path.read_text() for path in [*(ROOT / "components").rglob("*.py"), ROOT / "scripts/install"])
    tables = re.findall(r"\| message \|.*?\n\n", (ROOT / "docs/troubleshooting.md").read_text(), re.DOTALL)
    messages = re.findall(r"^\| `([^`]+)`", "".join(tables), re.MULTILINE)
    assert len(messages) > 10
    assert [part for message in messages for part in message.split("…") if part.strip() not in source] == []
