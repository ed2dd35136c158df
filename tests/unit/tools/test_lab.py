"""`kubette lab`: the exercises that come with it are whole, a file that is none is refused, and a grade says what is
missing.
"""

import collections
import random
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness.documents.documentation import ROOT
from kubette.cli.lab import flags, run
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.tools.lab import attempt, exam, exercise, library, outage_list, texts

DOCUMENT: dict[str, Any] = {
    "title": "A title",
    "topic": "storage",
    "task": "Do it.",
    "hints": ["So."],
    "setup": "true",
    "solve": "touch /done",
    "reset": "rm -f /done",
    "check": [
        {"run": "test -e /done", "missing": "it is not done"},
        {"run": "true", "missing": "never", "at": "node01"},
    ],
}


def outages() -> list[exercise.Exercise]:
    return [library.own(name).exercise() for name in outage_list.names()]


def all_of_ours() -> list[exercise.Exercise]:
    return [*library.load().values(), *outages()]


def test_the_manual_names_every_outage_with_its_postmortem() -> None:
    page = (ROOT / "docs/outages.md").read_text()
    rows = re.findall(r"^\| `([\w-]+)` \|.*\((https://\S+)\)", page, re.MULTILINE)
    assert sorted(rows) == [(one.name, one.explanation.split()[-1]) for one in outages()], (
        "list the outage in docs/outages.md, and give it some wrong and right cures in tests/e2e/tools/outage_cures/. "
        "Then run its cases of test_labs.py, test_outages.py, test_ui_verdict.py and test_doctor_moments.py in "
        "tests/e2e/tools with --long"
    )


def test_no_outage_is_in_the_course_or_can_be_in_an_exam() -> None:
    course, _ = library.find("")
    assert {source.name for source in course}.isdisjoint(outage_list.names())
    assert [one.name for one in outages() if one.suits_exam] == []


def test_every_exercise_is_in_the_course() -> None:
    files = Path(library.__file__).parent.glob("exercises/*.yaml")
    assert {file.stem for file in files} == set(library.names()), "list it in components/kubette/tools/lab/course.txt"


def test_the_manual_names_every_exercise_under_its_topic() -> None:
    page = (ROOT / "docs/exercises.md").read_text()
    for topic in exercise.TOPICS:
        (row,) = re.findall(rf"^\| {topic} \|.*", page, re.MULTILINE)
        names = [name for name, one in library.load().items() if one.topic == topic]
        assert re.findall(r"`([\w-]+)`", row) == names, (
            "list the exercise in docs/exercises.md, in the order of the course. "
            "Then run its case of tests/e2e/tools/test_labs.py with --long"
        )


def test_every_condition_an_exercise_names_is_one_of_the_doctors() -> None:
    folder = Path(exercise.__file__).parents[1] / "doctor" / "conditions"
    conditions = set(
        re.findall(r'"([a-z0-9]+(?:-[a-z0-9]+)+)"', "".join(path.read_text() for path in folder.glob("*.py")))
    )
    for one in all_of_ours():
        assert not one.doctor or one.doctor in conditions, f"{one.name}: {one.doctor}"


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"extra": 1}, "unknown key extra"),
        ({"hint": ["So."]}, "unknown key hint; did you mean hints?"),
        ({"setup": {"kubeadm": "a", "sytemd": "b"}}, "setup: unknown key sytemd; did you mean systemd?"),
        ({"hints": "So."}, "hints must be a list"),
        ({"creates": ["lab"]}, "creates has lab, which is not"),
        ({"task": None}, ""),
        ({"check": []}, "no check"),
        ({"hints": []}, "no hints"),
        ({"setup": {"kubeadm": "true"}}, "setup says nothing for style systemd"),
        ({"check": [{"run": "true"}]}, "a check is a mapping"),
        ({"requires": ["helm"]}, "a check is a mapping"),
        ({"topic": "C06"}, "there is no topic C06"),
        ({"check": 7}, "a check is a mapping"),
        ({"styles": ["kubadm"]}, "there is no style kubadm"),
        ({"solve": "  "}, "solve says nothing"),
    ],
)
def test_what_is_no_exercise_is_refused_with_the_first_thing_wrong(change: dict[str, Any], words: str) -> None:
    document = {key: value for key, value in {**DOCUMENT, **change}.items() if value is not None}
    with pytest.raises(ValueError, match=re.escape(f"x: {words}" if words else "x: task is missing")):
        exercise.parse("x", document)


def test_scripts_differ_by_style_and_by_machine() -> None:
    one = exercise.parse("x", {**DOCUMENT, "setup": {"kubeadm": [{"node01": "a"}, "b"], "systemd": "c"}})
    assert one.steps("setup", "kubeadm") == (exercise.Step("node01", "a"), exercise.Step("", "b"))
    assert one.steps("setup", "systemd") == (exercise.Step("", "c"),)


def test_a_grade_names_what_is_missing_and_a_check_that_was_not_reached_is() -> None:
    one = exercise.parse("x", DOCUMENT)
    scripts = exercise.checking(one.checks)
    assert set(scripts) == {"", "node01"}
    assert exercise.missing(one.checks, "") == ["it is not done", "never"]
    assert exercise.missing(one.checks, "noise\nkubette-lab-check 0 1\nkubette-lab-check 1 0\n") == ["it is not done"]
    assert exercise.missing(one.checks, "kubette-lab-check 0 0\nkubette-lab-check 1 0\n") == []


def asks_the_api(check: exercise.Check) -> bool:
    return "kubectl" in check.run or "$(field " in check.run


