"""What is no YAML is refused in go-yaml's words: those of the real kubectl, which reads with it."""

import json
import subprocess
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness.samples import spellings
from harness.session import judges
from kubette.stdx import go_yaml

POD = "apiVersion: v1\nkind: Pod\n"
BROKEN = {
    "no colon": f"{POD}metadata:\n  name: x\nspec\n  containers: []\n",
    "two colons": f"{POD}metadata: name: x\n",
    "two colons in the first line": "a: b: c\n",
    "a tabulator": f"{POD}metadata:\n\tname: x\n",
    "less indented than its neighbours": f"{POD}metadata:\n  name: x\n labels: {{}}\n",
    "more indented than its neighbours": f"{POD}spec:\n  containers:\n  - name: x\n   image: y\n",
    "an open list": f"{POD}metadata:\n  name: [x\nspec: {{}}\n",
    "an open string": f'{POD}metadata:\n  name: "x\nspec: {{}}\n',
    "a reserved character": f"{POD}metadata:\n  name: @x\n",
}


@pytest.mark.needs("kubectl")
@pytest.mark.parametrize("text", BROKEN.values(), ids=BROKEN)
def test_a_mistake_is_named_as_kubectl_names_it(tmp_path: Path, text: str) -> None:
    file = tmp_path / "x.yaml"
    file.write_text(text)
    command = [judges.find("kubectl") or "", "create", "--dry-run=client", "-f", str(file)]
    said = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    with pytest.raises(go_yaml.YamlError) as raised:
        go_yaml.load(text)
    assert said.strip().endswith(f"error converting YAML to JSON: {raised.value}")


# What YAML 1.1 makes of a scalar, as far as go-yaml follows it.
SCALARS: dict[str, Any] = {
    "y": True, "on": True, "NO": False, "oFF": "oFF", "~": None, "": None, "'5'": "5", "!!str 5": "5",
    "!!binary aGk=": "hi", "!other 5": "5", "0o17": 15, "017": 15, "08": 8, "0x1F": 31, "-0b11": -3, "1_000": 1000,
    "+5": 5, "0x": "0x", "-": [None], "1e3": 1000, "1.0": 1, ".5": 0.5, "1.": 1, "09.5": 9.5, "1e400": "1e400",
    "1e": "1e", "=": "=", "12:30:45": "12:30:45", "2001-01-01": "2001-01-01",
    "2001-01-01T00:00:00Z": "2001-01-01T00:00:00Z", "1,000": "1,000", '!!binary "aG\\r\\nk="': "hi",
}  # fmt: skip


@pytest.mark.parametrize(("written", "value"), SCALARS.items(), ids=[repr(each) for each in SCALARS])
def test_a_scalar_is_what_go_makes_of_it(written: str, value: Any) -> None:
    found = go_yaml.load(f"a: \n  {written}\n")
    assert found == {"a": value}
    assert type(found["a"]) is type(value)


MAPPINGS: dict[str, Any] = {
    "on: a\n1: b\n1.50: c\n0x10: d\n2001-01-01: e\n": {"true": "a", "1": "b", "1.5": "c", "16": "d", "2001-01-01": "e"},
    "z: &z {x: 1, w: 2}\na:\n  x: 5\n  <<: *z\nb:\n  <<: [*z, {x: 9, v: 3}]\n  w: 7\n": {
        "z": {"x": 1, "w": 2}, "a": {"x": 1, "w": 2}, "b": {"x": 1, "w": 7, "v": 3},
    },
    "a: 1\na: 2\n": {"a": 2},
    "a: !!set {b, c}\n": {"a": {"b": None, "c": None}},
}  # fmt: skip


@pytest.mark.parametrize(("text", "value"), MAPPINGS.items())
def test_a_mapping_has_the_keys_that_go_gives_it(text: str, value: Any) -> None:
    assert go_yaml.load(text) == value


@pytest.mark.needs("kubectl")
def test_kubectl_reads_the_same(tmp_path: Path) -> None:
    own = "apiVersion: v1\nkind: Other\nmetadata: {name: x}\n"
    text = own + "".join(f"k{index}:\n  {written}\n" for index, written in enumerate(SCALARS))
    text += "".join(
        f"m{index}:\n" + "".join(f"  {line}\n" for line in each.splitlines()) for index, each in enumerate(MAPPINGS)
    )
    file = tmp_path / "x.yaml"
    file.write_text(text)
    command = [judges.find("kubectl") or "", "annotate", "--local", "-f", str(file), "kept=yes", "-o", "json"]
    said = subprocess.run(command, capture_output=True, text=True, check=False)
    assert json.loads(said.stdout) == go_yaml.load(text) | {
        "metadata": {"name": "x", "annotations": {"kept": "yes"}}
    }, said.stderr


@pytest.mark.parametrize("how", spellings.of_yaml("a: 1\n"))
def test_a_document_is_the_same_however_it_was_saved(how: str) -> None:
    text = "name: Grüße\nlist:\n- a: 1\n  b: |\n    two\n    lines\n- 2\n"
    content = spellings.of_yaml(text)[how]
    if how == "spaces at line ends":
        text = text.replace("two\n", "two  \n").replace("lines\n", "lines  \n")  # they belong to the text there
    assert go_yaml.load(content) == yaml.safe_load(text)


