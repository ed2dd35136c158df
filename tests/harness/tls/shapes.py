"""The chains that people really have, as files. Each has a verdict that Go's programs agree with."""

from dataclasses import dataclass

from harness.tls.go_judge import cases, encoding
from harness.tls.go_judge.cases import authority
from harness.tls.go_judge.encoding import name, sequence, value

UNKNOWN = "certificate signed by unknown authority"


@dataclass(frozen=True)
class Shape:
    """`cert` has the chain that is sent, `trust` has the CAs, and `refusal` is a part of Go's error."""

    cert: str
    key: str
    trust: str
    user: str
    refusal: str


def _leaf(issuer, common_name="jane"):
    draft = cases.end_entity(name(common_name), "p256", issuer)
    draft.add(cases.ALTERNATIVES, sequence(value(0x87, bytes([127, 0, 0, 1]))))
    return draft


def _drafts():
    """Return the sent certificates, the trusted ones and the refusal of each shape. No two shapes share a CA's name."""
    roots = {letter: authority(name(letter), "p256'") for letter in "abcdefghi"}
    middles = {letter: authority(name(f"below-{letter}"), "p256''", roots[letter]) for letter in "bci"}
    twin = authority(name("d"), "p256''")
    pinned = _leaf(roots["e"])
    roots["f"].not_after = encoding.moment(1_600_000_000)
    roots["g"].extensions.clear()
    return {
        "named-like-its-ca": ([_leaf(roots["a"], "a")], [roots["a"]], ""),
        "intermediate-sent": ([_leaf(middles["b"]), middles["b"]], [roots["b"]], ""),
        "intermediate-trusted": ([_leaf(middles["c"])], [middles["c"]], ""),
        "second-ca-of-one-name": ([_leaf(twin)], [roots["d"], twin], ""),
        "leaf-trusted": ([pinned], [pinned], ""),
        "expired-ca": ([_leaf(roots["f"])], [roots["f"]], "is after 2020-09-13T12:26:40Z"),
        "no-basic-constraints": ([_leaf(roots["g"])], [roots["g"]], "parent certificate cannot sign"),
        "forged": ([_leaf(authority(name("h"), "p256''"))], [roots["h"]], "ECDSA verification failure"),
        "intermediate-missing": ([_leaf(middles["i"])], [roots["i"]], UNKNOWN),
    }


def write(directory):
    """Write each shape's files, and return the shapes by name."""
    (directory / "shapes.key").write_bytes(encoding.key_file("p256"))
    shapes = {}
    for label, (sent, trusted, refusal) in _drafts().items():
        pems = {id(draft): cases.pem(draft.signed()) for draft in (*sent, *trusted)}
        paths = [directory / f"{label}.crt", directory / "shapes.key", directory / f"{label}.trust"]
        paths[0].write_bytes(b"".join(pems[id(draft)] for draft in sent))
        paths[2].write_bytes(b"".join(pems[id(draft)] for draft in trusted))
        shapes[label] = Shape(*map(str, paths), "a" if label == "named-like-its-ca" else "jane", refusal)
    return shapes
