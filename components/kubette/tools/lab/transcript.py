"""Pure: lines typed into a shell of a machine: what each of them printed, and which of them failed.

bash itself tells: before a command it names the line it stands in, after one that failed its exit code.
"""

import re
from dataclasses import dataclass

_MARK = "=====kubette-lab"
_SAID = re.compile(rf"{_MARK} (line|code) (\d+)\n")
# One line, the one before the first that is typed. By a descriptor of its own: a command's output may go elsewhere.
_TELL = (
    f"exec 9>&1; begins=$LINENO; trap 'echo \"{_MARK} code $?\" >&9' ERR; trap 'echo \"{_MARK} line $((LINENO - "
    "begins))\" >&9' DEBUG\n"
)


@dataclass(slots=True)
class Typed:
    """One command, with the lines that belong to it (a loop's body, a here-document)."""

    text: str
    output: str = ""
    code: int = 0

    def __str__(self) -> str:
        return f"{self.text.splitlines()[0]}: exit code {self.code}" + "".join(
            f"\n  {line}" for line in self.output.strip().splitlines()[-5:]
        )


def script(lines: str, helpers: str = "", is_strict: bool = True) -> str:
    """Build the script for bash. A strict script stops at the first line that fails."""
    return "\n".join([helpers, *(["set -e"] if is_strict else []), _TELL + lines])


def read(lines: str, output: str, code: int) -> list[Typed]:
    """Return what was typed, command by command as far as it came; `code` is that of the whole."""
    texts = lines.splitlines()
    # What was printed before all, then by threes: line or code, its number, what was printed after it.
    before, *said = _SAID.split(output)
    reports = list(zip(said[::3], map(int, said[1::3]), said[2::3], strict=True))
    begun = sorted({number for kind, number, _ in reports if kind == "line" and 1 <= number <= len(texts)}) or [1]
    ends = [*(number - 1 for number in begun[1:]), begun[-1] if code else len(texts)]
    typed = {number: Typed("\n".join(texts[number - 1 : end])) for number, end in zip(begun, ends, strict=True)}
    current = typed[begun[0]]
    current.output = before
    for kind, number, printed in reports:
        if kind == "line":
            current = typed.get(number, current)
        else:
            current.code = number
        current.output += printed
    if code:  # a function, or a time limit, has ended the shell
        current.code = code
    return list(typed.values())
