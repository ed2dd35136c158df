"""The file of caveats, the setting that lets them fail a test, and the page that explains them."""

from pathlib import Path

import pytest

from harness.kube_api import controllers_in_process
from harness.processes.eventually import eventually_async
from kubette.api import caveats
from kubette.client import resources
from kubette.cluster.errors import ClusterError
from kubette.machines import caveat_log, layout
from kubette.machines.gateway import api_session
from kubette.stdx.tasks import Scope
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


async def test_the_gateway_saves_listed_and_watched_caveats_without_keeping_their_events(tmp_path):
    cluster_dir = layout.Layout(tmp_path / "cluster")
    cluster_dir.caveat_log.parent.mkdir(parents=True)
    reader = caveat_log.Reader(cluster_dir.caveat_log)

    async def create(name):
        about = {"kind": "Pod", "namespace": "default", "name": name}
        event = {"metadata": {"name": name, "labels": {caveats.LABEL: "true"}}, "involvedObject": about}
        await cluster.client.create(resources.EVENTS, "default", event)

    async with controllers_in_process.running(tmp_path) as cluster, Scope() as scope:
        await create("listed")
        follower = api_session.caveat_follower(cluster.client, cluster_dir)
        scope.start(follower.run())
        assert [one.object for one in await eventually_async(reader.take)] == ["pod default/listed"]
        await create("watched")
        assert [one.object for one in await eventually_async(reader.take)] == ["pod default/watched"]
        assert not hasattr(follower, "store")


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
