"""What the page shows of the course and the exam. While an exam lasts, it gets neither grades nor solutions."""

import dataclasses
from typing import Any

from kubette.machines import layout
from kubette.tools.lab import attempt, course, exam, exam_record, library, texts
from kubette.tools.lab.exercise import Exercise


def document(cluster_dir: layout.Layout) -> dict[str, Any]:
    session = attempt.session_after_reset(cluster_dir)
    if not session.cluster.abilities.runs_pods:
        return {"refusal": "A copy runs no pods, so it has no exercises. Take them in a cluster from kubette up."}
    current = attempt.read(cluster_dir)
    record = exam_record.read(cluster_dir)
    view: dict[str, Any] = {"machine": session.cluster.first_server.name, "active": "", "exercises": []}
    if record and not record.is_over:
        return {**view, "exam": _of_exam(record, current)}
    if record and record.number_of(current):
        return {**view, "result": dataclasses.asdict(record.result(session.cluster.style))}
    if current:
        view["active"] = current.name
        view["attempt"] = _of_attempt(current, attempt.is_being_set_up(cluster_dir, current))
    passed = course.passed()
    for name, one in library.load().items():
        view["exercises"].append({**_of_exercise(one), "state": passed.get(name, ""), "refusal": session.refusal(one)})
    view["outages"] = []
    for source in library.outages():
        one = source.exercise()
        # Its task describes a failure that has not begun.
        entry = {**_of_exercise(one), "task": "", "state": passed.get(one.name, ""), "refusal": session.refusal(one)}
        view["outages"].append(entry)
    return {**view, "usualExam": {"tasks": exam.TASKS, "minutes": round(exam.DURATION_S / 60)}}


def _of_exercise(one: Exercise) -> dict[str, Any]:
    return {
        "name": one.name,
        "title": one.title,
        "topic": one.topic,
        "difficulty": one.difficulty,
        "task": texts.unwrapped(one.task),
        "hints": len(one.hints),
    }


def _of_attempt(current: attempt.Attempt, is_being_set_up: bool) -> dict[str, Any]:
    is_explained = current.has_passed and not current.source.is_scenario
    is_awaited = not current.is_set_up and current.source.is_outage
    return {
        **_of_exercise(current.exercise),
        **({"task": "The outage has not begun yet."} if is_awaited else {}),
        "givenHints": current.exercise.hints[: current.hints],
        "step": current.step + 1,
        "steps": len(current.source.documents),
        "isBeingSetUp": is_being_set_up,
        "hasPassed": current.has_passed,
        "explanation": texts.unwrapped(current.exercise.explanation) if is_explained else "",
        "following": current.following if current.source.is_own else "",
    }


def _of_exam(record: exam_record.Record, current: attempt.Attempt | None) -> dict[str, Any]:
    tasks = []
    for task in record.tasks:
        one = task.source.exercise()
        tasks.append({"topic": one.topic, "task": texts.unwrapped(one.task), "state": task.state})
    opened = record.number_of(current) if current and current.is_set_up else 0
    return {"secondsLeft": record.left_s(), "open": opened, "tasks": tasks}
