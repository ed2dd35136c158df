"""A teacher's files are read or refused clearly, progress is kept, and a machine gets only its few verbs."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.clusters import stored_formats
from harness.documents.documentation import ROOT
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.host import ownership
from kubette.tools.lab import attempt, course, exam_record, from_machine, library, practice_verbs, texts
from kubette.tools.lab.request import Request
from kubette.tools.lab.session import Session

EXAMPLE, VARIED_EXAMPLE = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/teaching.md").read_text(), re.DOTALL)


@pytest.fixture
def cluster_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> layout.Layout:
    """A stopped cluster, in which an earlier release has started an exercise."""
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    made = layout.of("mine")
    ownership.claim(made.root)
    made.save(spec.plan("mine", 1, 2, "v1.37.1"))
    stored_formats.forget_format(made)
    made.lab_file.write_text('{"active": "etcd-lost", "hints": 1}\n')
    return made


def on_machine(cluster_dir: layout.Layout, line: str) -> dict[str, Any]:
    return from_machine.respond(cluster_dir, json.dumps({"words": line.split(), "columns": 0}).encode())


def test_a_directory_is_a_course_and_a_bad_file_spoils_only_itself(tmp_path: Path) -> None:
    (tmp_path / "10-last.yml").write_text(EXAMPLE)
    (tmp_path / "2-first.yaml").write_text(EXAMPLE, encoding="utf-8-sig", newline="\r\n")
    (tmp_path / "3-typo.yaml").write_text(EXAMPLE.replace("setup:", "setpu:"))
    (first, last), errors = library.find(str(tmp_path))
    assert (first.name, last.name) == ("2-first", "10-last")
    assert first.documents == last.documents
    assert errors == [f"cannot read {tmp_path}/3-typo.yaml: unknown key setpu; did you mean setup?"]


@pytest.mark.parametrize(
    ("details", "words"),
    [
        ({"steps": [{"text": "../private"}]}, "outside the scenario's directory"),
        ({"steps": [{"verify": "link"}]}, "outside the scenario's directory"),
        ({"intro": {"title": "x"}, "assets": {"host01": [{"file": "../../*"}]}}, "is not inside assets/"),
        ({"steps": [{"text": "gone.md"}]}, "gone.md: no such file"),
        ({"steps": "one"}, "steps must be an array"),
        ({"stpes": []}, "neither details.intro nor details.steps"),
    ],
)
def test_a_faulty_scenario_is_refused(tmp_path: Path, details: object, words: str) -> None:
    scenario = tmp_path / "scenario"
    scenario.mkdir()
    (tmp_path / "private").touch()
    (scenario / "link").symlink_to(tmp_path / "private")
    (scenario / "index.json").write_text(json.dumps({"details": details}))
    with pytest.raises(CommandError, match=words):
        library.find(str(scenario))


def test_progress_keeps_the_best_result_and_outlasts_half_a_line(cluster_dir: layout.Layout) -> None:
    sources = [library.own(name) for name in ("quota", "taint", "sidecar", "uncordon")]
    (layout.home() / layout.LAB_PROGRESS).write_text('{"exer')
    course.record(sources[1], has_seen_solution=False)
    course.record(sources[1], has_seen_solution=True)
    assert course.passed() == {"taint": "done"}
    assert course.remaining(sources, None, after="sidecar") == [sources[3], sources[0]]


def test_an_exercise_of_an_earlier_release_goes_on(cluster_dir: layout.Layout) -> None:
    assert on_machine(cluster_dir, "lab hint --name mine")["output"].startswith("hint 2 of 4")
    assert "/opt/snapshot-pre-boot.db" in on_machine(cluster_dir, "lab task")["output"]
    assert attempt.read(cluster_dir).hints == 2


@pytest.mark.parametrize(
    ("line", "words"),
    [
        *((line, "a machine has only") for line in ("", "down --purge", "lab exam", "lab solve")),
        *((f"lab start {name}", "only on the host") for name in ("./course", "1")),
        ("lab list ./course", "is not the exercise that is under way"),
        ("lab task 1", "is not the exercise that is under way"),
        ("lab check --name other", 'belongs to cluster "mine"'),
        ("lab check --wait 9h", "at most 10m"),
    ],
)
def test_a_machine_can_ask_for_nothing_else(cluster_dir: layout.Layout, line: str, words: str) -> None:
    response = on_machine(cluster_dir, line)
    assert (response["code"], response["output"]) == (1, "")
    assert words in response["errors"]


def write_scenario(directory: Path, text: str = "", title: str = "") -> None:
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "étape.md").write_text(text)
    (directory / "index.json").write_text(json.dumps({"title": title, "details": {"steps": [{"text": "étape.md"}]}}))


def test_structure_json_chooses_and_orders_the_scenarios(tmp_path: Path) -> None:
    for name in ("a", "draft", "inner/b", "inner/c", "plain/10", "plain/9"):
        write_scenario(tmp_path / name)
    for name, paths in {".": ["plain", "inner", "gone", "a", ".", ".."], "inner": ["c", "../a", "b"]}.items():
        (tmp_path / name / "structure.json").write_text(json.dumps({"items": [{"path": path} for path in paths]}))
    sources, (outside, gone) = library.find(str(tmp_path))
    assert [source.name for source in sources] == ["9", "10", "c", "a", "b"]
    assert "it is outside" in outside
    assert "gone: no such file" in gone
    assert [source.name for source in library.find(str(tmp_path / "inner"))[0]] == ["c", "a", "b"]


@pytest.mark.parametrize("form", ["    {}", "Run:\n\t{}", "Now run `{}`.", "~~~\n{}\n~~~", "<pre>{}</pre>", "```\n{}"])
def test_a_command_is_never_wrapped(tmp_path: Path, form: str) -> None:
    command = "kubectl run web --image=nginx  --port=80"
    write_scenario(tmp_path, form.format(command))
    (source,), _ = library.find(str(tmp_path))
    assert command in texts.wrapped(source.exercise().task, 20)


@pytest.mark.more
@pytest.mark.parametrize(
    ("variables", "title"), [({"LC_ALL": "C", "PYTHONUTF8": "0"}, "Café"), ({"PYTHONIOENCODING": "ascii"}, r"Caf\xe9")]
)
def test_an_ascii_locale_stops_no_command(tmp_path: Path, variables: dict[str, str], title: str) -> None:
    write_scenario(tmp_path, title="Café")
    environment = {**os.environ, **variables, "KUBETTE_HOME": str(tmp_path / "home")}
    command = [sys.executable, "-m", "kubette.cli", "lab", "list", tmp_path]
    assert title in subprocess.check_output(command, env=environment, encoding="utf-8")


@pytest.mark.parametrize(
    ("missing", "credit"),
    [("a b", 0), ("a b guard", 0), ("b guard", 1 / 3), ("b", 1 / 2), ("guard", 2 / 3), ("", 1)],
)
def test_a_half_right_answer_gets_its_share(missing: str, credit: float) -> None:
    checks = [{"run": "false", "missing": message} for message in ("a", "b", "guard")]
    source = library.Source("x", "x", [{"title": "x", "task": "x", "check": checks}])
    task = exam_record.Task(source, missing=["a\n    with output", "b"])
    task.note_start()
    task.missing = missing.split()
    assert task.credit == pytest.approx(credit)


def test_an_exams_result_has_only_the_solutions_of_opened_tasks() -> None:
    opened = exam_record.Task(library.own("uncordon"), missing_at_first=1)
    record = exam_record.Record([opened, exam_record.Task(library.own("claim-pending"))], "", 0.0)
    result = texts.of_result(record.result("kubeadm"))
    assert "kubectl uncordon" in result
    assert (result.count("Solution:"), result.count("Explanation:")) == (1, 1)
    assert "(claim-pending): not opened" in result


def test_the_exercise_that_is_offered_next_is_one_that_can_start(
    cluster_dir: layout.Layout, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing(_, checks):
        return [check.missing for check in checks if "memory limits" in check.missing]

    monkeypatch.setattr(Session, "failing", failing)
    reddit = library.own("outage-reddit")
    assert practice_verbs._following(Request(cluster_dir), reddit, [reddit]) == "outage-zalando-jobs"


def test_the_manuals_example_with_variants_is_an_exercise(tmp_path: Path) -> None:
    (tmp_path / "varied.yaml").write_text(VARIED_EXAMPLE)
    (source,), _ = library.find(str(tmp_path))
    assert source.exercise().needs == ("node01",)
