"""Asks Go and our readers the same questions. An answer is `ok` and the parts that were read, or `error` and a text."""

import json
import re
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from harness.session import go_tools
from kubette.stdx import go_addresses, go_time, go_urls

Answer = list[str]

SOURCE = Path(__file__).with_suffix(".go")
RECORDED = Path(__file__).with_name("recorded.jsonl")
_RECORDED_OF_A_KIND = 2


def _url(url: go_urls.Url) -> list[object]:
    opaque = url.path if url.is_opaque else ""
    user = "" if url.user is None else f"{url.user}@"
    fragment = go_urls.unescaped(url.fragment)
    return [url.scheme, opaque, user, url.host, *go_urls.split_host(url.host), url.escaped_path, url.query, fragment]


def _ip(text: str) -> list[object]:
    address = go_addresses.ip_or_none(text)
    if address is None:
        raise ValueError("nil")
    return [address]


def _prefix(text: str) -> list[object]:
    address, bits = go_addresses.parse_prefix(text)
    return [address.packed.hex(), bits]


def _time(text: str, is_micro: bool) -> list[object]:
    seconds, fraction = go_time.parse(text, is_micro)
    return [seconds, int(fraction[:9].ljust(9, "0")), go_time.offset_s(text)]


READERS: dict[str, Callable[[str], Sequence[object]]] = {
    "url.Parse": lambda text: _url(go_urls.parse(text)),
    "url.ParseRequestURI": lambda text: _url(go_urls.parse_request_uri(text)),
    "net.SplitHostPort": go_addresses.split_host_port,
    "net.ParseIP": _ip,
    "net.ParseCIDR": go_addresses.parse_cidr,
    "netip.ParseAddr": lambda text: [go_addresses.parse_addr(text).packed.hex()],
    "netip.ParsePrefix": _prefix,
    "time.RFC3339": lambda text: _time(text, is_micro=False),
    "time.RFC3339Micro": lambda text: _time(text, is_micro=True),
}


def ours(reader: str, text: str) -> Answer:
    try:
        return ["ok", *map(str, READERS[reader](text))]
    except ValueError as error:
        return ["error", str(error)]


def build(directory: Path) -> Path:
    """Compile the program that answers for Go, and return its path."""
    go_tools.run(directory, "go", "build", "-o", "answers", SOURCE)
    return directory / "answers"


def of_go(program: Path, reader: str, texts: Sequence[str]) -> dict[str, Answer]:
    questions = "".join(f"{reader} {text.encode(errors='surrogateescape').hex()}\n" for text in texts)
    output = subprocess.run([program], input=questions, capture_output=True, text=True, check=True).stdout
    return dict(zip(texts, map(_decoded, output.splitlines()), strict=True))


def _decoded(line: str) -> Answer:
    return [bytes.fromhex(field).decode(errors="surrogateescape") for field in line.split(" ")]


def recorded(reader: str) -> dict[str, Answer]:
    rows = map(json.loads, RECORDED.read_text().splitlines())
    return {text: answer for name, text, *answer in rows if name == reader}


def record(answers: Mapping[str, Mapping[str, Answer]]) -> None:
    """Keep a few answers of each kind, for each reader."""
    kinds: dict[tuple[str, object], list[str]] = {}
    for reader, by_text in answers.items():
        for text, answer in by_text.items():
            kinds.setdefault((reader, _kind(text, answer)), []).append(json.dumps([reader, text, *answer]))
    lines = []
    for (_, kind), found in kinds.items():
        lines += found[: _RECORDED_OF_A_KIND if isinstance(kind, str) else 1]
    RECORDED.write_text("\n".join(sorted(lines)) + "\n")


def _kind(text: str, answer: Answer) -> object:
    """Return an error without the texts that it quotes, or else the marks that an accepted text has."""
    if answer[0] == "error":
        return re.sub(r'"(\\.|[^"\\])*"|(?<=address)[ :].*(?=: )|(?<=CIDR address).*', "", answer[1], flags=re.DOTALL)
    return tuple(mark in text for mark in ("::", "::ffff:", "[", "%", "@", ".", ",", "+"))
