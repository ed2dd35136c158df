"""Pure: removes credentials from logs. kubeadm prints its join token, for example, and a pod may print a key."""

import re
from collections.abc import Iterable, Iterator

MARK = b"[redacted]"

_KEY_BEGIN = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----")
_KEY_END = re.compile(rb"-----END [A-Z ]*PRIVATE KEY-----")
_KEY_LINE = re.compile(rb"(?<!\S)[A-Za-z0-9+/=]+\s*$")
_KEY_LINES_MAX = 200  # A key that was cut off must not hide the rest of the log.
_CREDENTIALS = (
    re.compile(rb"eyJ[\w-]+\.eyJ[\w-]+\.[\w-]+"),  # a JSON Web Token, such as a service account's
    re.compile(rb"LS0tLS1CRUdJTi[A-Za-z0-9+/=]+"),  # PEM in base64, as in a kubeconfig or a Secret
    re.compile(rb"^[0-9a-f]{64}$"),  # kubeadm's certificate key, on a line of its own
    re.compile(rb"(?<=--certificate-key[ =])[0-9a-f]{64}"),
)
_AUTHORIZATION = re.compile(rb"(?i)(authorization\W{1,6}(?:bearer|basic) )[\w.~+/=-]+")
# The name of an event can have the same form, so this is looked for only in lines that mention a token.
_BOOTSTRAP_TOKEN = re.compile(rb"\b[a-z0-9]{6}\.[a-z0-9]{16}\b")


def redacted(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the lines with private keys and Kubernetes' tokens replaced by a mark."""
    key_lines_left = 0
    for line in lines:
        if begin := _KEY_BEGIN.search(line):
            key_lines_left = 0 if _KEY_END.search(line, begin.end()) else _KEY_LINES_MAX
            line = line[: begin.start()] + MARK + b"\n"
        elif key_lines_left:
            key_lines_left = 0 if _KEY_END.search(line) else key_lines_left - 1
            line = _KEY_LINE.sub(MARK + b"\n", line)
        yield _without_tokens(line)


def _without_tokens(line: bytes) -> bytes:
    for pattern in _CREDENTIALS:
        line = pattern.sub(MARK, line)
    line = _AUTHORIZATION.sub(rb"\1" + MARK, line)
    if b"token" in line.lower():
        line = _BOOTSTRAP_TOKEN.sub(MARK, line)
    return line
