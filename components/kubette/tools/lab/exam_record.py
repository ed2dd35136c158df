"""A cluster's latest exam, and its file `exam.json`. Unlike lab.json, that file is not part of any checkpoint."""

import dataclasses
import json
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report
from kubette.machines import layout
from kubette.stdx import files
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.lab import exam, texts
from kubette.tools.lab.attempt import Attempt
from kubette.tools.lab.library import Source


@dataclasses.dataclass
class Task:
    source: Source
    missing_at_first: int = 0  # It is 0 until the task has been set up.
    missing: list[str] = dataclasses.field(default_factory=list)
    checkpoint: str = ""  # It holds the cluster as the learner left this task.
    is_broken: bool = False  # A boot of that checkpoint may never become ready.
    is_void: bool = False  # Its setup has failed, so it does not count.
    passed_at_first: list[str] = dataclasses.field(default_factory=list)  # These are the messages of those checks.

    @property
    def credit(self) -> float:
        broken = [message for message in self.passed_at_first if self._lacks(message)]
        return exam.credit(self.missing_at_first, len(self.missing), len(broken))

    def note_start(self) -> None:
        """Take what is missing now as the work that the learner has to do."""
        self.is_void = False
        self.missing_at_first = len(self.missing)
        messages = {check.missing for check in self.source.exercise().checks}
        self.passed_at_first = sorted(message for message in messages if not self._lacks(message))

    def _lacks(self, message: str) -> bool:
        """Return whether the check with this message fails. Its output may follow the message."""
        return any(text == message or text.startswith(f"{message}\n") for text in self.missing)

    @property
    def state(self) -> str:
        if self.is_void:
            return "not counted"
        return "visited" if self.missing_at_first else "not opened"


@dataclasses.dataclass
class Record:
    tasks: list[Task]
    checkpoint: str  # Every task begins from this state.
    ends_at: float  # This is the host's time, which a cluster's clock does not move.
    is_over: bool = False
    terminals: dict[str, str] = dataclasses.field(default_factory=dict)  # See `host_terminals.py`.

    def left_s(self) -> float:
        return max(0.0, self.ends_at - SYSTEM_CLOCK.host_wall())

    def number_of(self, attempt: Attempt | None) -> int:
        """Return the number of the task that is set up, or 0. The learner may have rolled back to anything."""
        return attempt.exam_task if attempt and attempt.checkpoint == self.checkpoint else 0

    def result(self, style: str) -> texts.Result:
        counted = [task for task in self.tasks if not task.is_void]
        by_topic, total = exam.scores((task.source.exercise().topic, task.credit) for task in counted)
        graded = []
        for task in self.tasks:
            one = task.source.exercise()
            if task.missing_at_first:
                graded.append(texts.graded(one, style, f"{task.credit:.0%}", task.missing))
            else:  # The learner may still want to try it.
                graded.append(texts.Graded(one.name, one.title, task.state, [], solution=""))
        domains = [texts.Domain(topic, exam.weight(topic), score) for topic, score in by_topic.items()]
        return texts.Result(texts.verdict(total), domains, graded)

    def save(self, cluster_dir: layout.Layout) -> None:
        files.write_atomic(_path(cluster_dir), json.dumps(dataclasses.asdict(self)), durable=True)


def read(cluster_dir: layout.Layout) -> Record | None:
    try:
        stored = json.loads(_path(cluster_dir).read_bytes())
        tasks = [Task(Source(**task.pop("source")), **task) for task in stored.pop("tasks")]
        return Record(tasks, **stored)
    except FileNotFoundError:
        return None
    except (ValueError, TypeError, KeyError, AttributeError):
        raise CommandError(f"cannot read {_path(cluster_dir)}: it is damaged; delete it to give up the exam") from None


def under_way(cluster_dir: layout.Layout) -> Record | None:
    record = read(cluster_dir)
    return record if record and not record.is_over else None


def is_being_sat(cluster_dir: layout.Layout) -> bool:
    """Return whether a learner can still earn points. A stopped cluster or a damaged record needs help instead."""
    try:
        record = under_way(cluster_dir)
    except (CommandError, OSError):
        return False
    return bool(record and record.left_s() and cluster_dir.is_running())


def refuse_diagnosis(cluster_dir: layout.Layout) -> None:
    """Raise CommandError if the doctor's findings would be the answer to an exam's task."""
    if is_being_sat(cluster_dir):
        finish = report.typed(cluster_dir, "lab finish")
        raise CommandError(f"an exam is under way, and the doctor would give its answers away; {finish} ends the exam")


def _path(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "exam.json"
