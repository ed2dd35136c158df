"""The language, where the real server of the tests cannot be asked: other releases than its own, and our limits."""

from typing import Any

import pytest

from kubette.api.cel.admission import Compiler
from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program, Unusable
from kubette.api.cel.types import DYN
from kubette.api.cel.values import CostExceeded


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("[3, 1, 2].sort()", [1, 2, 3]),
        ("['bb', 'a'].sortBy(word, size(word))", ["a", "bb"]),
        ("[1, 2, 1].distinct().reverse()", [2, 1]),
        ("lists.range(4).slice(1, 3)", [1, 2]),
        ("[[[1]], [[2]]].flatten()", [[1], [2]]),
        ("[[[1]], [[2]]].flatten(2)", [1, 2]),
        ("[1].slice(0, 0) + [2].slice(0, 1)", [2]),
        ("[1].slice(-1, 1)", "cannot slice(-1, 1), negative indexes not supported"),
        ("[1].slice(1, 0)", "cannot slice(1, 0), start index must be less than or equal to end index"),
        ("[[1]].flatten(0)", [[1]]),
        ("[[1]].flatten(-1)", "level must be non-negative"),
        ("[1].slice(0, 2)", "cannot slice(0, 2), list is length 1"),
        ("[dyn(1), dyn('a')].sort()", "list elements must have the same type"),
    ],
)
def test_newer_releases_have_more_functions_of_lists(text: str, answer: Any) -> None:
    value, error, _ = Program(text, Environment({})).run({})
    assert (str(error) if error else value) == answer


@pytest.mark.parametrize(
    ("text", "first"),
    [
        ("isIP('a')", 31),
        ("format.named('a').hasValue()", 32),
        ("[1].all(i, v, true)", 33),
        ("isSemver('a')", 34),
        ("[1].sort() == []", 35),
    ],
)
def test_a_library_is_for_stored_expressions_a_release_before_it_is_for_new_ones(text: str, first: int) -> None:
    assert Compiler(minor=first).condition(text).problem == ""
    assert "undeclared reference" in Compiler(minor=first - 1).condition(text).problem
    assert Compiler(minor=first - 1, stored={text}).condition(text).problem == ""


@pytest.mark.parametrize("text", ["lists.range(10000000000)", "big.replace('a', big)", "[big]" + ".map(a, a + a)" * 25])
def test_a_short_expression_cannot_fill_the_memory(text: str) -> None:
    assert isinstance(Program(text, Environment({"big": DYN})).run({"big": "a" * 100_000}).error, CostExceeded)


def test_a_pattern_that_would_backtrack_for_ever_is_answered() -> None:
    assert Program("big.matches('^(a+)+$')", Environment({"big": DYN})).run({"big": "a" * 1000 + "b"}).value is False


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("(" * 5000 + "1" + ")" * 5000, "expression recursion limit exceeded: 250"),
        ("[1]" + ".map(a, {a: a})" * 25, "type is too deeply nested"),
        (" " * 100_001, "expression code point size exceeds limit"),
    ],
    ids=["depth", "type", "length"],
)
def test_what_is_too_large_is_refused_with_the_reason(text: str, why: str) -> None:
    with pytest.raises(Unusable, match=why):
        Program(text, Environment({}))
