"""Inputs for parsers: good samples with a few things wrong.

Random text would be refused at its first character, and try nothing behind it.
"""

from collections.abc import Sequence
from typing import AnyStr

from hypothesis import strategies as st

# What Python takes for a digit, a space or a line's end and other languages do not, numbers that nothing holds, and
# what opens or escapes.
ODD_TEXTS = (
    *("²", "٣", "\x00", "\n", "\r", "\t", " ", "\x1c", "\u2028", "é", "İ", "\U0001f600", "_", "nan", "inf"),
    *(
        "0",
        "-1",
        "9" * 20,
        "9" * 400,
        "9" * 5000,
        "e999",
        "1e-999",
        "0x",
        ".",
        "..",
        "-",
        "+",
        "*",
        "/",
        "/0",
        ":",
        ",",
        "=",
        "!",
        "@",
        "#",
        "%",
        "$",
        "~",
        ";",
    ),
    *(
        "\\",
        "\\x",
        "\\u",
        "\\U00110000",
        "\\777",
        '"',
        "'",
        "(",
        ")",
        "[",
        "]",
        "{",
        "}",
        "{{",
        "}}",
        "(" * 2000,
        "[" * 2000,
    ),
)
ODD_BYTES = (
    b"\x00",
    b"\x01",
    b"\x7f",
    b"\x80",
    b"\xff",
    b"\x00" * 8,
    b"\xff" * 4,
    b"\xff" * 10,
    b"\xff\xff\xff\x7f",
    b"\r\n",
    b"-1",
    b"9" * 5000,
)


def _edited(sample: AnyStr, edits: list[tuple[int, int, AnyStr]]) -> AnyStr:
    for where, removed, added in edits:
        at = where % (len(sample) + 1)
        # A negative number overwrites: what follows stays at its offset.
        sample = sample[:at] + added + sample[at + (removed if removed >= 0 else len(added)) :]
    return sample


def mangled(samples: Sequence[AnyStr]) -> st.SearchStrategy[AnyStr]:
    """One of the samples, with something odd put in, or a piece taken out, in up to three places."""
    odd = ODD_BYTES if isinstance(samples[0], bytes) else ODD_TEXTS
    pieces = st.sampled_from([samples[0][:0], *odd, *(sample[:12] for sample in samples)])
    places = st.integers(0, max(map(len, samples)))
    edits = st.lists(
        st.tuples(places, st.sampled_from([0, 0, -1, -1, 1, 2, 5, 1 << 20]), pieces), min_size=1, max_size=3
    )
    return st.builds(_edited, st.sampled_from(samples), edits)