def test_a_document_tells_where_it_is_and_what_is_odd() -> None:
    first, second = go_yaml.documents("---\n# nothing\n---\na: 1\na: 2\n---\nb: 1\n")
    assert (first.line, first.repeated, second.line) == (4, ('line 5: key "a" already set in map',), 7)
    with pytest.raises(go_yaml.YamlError, match='^yaml: unmarshal errors:\n  line 2: key "a" already set in map$'):
        go_yaml.load('{"a": 1,\n"a": 2}', strict=True)
    assert go_yaml.load("a: 1\n---\nb: [\n") == {"a": 1}


@pytest.mark.parametrize(
    ("text", "words"),
    {
        "a: *x\n": "yaml: unknown anchor 'x' referenced",
        "a: .inf\n": "json: unsupported value: +Inf",
        "a: !!int x\n": "yaml: cannot decode !!str `x` as a !!int",
        "<<: 3\n": "yaml: map merge requires map or sequence of maps as the value",
        "a: 1\nb: \x01\n": "yaml: line 2: control characters are not allowed",
        "a: &x [*x]\n": "yaml: anchor 'x' value contains itself",
        "a: &a [x, x, x, x, x, x, x, x, x, x]\n"
        + "".join(
            f"{b}: &{b} [{', '.join([f'*{a}'] * 10)}]\n" for a, b in pairwise("abcdefg")
        ): "yaml: document contains excessive aliasing",
    }.items(),
)
def test_what_json_cannot_say_is_refused(text: str, words: str) -> None:
    with pytest.raises(go_yaml.YamlError) as raised:
        go_yaml.load(text)
    assert str(raised.value) == words


def test_what_is_yaml_is_read() -> None:
    assert go_yaml.load("a: [1, x]") == {"a": [1, "x"]}
    assert go_yaml.load_all("a: 1\n---\n---\nb: 2\n") == [{"a": 1}, {"b": 2}]


def test_what_could_be_taken_for_something_else_stands_in_gos_quotes() -> None:
    document = {"b": "", "a": "0", "d": "yes", "e": "a: b", "f": "plain", "g": "two\nlines\n", "c": [{"x": 1}]}
    text = go_yaml.dump(document)
    assert text == 'a: "0"\nb: ""\nc:\n- x: 1\nd: "yes"\ne: \'a: b\'\nf: plain\ng: |\n  two\n  lines\n'
    assert go_yaml.load(text) == document
    assert go_yaml.dump([document["c"]] * 2) == "- - x: 1\n- - x: 1\n"  # no anchors


@pytest.mark.parametrize(
    ("head", "item", "tail"),
    [("", "- a\n", ""), ("", "- !!str a\n", ""), ("", "---\na\n", ""), ("a: [", "{},", "]"), ("[", "[],", "1]")],
)
def test_too_many_values_are_refused_in_any_form(head: str, item: str, tail: str, monkeypatch) -> None:
    monkeypatch.setattr(go_yaml, "VALUES_MAX", 100)
    assert go_yaml.load_all(head + item * 90 + tail)
    with pytest.raises(go_yaml.YamlError, match="more than the limit of 100 keys and values"):
        go_yaml.load_all(head + item * 101 + tail)


def test_a_long_string_is_one_value(monkeypatch) -> None:
    monkeypatch.setattr(go_yaml, "VALUES_MAX", 100)
    assert go_yaml.load('["' + '[1, \\"' * 200 + '"]') == ['[1, "' * 200]


def test_deep_nesting_does_not_overflow_the_stack_of_c() -> None:
    with pytest.raises(go_yaml.YamlError, match="exceeded max.* depth"):
        go_yaml.load("- " * 200_000)


def test_an_alias_means_the_latest_definition_of_its_anchor():
    assert go_yaml.load("[&a 1, *a, &a [2], *a]") == [1, 1, [2], [2]]


def test_an_apostrophe_may_be_escaped_between_double_quotes():
    assert go_yaml.load(r"""[é😀, "a\'b", "a\\'b", 'a\', "\'"]""") == ["é😀", "a'b", r"a\'b", "a\\", "'"]


@pytest.mark.parametrize("text", [r'{"a": "\/"}', r'["\ud83d\ude00"]'])
def test_a_request_may_not_use_all_that_a_file_may(text):
    assert go_yaml.load(text)
    with pytest.raises(go_yaml.YamlError):
        next(go_yaml.documents(text, is_request=True))


@pytest.mark.parametrize("text", [r'a: "\/"', "a: [b?c]", "%YAML 1.2\n---\na: b"])
def test_a_file_may_not_use_yaml_that_go_lacks(text):
    with pytest.raises(go_yaml.YamlError):
        go_yaml.load(text)


def test_strings_that_only_go_would_take_for_other_values_are_quoted():
    assert go_yaml.dump(["y", "1e3", "0o7", "1Gi"]) == '- "y"\n- "1e3"\n- "0o7"\n- 1Gi\n'
