"""Invalid JSON gets the message of Go's encoding/json."""

from kubette.apimachinery import field_errors, go_json

FAULTS = {
    r' {"a": [true, false, null, -1.5e3, "\u00e9 \"", [], {}], "b": ""} ': "",
    '"a': "unexpected end of JSON input",
    "[1,": "unexpected end of JSON input",
    "[1,]": "invalid character ']' looking for beginning of value",
    "[1 2]": "invalid character '2' after array element",
    "[]]": "invalid character ']' after top-level value",
    '{"a" 1}': "invalid character '1' after object key",
    '{"a":1 "b"}': "invalid character '\"' after object key:value pair",
    "{'a':1}": r"invalid character '\'' looking for beginning of object key string",
    "-a": "invalid character 'a' in numeric literal",
    "trux": "invalid character 'x' in literal true (expecting 'e')",
    '"\n"': r"invalid character '\n' in string literal",
    r'"\q"': "invalid character 'q' in string escape code",
    r'"\u123x"': r"invalid character 'x' in \u hexadecimal character escape",
}


def test_the_first_syntax_error_is_named_as_go_names_it():
    assert {text: go_json.fault(text) for text in FAULTS} == FAULTS


def test_a_list_in_an_error_has_the_escapes_of_json_but_a_string_is_only_quoted():
    assert field_errors.show(["a<b>&\u2028ä"]) == r'["a\u003cb\u003e\u0026\u2028ä"]'
    assert field_errors.show("a<b") == '"a<b"'
