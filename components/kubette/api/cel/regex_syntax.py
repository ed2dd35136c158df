"""Pure: splits a regular expression into tokens, and translates the names of Go's Unicode classes for RE2."""

import functools
import itertools
import re
import sys
import unicodedata
from collections.abc import Iterator

_ESCAPE = r"\\(?:[pPx]\{[^{}]*+\}|[pP].|x..|[0-7]{1,3}|.)"
# An atom matches exactly one character. A bracket may be unclosed, so that no input takes quadratic time.
_TOKEN = re.compile(
    rf"""(?P<quoted>\\Q.*?(?:\\E|\Z))
    |(?P<flags>\(\?[-imsU]*[:)])
    |(?P<open>\((?:\?P?<\w*>)?)
    |(?P<close>\))
    |(?P<operator>[|^$*+?]|\\[AbBz]|\{{(?:0|[1-9][0-9]*)(?:,(?:0|[1-9][0-9]*)?)?\}})
    |(?P<atom>\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*+\]?|{_ESCAPE}|.)""",
    re.VERBOSE | re.DOTALL,
)
# The long names of the general categories (UAX #44 §5.7.1), in the spelling of `_canonical`.
_LONG_NAMES = dict(
    re.findall(
        r"(\w+)=(\w+)",
        """Letter=L Casedletter=Lc Uppercaseletter=Lu Lowercaseletter=Ll Titlecaseletter=Lt Modifierletter=Lm
        Otherletter=Lo Mark=M Combiningmark=M Nonspacingmark=Mn Spacingmark=Mc Enclosingmark=Me Number=N
        Decimalnumber=Nd Digit=Nd Letternumber=Nl Othernumber=No Punctuation=P Punct=P Connectorpunctuation=Pc
        Dashpunctuation=Pd Openpunctuation=Ps Closepunctuation=Pe Initialpunctuation=Pi Finalpunctuation=Pf
        Otherpunctuation=Po Symbol=S Mathsymbol=Sm Currencysymbol=Sc Modifiersymbol=Sk Othersymbol=So Separator=Z
        Spaceseparator=Zs Lineseparator=Zl Paragraphseparator=Zp Other=C Control=Cc Cntrl=Cc Format=Cf Surrogate=Cs
        Privateuse=Co Unassigned=Cn""",
    )
)


def tokens(pattern: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and the text of each token. The kinds are the groups of `_TOKEN`."""
    for token in _TOKEN.finditer(pattern):
        yield token.lastgroup or "", token[0]


def unicode_classes(pattern: str) -> Iterator[str]:
    r"""Yield each escape such as `\p{L}`."""
    for kind, text in tokens(pattern):
        if kind == "atom":
            yield from (escape for escape in re.findall(_ESCAPE, text) if escape[1] in "pP")


def with_classes_replaced(pattern: str, replacements: dict[str, str]) -> str:
    """Replace escapes by what `class_members` has returned for them."""
    parts = []
    for kind, text in tokens(pattern):
        if text in replacements:
            parts.append(f"[{replacements[text]}]")
        elif kind == "atom":
            parts.append(re.sub(_ESCAPE, lambda escape: replacements.get(escape[0], escape[0]), text))
        else:
            parts.append(text)
    return "".join(parts)


def class_members(escape: str) -> str:
    r"""Translate an escape such as `\p{Letter}` into what RE2 understands between brackets."""
    name = escape[2:].strip("{}")
    is_negated = (escape[1] == "P") != name.startswith("^")
    name = _canonical(name.removeprefix("^"))
    match name := _LONG_NAMES.get(name, name):
        case "Ascii":
            return "[:^ascii:]" if is_negated else "[:ascii:]"
        case "Assigned":
            return _ranges(("Cn",), not is_negated)
        case "Cn":
            return _ranges(("Cn",), is_negated)
        case "Lc":
            return _ranges(("Lu", "Ll", "Lt"), is_negated)
    return rf"\P{{{name}}}" if is_negated else rf"\p{{{name}}}"


def _canonical(name: str) -> str:
    return re.sub("[-_ ]", "", name).capitalize()


@functools.cache
def _ranges(categories: tuple[str, ...], is_negated: bool) -> str:
    ranges = []
    first = 0
    every_category = map(unicodedata.category, map(chr, range(sys.maxunicode + 1)))
    for is_listed, run in itertools.groupby(every_category, categories.__contains__):
        end = first + sum(1 for _ in run)
        if is_listed != is_negated:
            ranges.append(rf"\x{{{first:x}}}-\x{{{end - 1:x}}}")
        first = end
    return "".join(ranges)
