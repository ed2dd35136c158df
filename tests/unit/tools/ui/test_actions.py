"""The commands behind the page's buttons, and the source that its steps open to."""

import importlib
import json
import re

import pytest

from kubette.cluster.errors import CommandError
from kubette.tools.ui import actions, calls, explanation, source_lines


def test_a_line_names_the_cluster_only_where_it_must() -> None:
    values = {"kind": "node", "name": "node01", "namespace": ""}
    assert " ".join(actions.words(actions.lines("kubette", "")["get"], values)) == "kubectl get node/node01 -o yaml"
    other = actions.lines("other", "kubette-other")
    assert " ".join(actions.words(other["get"], values)) == "kubectl --context=kubette-other get node/node01 -o yaml"
    assert " ".join(actions.words(other["heal"], {"id": 3})) == "kubette chaos --name=other heal 3"


@pytest.mark.parametrize("name", ["", "--all", "-f", "a b", "a;b", "$(id)", "a\n", "{name}", "../x", None, ["a"]])
def test_a_value_is_a_name_and_never_more(name: object) -> None:
    with pytest.raises(CommandError, match="invalid name"):
        actions.words(actions.TABLE["uncordon"].line, {"name": name})


@pytest.mark.slow
@pytest.mark.parametrize("line", [line for line in actions.lines("other", "").values() if line.startswith("kubette")])
def test_kubette_takes_each_of_its_lines_for_the_cluster_that_is_meant(line: str) -> None:
    _, verb, *words = actions.words(line, dict.fromkeys(re.findall(r"\{(\w+)\}", line), "1"))
    command = importlib.import_module(f"kubette.cli.{verb}")
    assert getattr(command, "parse", command.flags().parse)(words).name == "other"


@pytest.mark.parametrize("name", source_lines.TABLE)
def test_every_step_has_its_source(name: str) -> None:
    assert f"def {source_lines.TABLE[name][1]}(" in source_lines.find(name)["lines"][0]


def test_warnings_of_one_reason_are_one_line_in_the_newest_words() -> None:
    events = [
        {"type": "Warning", "reason": "Failed", "message": "new", "count": 3, "lastTimestamp": "2026-01-01T00:00:09Z"},
        {"type": "Warning", "reason": "Failed", "message": "old", "eventTime": "2026-01-01T00:00:01.000000Z"},
        {"type": "Normal", "reason": "Pulling", "message": "fine"},
    ]
    assert explanation.warnings(events) == [{"reason": "Failed", "message": "new", "count": 4}]


def test_each_action_is_either_kubectls_or_a_call():
    others = {name for name, action in actions.TABLE.items() if not re.match("kubectl (?!edit)", action.line)}
    assert set(calls.CALLS) == others


@pytest.mark.slow
@pytest.mark.parametrize("name", calls.CALLS)
def test_a_call_on_a_cluster_that_is_gone_says_so(name, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    values = dict.fromkeys(re.findall(r"\{(\w+)\}", actions.TABLE[name].line), "1")
    assert calls.main("gone", name, json.dumps(values)) == 1
    assert re.match(r'error: (?!unexpected).*"gone"', capsys.readouterr().err)
