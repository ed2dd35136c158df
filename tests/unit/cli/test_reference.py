"""The manual's pages on commands and messages say what the program says. `--rewrite` writes the reference anew."""

import importlib
import re
from pathlib import Path

from kubette.cli.__main__ import COMMANDS

ROOT = Path(__file__).parents[3]
HEAD = "# Commands\n\nEvery command of `kubette` with its flags, generated from the parser.\n"


def section(name):
    flags = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}").flags()
    said = "\n".join(f"  {line}".rstrip() for line in flags.description.splitlines())
    return "\n".join([f"\n## kubette {name}", f"{COMMANDS[name]}.", "```text", said, "", *flags.lines(), "```", ""])


def test_the_reference_has_every_command_and_flag(request):
    page, text = ROOT / "docs/commands.md", HEAD + "".join(map(section, COMMANDS))
    if request.config.getoption("--rewrite"):
        page.write_text(text)
    assert page.read_text() == text, "scripts/test tests/unit/cli/test_reference.py --rewrite"


def test_every_message_of_the_troubleshooting_page_is_in_the_source():
    source = "\n".join(path.read_text() for path in [*(ROOT / "components").rglob("*.py"), ROOT / "scripts/install"])
    messages = re.findall(r"^\| `([^`]+)`", (ROOT / "docs/troubleshooting.md").read_text(), re.MULTILINE)
    assert len(messages) > 10
    assert [part for message in messages for part in message.split("…") if part.strip() not in source] == []
