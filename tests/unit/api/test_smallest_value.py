"""The smallest value that a schema allows."""

from kubette.api.smallest_value import SmallestValue


def test_only_required_fields_get_a_value_and_it_keeps_to_their_limits():
    required = {
        "default": {"type": "string", "default": "b", "enum": ["a", "b"]},
        "choice": {"type": "string", "enum": ["c", "d"]},
        "empty": {"type": "array", "items": {"type": "string"}},
        "flags": {"type": "array", "minItems": 1, "items": {"type": "boolean"}},
        "text": {"type": "string", "minLength": 2},
        "debt": {"type": "integer", "maximum": -1},
    }
    schema = {"type": "object", "required": list(required), "properties": required | {"optional": {"type": "string"}}}
    assert SmallestValue().of(schema) == {
        "default": "b",
        "choice": "c",
        "empty": [],
        "flags": [False],
        "text": "aa",
        "debt": -1,
    }
