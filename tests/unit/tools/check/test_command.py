"""`kubette check FILE`: what it prints of a recorded history, and what it says to a file that is none."""

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kubette.cli.__main__ import main
from kubette.tools.check import history, report, verdict

EXAMPLE = Path(__file__).parents[4] / "manifests" / "examples" / "stale-read.jsonl"
BEGIN, END = '{"type": "begin", "format": 1}', '{"type": "end", "time": 1}'
PUT = {"type": "call", "store": "etcd", "client": "1", "kind": "put", "key": "k", "argument": "a", "call": 0, "ret": 1}


def check(tmp_path: Path, *lines: Any) -> int:
    (tmp_path / "h").write_text("\n".join(line if isinstance(line, str) else json.dumps(line) for line in lines))
    return main(["check", str(tmp_path / "h")])


def test_a_violation_is_shown_by_its_shortest_history_and_the_faults_before_it(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["check", str(EXAMPLE)]) == 1
    assert [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()[3:]] == [
        "Not true: etcd is linearizable.",
        "no order of these calls explains the responses about color",
        '0.300 to 0.310 client 1@controlplane put color = "green" → done',
        '2.600 to 2.610 client 2@controlplane02 put color = "blue" → done',
        '2.800 to 2.810 client 1@controlplane get color → "green"',
        "the last faults before it:",
        "0.500 hit: kubette chaos partition cp1 / cp2,cp3",
        "",
        "History, 3 s: 1 of 2 promises violated.",
    ]
    assert main(["check", str(EXAMPLE), "-o", "json"]) == 1
    document = json.loads(capsys.readouterr().out)
    assert [(each["id"], each["outcome"]) for each in document["promises"]] == [
        ("etcd-order", "violated"),
        ("etcd-writes", "holds"),
    ]


def test_revisions_show_a_lost_update_that_some_order_would_explain(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    beside = {**PUT, "call": 2, "ret": 3}
    put, cas = (
        {**beside, "argument": "b", "revision": 3},
        {**beside, "kind": "cas", "argument": ["a", "c"], "result": True, "revision": 4},
    )
    assert check(tmp_path, BEGIN, {**PUT, "revision": 2}, put, cas, END) == 1
    assert "revision 4 has overwritten a value that its client had not seen" in capsys.readouterr().out
    assert check(tmp_path, BEGIN, {**PUT, "revision": 2}, {**put, "revision": 5}, cas, END) == 0


def test_what_could_not_be_seen_at_the_end_has_not_passed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    blind, seeing = (
        {"type": "look", "promise": "hashes", "time": 0, "unseen": ["etcd on cp2: refused"]},
        {"type": "look", "promise": "hashes", "time": 0},
    )
    assert check(tmp_path, BEGIN, blind, seeing, END) == 0
    assert check(tmp_path, BEGIN, seeing, blind, END) == 2
    assert "not checked: etcd on cp2: refused" in capsys.readouterr().out
    assert check(tmp_path, BEGIN, {**seeing, "wrong": [["they differ"]]}, seeing, END) == 1
    assert check(tmp_path, BEGIN, END) == 2


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ((), "it is empty"),
        (("kind: Pod",), "line 1: not a JSON object"),
        ((PUT, END), 'line 1: a history has one line of the type "begin"'),
        ((BEGIN, PUT), "the recording was cut off"),
        (('{"type": "begin", "format": 2}',), "format 2 is not known"),
        ((BEGIN, {**PUT, "kind": "cas"}), 'line 2: the argument of a cas cannot be "a"'),
        ((BEGIN, {**PUT, "call": 2}), "it returned before it was called"),
        ((BEGIN, {**PUT, "colour": 2}), 'unknown field "colour"'),
        ((BEGIN, {"type": "end"}), '"time" is missing'),
        (
            (BEGIN, {"type": "overdue", "store": "api", "watch": "1", "time": 0, "revision": 1}),
            'watch "1" was not opened',
        ),
    ],
)
def test_what_is_no_history_is_refused_with_its_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], lines: tuple[Any, ...], words: str
) -> None:
    assert check(tmp_path, *lines) == 1
    assert words in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["nowhere.jsonl"], "open nowhere.jsonl: no such file or directory"),
        ([str(EXAMPLE), "--for=1m"], "--for is for a running cluster"),
        (["--for=0s"], "must be longer than 0s"),
        (["--name=none"], 'cluster "none" not found'),
    ],
)
def test_mistakes_are_named(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["check", *words]) == 1
    assert said in capsys.readouterr().err


_keys, _values = st.sampled_from(["k", "p/", "p/a", ""]), st.sampled_from(["a", "b", None])
_revisions, _times, _store = st.sampled_from([0, 1, 2, 3, 1 << 62]), st.integers(0, 3), st.just("etcd")
_anything = st.one_of(_values, st.booleans(), st.tuples(_values, _values), st.dictionaries(_keys, _values, max_size=2))
_kinds, _events = (
    st.sampled_from(["get", "put", "cas", "delete", "list"]),
    st.lists(st.tuples(_revisions, _keys, _values, _revisions, _values), max_size=2),
)
_lines = st.one_of(
    st.builds(
        history.Call, _store, st.just("1"), _kinds, _times, st.none() | _times, _keys, _anything, _anything, _revisions
    ),
    st.builds(history.Opened, _store, st.just("w"), _times, st.just("s"), _revisions),
    st.builds(history.Shown, _store, st.just("w"), _times, _revisions, _events),
    st.builds(history.Overdue, _store, st.just("w"), _times, _revisions),
)


@pytest.mark.slow
@settings(max_examples=150, derandomize=True, deadline=None, database=None)
@given(st.lists(_lines, min_size=8, max_size=25))
@pytest.mark.more
def test_whatever_is_taken_as_a_history_can_be_judged(lines: list[history.Line]) -> None:
    taken = [BEGIN]
    for line in map(history.encode, lines):
        try:
            history.parse([*taken, line, END])
        except history.HistoryError:
            continue
        taken.append(line)
    made = history.parse([*taken, END])
    assert report.text(made, verdict.judge(made)).endswith(".")


def test_a_watch_may_lack_a_previous_value_only_at_its_first_revision(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    writes = [
        {**PUT, "key": "web", "revision": 2},
        {**PUT, "key": "web", "argument": "b", "call": 2, "ret": 3, "revision": 3},
    ]
    watch = {"store": "etcd", "watch": "w", "time": 4}
    events = [[2, "web", "a", 2, None], [3, "web", "b", 2, None]]
    for start, exit_code in ((3, 0), (2, 1)):
        opened = {"type": "opened", **watch, "server": "s", "start": start}
        shown = {"type": "shown", **watch, "revision": 3, "events": events[start - 2 :]}
        assert check(tmp_path, BEGIN, *writes, opened, shown, END) == exit_code
    assert "'web' at revision 3 was 'a' before, said: None" in capsys.readouterr().out
