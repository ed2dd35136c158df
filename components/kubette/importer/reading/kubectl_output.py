"""Pure: the lines that kubectl and ssh print beside a dump. They get into it with `2>&1`, or through a terminal.

No line of an object can begin like one of them: in JSON it would be invalid, and in YAML a field of no kind.
"""

import re

_HARMLESS = (
    rb"Warning: |\x1b\[[0-9;]+mWarning:|[IWE]\d{4} \d\d:\d\d:\d\d\.\d+ |No resources found|Flag --[\w-]+ has been dep"
    rb"|(?:Shared c|C)onnection to \S+ closed|\[sudo\] password for "
)
_FAILURE = rb"Error from server|error: |Unable to connect to the server|The connection to the server "
_MESSAGE = rb"(?:%b|(%b)).*" % (_HARMLESS, _FAILURE)
_FIRST = re.compile(_MESSAGE)
_LATER = re.compile(rb"\n" + _MESSAGE)  # A search for a line feed is much faster than one for `^`.
_LEADING = re.compile(rb"(?:%b\n)*+" % _MESSAGE)


def start_of_dump(text: bytes) -> int:
    """Return the offset of the first line that is not a message."""
    leading = _LEADING.match(text)
    assert leading is not None
    return leading.end()


def without_messages(text: bytes) -> tuple[bytes, int]:
    """Return the text with empty lines in place of the messages, and the line of the first error, or else 0."""
    first = _FIRST.match(text)
    messages = [*([first] if first else []), *_LATER.finditer(text)]
    if not messages:
        return text, 0
    failure = next((message for message in messages if message[1]), None)
    line = text.count(b"\n", 0, failure.end()) + 1 if failure else 0
    return _LATER.sub(b"\n", text[first.end() if first else 0 :]), line
