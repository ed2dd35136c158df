"""The files in `cases/` stay readable, hold each server to one response, and give a reason for each difference."""

import functools
from pathlib import Path

from harness.kube_api.cases import differences, notation

MANUAL = Path(__file__).parents[3] / "docs" / "api.md"
CASES_PER_COMMENT_MAX = 12
EXAMPLE = """\
== A section
# A comment.
create {a: ((b|c))}
  for b
    201
  for c
    500 upstream's words
kubette differs: a-reason
  for c
    400 our words
"""
UPSTREAMS = {"b": ["201"], "c": ["500 upstream's words"]}
OURS = {"b": ["201"], "c": ["400 our words"]}


@functools.cache
def all_files():
    return [notation.load(name) for name in notation.names()]


def example(directory):
    (directory / "example.txt").write_text(EXAMPLE)
    return notation.read(directory / "example.txt")


def rewritten(file, response):
    notation.rewrite(file, [response])
    return notation.read(file.path)


def test_each_server_is_held_to_its_own_response(tmp_path):
    file = example(tmp_path)
    assert notation.mismatches(file, [UPSTREAMS], is_upstream=True) == ""
    assert notation.mismatches(file, [OURS], is_upstream=False) == ""
    assert "+    400 our words" in notation.mismatches(file, [OURS], is_upstream=True)
    assert "+    500 upstream's words" in notation.mismatches(file, [UPSTREAMS], is_upstream=False)


def test_a_rewrite_with_the_same_responses_changes_nothing(tmp_path):
    assert rewritten(example(tmp_path), UPSTREAMS).path.read_text() == EXAMPLE


def test_a_rewrite_does_not_accept_a_new_difference(tmp_path):
    file = rewritten(example(tmp_path), UPSTREAMS | {"b": ["422"]})
    assert file.rows[0].kubette == {"c": ["400 our words"]}
    assert notation.mismatches(file, [OURS], is_upstream=False)


def test_a_rewrite_drops_a_difference_whose_other_side_has_changed(tmp_path):
    file = rewritten(example(tmp_path), UPSTREAMS | {"c": ["201"]})
    assert file.rows[0].difference == ""
    assert notation.mismatches(file, [OURS], is_upstream=False)


def test_a_long_response_is_read_back_as_it_was_written(tmp_path):
    response = {"": [notation.one_line(f"422 {'a  b | c|d ' * 40}\n  indented\n\nend"), "a" * 200]}
    assert rewritten(example(tmp_path), response).rows[0].upstream == response


def test_only_the_names_of_extensions_are_written_out():
    written = "{x-list-type: set, token: eyJh.eyJi.x-Q3z}"
    assert notation.value_of(written) == {"x-kubernetes-list-type": "set", "token": "eyJh.eyJi.x-Q3z"}


def test_each_difference_has_a_reason_and_each_reason_a_case():
    used = set()
    for file in all_files():
        for row in file.rows:
            assert bool(row.difference) == bool(row.kubette), row.text
            for label, ours in row.kubette.items():
                assert row.upstream[label] != ours, row.text
                used.add(row.difference)
    assert used == set(differences.KNOWN)


def test_the_manual_states_each_difference():
    manual = MANUAL.read_text()
    assert [name for name, one in differences.KNOWN.items() if f"\n| {one.in_the_manual} |" not in manual] == []


def test_a_line_is_long_only_if_it_cannot_be_broken():
    for file in all_files():
        for line in file.path.read_text().split("\n"):
            assert len(line) <= notation.LINE_LENGTH_MAX or notation.wrapped(line) == [line], (file.path.name, line)


def test_each_case_is_in_a_small_group_below_a_comment():
    for file in all_files():
        for section in file.sections:
            room = 0
            for row in section:
                if row.has_comment:
                    room = CASES_PER_COMMENT_MAX
                room -= bool(row.upstream)
                assert room >= 0, f"{file.path.name}:{row.line_number} needs a comment"
