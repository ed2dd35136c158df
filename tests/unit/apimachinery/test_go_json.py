"""Invalid JSON gets the message of Go's encoding/json."""

from kubette.apimachinery import go_json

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
