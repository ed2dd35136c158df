"""`get_in` gives what a chain of `get` calls gives, for levels that are missing, null or empty too."""

import itertools
from typing import Any

import pytest

from kubette.stdx.mappings import get_in

LEAVES = [None, {}, [], "", 0, False]


def documents(depth: int) -> list[Any]:
    """Return every shape of a document with the key "k" at up to `depth` levels."""
    if depth == 0:
        return [*LEAVES, "value"]
    return [*LEAVES, {"other": 1}, *({"k": inner} for inner in documents(depth - 1))]


@pytest.mark.parametrize("depth", [2, 3, 4])
def test_it_agrees_with_a_chain_of_gets(depth: int) -> None:
    for inner, default in itertools.product(documents(depth - 1), [None, "default"]):
        level = document = {"k": inner}
        for _ in range(depth - 1):
            level = level.get("k") or {}
        assert get_in(document, *["k"] * depth, default=default) is level.get("k", default)


def test_keys_are_followed_in_their_order() -> None:
    assert get_in({"a": {"b": {"c": {"d": 1}}}}, "a", "b", "c", "d") == 1


def test_a_level_that_is_not_a_mapping_is_an_error() -> None:
    with pytest.raises(AttributeError):
        get_in({"spec": "text"}, "spec", "replicas")
