"""The documents of the checkout as sessions: what a reader would type in each, and what the document says it prints.

Commands are the lines that begin with `$ ` in blocks marked `console` (`> ` continues one); what follows up to the next
one is output. A number stands for any number, … for any text, and every line that is shown must be printed from its
first word on, in this order; more may be.
A command must succeed, unless the comment in the line above it says "exit code N".
A line with a machine's prompt is typed on the machine that the last `$ kubette ssh` has entered, in a shell of its own.

A command that stands in a sentence or a table, as `scripts/lint [--fix]`, is one of these sessions' too: `untyped`
finds what none of them types.
"""

import itertools
import re
import shlex
import subprocess
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).parents[3]
_BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_INLINE = re.compile(r"`([^`\n]+)`")
_TYPED_BY_USERS = re.compile(
    r"(\.venv/bin/python )?scripts/\w+(?![.-])\b|(kubette|kubectl|kubeadm|etcdctl|etcdutl|systemctl|journalctl|crictl|"
    r"apt|ssh|ps) "
)
_MACHINE_PROMPT = re.compile(r"root@[\w-]+:~# ")


@dataclass
class Step:
    command: str
    output: list[str] = field(default_factory=list)
    login: str = ""  # The command that has opened the shell, if that is on a machine.
    comment: str = ""

    @property
    def on_host(self) -> str:
        """The line that has this step's effect when it is typed on the host."""
        return f"{self.login} -- {shlex.quote(self.command)}" if self.login else self.command

    @property
    def exit_code(self) -> int:
        stated = re.search(r"\bexit code (\d+)", self.comment)
        return int(stated[1]) if stated else 0


def documents() -> list[str]:
    """Every document, by its path in the checkout."""
    listed = subprocess.run(
        # git distrusts a checkout of another user, but this process already runs that checkout's code.
        ["git", "-c", f"safe.directory={ROOT}", "ls-files", "--cached", "--others", "--exclude-standard", "*.md"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    return sorted(listed.stdout.split())


def blocks(document: str) -> Iterator[tuple[str, str]]:
    """Language and text of each block."""
    for found in _BLOCK.finditer((ROOT / document).read_text()):
        yield found[1], found[2]


def console_blocks(document: str) -> Iterator[str]:
    return (text for language, text in blocks(document) if language == "console")


def steps(document: str) -> list[Step]:
    return steps_of_block("".join(console_blocks(document)))


def steps_of_block(text: str) -> list[Step]:
    found: list[Step] = []
    login = ""
    lines = ["", *text.splitlines(), ""]
    for above, line, below in zip(lines, lines[1:], lines[2:], strict=False):
        comment = above if above.startswith("# ") else ""
        if line.startswith("# ") and (below.startswith("$ ") or _MACHINE_PROMPT.match(below)):
            continue
        if line.startswith("$ "):
            found.append(Step(line[2:], comment=comment))
            login = line[2:] if line.startswith("$ kubette ssh ") else ""
        elif prompt := _MACHINE_PROMPT.match(line):
            assert login, f"no kubette ssh comes before: {line}"
            found.append(Step(line[prompt.end() :], login=login, comment=comment))
        elif line.startswith("> "):
            found[-1].command += "\n" + line[2:]
        elif line.strip():
            found[-1].output.append(line)
    return found


def mentioned(document: str) -> list[str]:
    """The commands that stand in its sentences and tables."""
    prose = _BLOCK.sub("", (ROOT / document).read_text())
    return [found for found in _INLINE.findall(prose) if _TYPED_BY_USERS.match(found)]


def forms(usage: str) -> Iterator[list[str]]:
    """What a usage line stands for: `up [--a|--b] NAME` → `up --a …`, `up --b …`; a word in capitals is any word and
    need not be said.
    """
    words = [
        word.strip("[]").split("|")
        for word in usage.replace("\\|", "|").split()
        if not re.fullmatch(r"\[?[A-Z]+\]?|\[flags\]|\[?pytest|arguments\]", word)
    ]
    for chosen in itertools.product(*words):
        yield [re.sub(r"(?<=[/=])[A-Z]+$", "", word) for word in chosen]


def typed_lines(commands: Iterable[str]) -> list[list[str]]:
    """Return the words of each program that these commands start."""
    lines = []
    for command in commands:
        lines += map(_words, re.split(r"&&|\|\||[;|(]| -- |sh -c ['\"]", command))
        if "$(" in command and "--print-join-command" in command:
            lines.append(["kubeadm", "join"])  # what that prints is typed
    return lines


def untyped(usage: str, lines: Collection[list[str]]) -> list[str]:
    """The forms of a usage line that none of the `lines` has: the program, then the other words in that order."""
    commands = usage.split(" | ")  # a pipe; without spaces it is a choice
    return [
        " ".join(form)
        for command in commands
        for form in forms(command)
        if not any(_is_form(form, line) for line in lines)
    ]


def _words(line: str) -> list[str]:
    try:
        return shlex.split(line, comments=True)
    except ValueError:  # a quoted text that was divided
        return line.replace("'", " ").replace('"', " ").split()


def _is_form(form: list[str], line: list[str]) -> bool:
    rest = iter(line)
    return line[:1] == form[:1] and all(
        any(word == one or (one.endswith("/") and word.startswith(one)) for word in rest) for one in form
    )


def _pattern(line: str) -> re.Pattern[str]:
    # 9s is an age as 2m5s is
    stands_for = ((r"\d+[smhd](?!\w)", r"(\d+[smhd])+"), (r"\d+", r"\d+"), (r"\s+", r"\s+"), ("…", ".*"))
    parts = re.split(f"({'|'.join(form for form, _ in stands_for)})", line.strip())
    shown = "".join(
        next((pattern for form, pattern in stands_for if re.fullmatch(form, part)), re.escape(part)) for part in parts
    )
    return re.compile(rf"\s*{shown}(?!\w)")


def missing_line(step: Step, printed: str) -> str:
    """The first line the document shows and the command did not print; the empty string when there is none."""
    lines = iter(printed.splitlines())
    for expected in step.output:
        pattern = _pattern(expected)
        if not any(pattern.match(line) for line in lines):
            return expected
    return ""
