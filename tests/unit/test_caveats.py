"""The file of caveats, the setting that lets them fail a test, and the page that explains them."""

from pathlib import Path

import pytest

from kubette.api import caveats
from kubette.cluster.errors import ClusterError
from kubette.machines import caveat_log
from kubette.testing import caveat_summary, strictness


def test_each_event_is_read_once_even_if_a_new_gateway_lists_it_again(tmp_path):
    path = tmp_path / "caveats"
    reader = caveat_log.Reader(path)

    def listed(names):
        writer = caveat_log.Writer(path)
        for name in names:
            about = {"kind": "Pod", "namespace": "n", "name": name}
            writer.add({"metadata": {"uid": name}, "involvedObject": about, "reason": "Why", "message": "Text."})
        return [str(one) for one in caveats.merged(reader.take())]

    assert listed("") == []
    assert listed("a") == ["Why: pod n/a: Text."]
    assert listed("abcde") == ["Why: pod n/b, pod n/c, pod n/d and 1 more: Text."]


def test_a_full_file_makes_room_and_a_reader_misses_nothing(tmp_path, monkeypatch):
    monkeypatch.setattr(caveat_log, "CAVEATS_PER_FILE", 2)
    path = tmp_path / "caveats"
    reader = caveat_log.Reader(path)

    def listed(names):
        writer = caveat_log.Writer(path)
        for name in names:
            writer.add({"metadata": {"uid": name}})
        return "".join(one.uid for one in reader.take())

    assert [listed(names) for names in ("a", "abcb", "bcdef", "", "g")] == ["a", "bc", "def", "", "g"]
    assert [one.uid for one in caveat_log.Reader(path).take()] == ["e", "f", "g"]
    assert len(list(tmp_path.iterdir())) == 2


def test_the_summary_of_a_run_keeps_a_caveat_on_its_line():
    report = pytest.TestReport("test_it", ("", 0, ""), {}, "passed", None, "call")
    setattr(report, caveat_summary.CAVEATS_ATTRIBUTE, [("Why", "role a\nb", "Text\x1b[2J.", "1")])
    assert list(caveat_summary.lines([report])) == [r"Why: role a\nb: Text\x1b[2J.", "    in test_it"]


def test_the_setting_selects_reasons_and_refuses_a_misspelt_one(monkeypatch):
    def selected(value, is_offline=False):
        monkeypatch.setenv(strictness.VARIABLE, value)
        return strictness.failing_reasons(strictness.choice(), is_offline)

    assert selected("") == {"StandInImage", "NetworkPolicyNotEnforced"}
    assert selected("", is_offline=True) == selected("-StandInImage") == {"NetworkPolicyNotEnforced"}
    assert selected("false") == set()
    assert "StandInImage" in selected("true", is_offline=True)
    assert selected("true") - selected("true, -StandInImage") == selected("StandInImage") == {"StandInImage"}
    with pytest.raises(ClusterError, match='"StandIn" is not true, false or one of'):
        selected("StandIn")


def test_the_manual_explains_every_reason():
    pages = "".join((Path(__file__).parents[2] / "docs" / name).read_text() for name in ("production.md", "copy.md"))
    assert [reason for reason in caveats.Reason if f"`{reason}`" not in pages] == [], (
        "explain the reason in docs/production.md, or in docs/copy.md if it is a guess of a copy"
    )
