"""Pure: finds what each line of a shell script printed, and which lines failed.

bash itself reports the line number before each command, and the exit code after each failed command.
"""

import re
from dataclasses import dataclass

_MARK = "=====kubette-lab"
_SAID = re.compile(rf"{_MARK} (line|code) (\d+)\n")
# This single line precedes the script. It writes to its own descriptor, because a command may redirect its output.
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
    """Return each command that ran, with its output. `code` is the exit code of the whole script."""
    texts = lines.splitlines()
    # The output before the first mark is followed by triples: "line" or "code", the number, and the output after it.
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