def test_a_check_that_asks_a_cluster_which_does_not_answer_is_not_done(tmp_path: Path) -> None:
    """An empty answer is no good news; `test -z "$(kubectl …)"` alone would take it for one."""
    for program in ("kubectl", "systemctl"):
        (tmp_path / program).symlink_to("/bin/false")
    checks = [check for one in all_of_ours() for check in one.checks if asks_the_api(check)]
    script = "\n".join([library.helpers(), *exercise.checking(checks).values()])
    done = subprocess.run(
        ["/bin/bash", "-c", script],
        env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert exercise.missing(checks, done.stdout) == [check.missing for check in checks]


def test_an_exercise_says_what_kind_of_cluster_it_needs() -> None:
    one = exercise.parse("x", {**DOCUMENT, "styles": ["kubeadm"], "needs": ["node02"], "alone": True})
    assert one.refusal("kubeadm", ["controlplane", "node01", "node02"], 1) == ""
    assert "style kubeadm" in one.refusal("systemd", ["controlplane", "node01", "node02"], 1)
    assert "it needs node02" in one.refusal("kubeadm", ["controlplane", "node01"], 1)
    assert "one control plane" in one.refusal("kubeadm", ["a", "b", "c", "node02"], 3)
    assert "on etcd-server" in exercise.parse("x", {**DOCUMENT, "stacked": True}).refusal(
        "kubeadm", ["controlplane", "etcd-server"], 1
    )


def test_exercises_about_a_control_plane_are_for_clusters_where_it_is_alone() -> None:
    """With others beside it nothing would be broken, and with etcd elsewhere there is none to work on."""
    for one in all_of_ours():
        typed = "\n".join([step.shell for steps in one.scripts.values() for step in steps])
        assert one.alone or not re.search(r"kube-(apiserver|controller-manager|scheduler)\b(?!-client)", typed), (
            one.name
        )
        assert one.stacked or "etcd" not in typed, one.name


def test_an_unknown_name_is_answered_with_near_ones() -> None:
    assert (
        exercise.unknown("drain-nod", ["drain-node", "taint"])
        == 'exercise "drain-nod" not found; did you mean drain-node?'
    )
    assert exercise.unknown("zzz", ["drain-node"]).endswith("kubette lab list shows them all")


def test_only_the_exercise_that_is_under_way_can_be_worked_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    cluster_dir = layout.of("kubette")
    cluster_dir.root.mkdir(parents=True)
    cluster_dir.save(spec.plan("kubette", 1, 2, "v1.37.1"))
    attempt.Attempt(library.own("taint")).save(cluster_dir)

    for verb in ("hint", "check", "solve", "reset"):
        with pytest.raises(CommandError, match='exercise "taint" is under way, not "uncordon"'):
            run(flags().parse([verb, "uncordon"]))


def test_the_list_needs_no_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    assert run(flags().parse(["list"])) == 0
    listed = [line.split()[0] for line in capsys.readouterr().out.splitlines()]
    assert listed == ["NAME", *library.names(), *outage_list.names()]
    assert list(tmp_path.iterdir()) == []


def test_the_course_has_every_exercise_once_from_easy_to_hard() -> None:
    files = Path(library.__file__).with_name("exercises").iterdir()
    assert sorted(library.names()) == sorted(file.stem for file in files)
    levels = [one.difficulty for one in library.load().values()]
    assert levels == sorted(levels, key=exercise.DIFFICULTIES.index)


def test_an_exercise_takes_rows_or_a_topic() -> None:
    with_rows = {key: value for key, value in DOCUMENT.items() if key != "topic"} | {"rows": ["S04", "K01"]}
    old = exercise.parse("x", with_rows)
    assert old.topic == "scheduler"
    assert old.steps("reset", "kubeadm") == (exercise.Step("", "rm -f /done"),)


def test_quantities_are_compared_by_value() -> None:
    same = ["1Gi 1024Mi", "104857600 100Mi", "0.1 100m", "1e3 1k", "100e-3 100m"]
    others = ["100M 100Mi", "1m 1M", "'' 0", "104857601 100Mi"]
    script = library.helpers() + "".join(f"same_quantity {pair}; echo $?\n" for pair in same + others)
    assert subprocess.check_output(["bash", "-c", script], text=True).split() == ["0"] * len(same) + ["1"] * len(others)


def test_an_exam_is_drawn_by_the_weights_of_the_domains() -> None:
    pool = list(library.load().values())
    draws = [set(exam.draw(pool, 16, random.Random(seed))) for seed in (1, 2)]
    assert draws[0] != draws[1]
    for drawn in draws:
        counts = collections.Counter(pool[position].topic for position in drawn)
        assert [counts[topic] for topic in exam.WEIGHTS] == [5, 4, 3, 2, 2]
    assert sorted(exam.draw(pool[:3], 16, random.Random(1))) == [0, 1, 2]


def test_a_score_counts_only_what_the_learner_has_achieved() -> None:
    assert [exam.credit(2, missing) for missing in (3, 2, 1, 0)] == [0, 0, 0.5, 1]
    tasks = [("storage", 1.0), ("troubleshooting", 0.0), ("storage", 0.6)]
    assert exam.scores(tasks) == ({"troubleshooting": 0, "storage": 80}, 20)


def test_only_prose_is_wrapped() -> None:
    rest = "\n\n- a\n- b\n```\none long line\nof code\n```"
    assert texts.unwrapped("one\ntwo\nthree" + rest) == "one two three" + rest
    assert texts.wrapped("one\ntwo three" + rest, 8) == "one two\nthree" + rest
