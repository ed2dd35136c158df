"""Pure: the files from which `fileKeyRef` takes variables (KEP-3721): one `NAME='value'` per line, as a shell reads it.

Between single quotes everything is taken literally, line ends too. A value without quotes goes to the end of its line,
as v1.34 has it.
"""

import re

_LINE = re.compile(r"[ \t]*(?:#[^\n]*|([^=\s#'][^=\n]*)=(?:'([^']*)'[ \t]*|([^'\n]*)))?(?:\n|\Z)")


class EnvFileError(ValueError):
    """The env file is invalid. The message names the line."""


def parse(text: str) -> dict[str, str]:
    """Parse an env file into its variables. The last value of a name wins. Raises EnvFileError."""
    found: dict[str, str] = {}
    text = text.replace("\r\n", "\n")
    at = 0
    while at < len(text):
        matched = _LINE.match(text, at)
        if matched is None:
            raise EnvFileError(f"line {text.count(chr(10), 0, at) + 1} is not of the form NAME='value'")
        name, quoted, plain = matched.groups()
        if name:
            found[name.strip()] = quoted if quoted is not None else plain.strip()
        at = matched.end()
    return found
