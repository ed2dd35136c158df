"""Pure: regular expressions as Go has them: RE2's syntax, in time that is linear in the text whatever the pattern."""

from functools import lru_cache
from typing import Any

import re2

_GO_WORDS = {
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "no argument for repetition operator": "missing argument to repetition operator",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid repetition size": "invalid repeat count",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid named capture group": "invalid named capture",
    "trailing \\": "trailing backslash at end of expression",
}


@lru_cache(maxsize=512)
def compile_pattern(pattern: str, captures: bool = False) -> Any:
    """Compile a pattern to an object with `search` and `finditer`. Raises ValueError with Go's regexp message."""
    options = re2.Options()
    options.log_errors = False
    options.never_capture = not captures
    try:
        return re2.compile(pattern, options)
    except re2.error as error:
        problem, _, place = error.args[0].decode(errors="replace").partition(": ")
        raise ValueError(f"error parsing regexp: {_GO_WORDS.get(problem, problem)}: `{place}`") from None
