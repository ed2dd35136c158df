"""Sets an exercise up in the learner's cluster, and takes it out again without losing their work.

Exercises begin from the checkpoint `lab-before`, which is reused until the learner changes the cluster between two of
them. So a switch only saves the work, rolls back and runs the next setup. The rollback spares the learner's desk
(`checkpoints/desk.py`).
"""

import hashlib
import json
import os
import re
from collections.abc import Callable, Mapping

from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx.printable import printable
from kubette.tools.checkpoints import changes, facts, in_place, recording, rollback, storage, taking
from kubette.tools.checkpoints.desk import Desk
from kubette.tools.lab import task_files, texts
from kubette.tools.lab.attempt import Attempt
from kubette.tools.lab.attempt import read as read_attempt
from kubette.tools.lab.library import Source

SITUATION_WITHIN_S = 30.0
_WARNING = re.compile(r"^kubette-lab-warning: (.*)", re.MULTILINE)
_BEFORE = "lab-before"

_Files = Mapping[str, changes.File]


class Workspace:
    """One cluster. The caller holds its lock. `out` gets what the learner should read, and `progress` the phases.

    `before_boot` is as for `Rollback`.
    """

    def __init__(
        self,
        cluster_dir: layout.Layout,
        out: Progress,
        progress: Progress,
        before_boot: Callable[[str], None] | None = None,
    ) -> None:
        self.cluster_dir = cluster_dir
        self.out = out
        self.progress = progress
        self._before_boot = before_boot
        self._returned_to = ""  # The cluster has just been rolled back to this checkpoint in place.

    def starting_point(self, source: Source) -> str:
        """Return a checkpoint of the cluster as it is. A new one is made only if something has changed."""
        usable = self._starting_points()
        if usable and self._is_at(usable[-1], source):
            return usable[-1].name
        return self._save_start(_BEFORE)

    def save_before(self, name: str) -> str:
        return self._save_start(_stem("before", name))

    def _starting_points(self) -> list[storage.Stored]:
        packed = [stored for stored in storage.listed(self.cluster_dir) if stored.is_packed()]
        return [stored for stored in packed if stored.name.startswith(_BEFORE) and stored.baseline.exists()]

    def _save_start(self, stem: str) -> str:
        for earlier in self._starting_points():
            earlier.baseline.unlink()  # It is larger than the rest of the checkpoint, and only saves a boot.
        return taking.take_automatic(self.cluster_dir, stem, self.progress, with_baseline=True).name

    def _is_at(self, stored: storage.Stored, source: Source) -> bool:
        # If a task may overwrite a file on the desk, the checkpoint must have the learner's latest version.
        created = map(task_files.path_of, self._created(Attempt(source)))
        needs_desk = not source.is_own or any(map(facts.is_on_desk, created))
        if self._returned_to == stored.name and not needs_desk:
            return True
        files = self._sorted(changes.of_present_files(self.cluster_dir, stored))
        if files.of_system or files.of_task or (needs_desk and files.own):
            return False
        return self._returned_to == stored.name or in_place.is_unchanged(self.cluster_dir, Desk(stored))

    def save_work(self, name: str) -> storage.Stored:
        return taking.take_automatic(self.cluster_dir, _stem("work", name), self.progress, with_baseline=False)

    def set_up(self, attempt: Attempt) -> list[str]:
        """Run the setup of the attempt's step, and return what is then missing. Raises CommandError.

        Outside an exam, the list ends with the first thing that is missing.
        """
        self._returned_to = ""
        attempt.is_set_up = False
        attempt.untouched = ""
        attempt.save(self.cluster_dir)  # A reset must also find a setup that was interrupted.
        shown: list[str] = []
        with self.progress.phase("Setting up the task"):
            if failed := self._run_setup(attempt, shown.append):
                raise CommandError(printable(f'cannot set up exercise "{attempt.name}":', failed))
            missing = self._wait_situation(attempt)
            if not missing:
                raise CommandError(f'cannot set up exercise "{attempt.name}", because its checks already pass')
            # A file that the learner has written during the setup passes for the setup's, so it must be saved.
            if not attempt.step and not attempt.setup_files:
                attempt.untouched = self._digest(attempt)
        for warning in _WARNING.findall("\n".join(shown)):
            self.progress.warn(warning)
        attempt.is_set_up = True
        attempt.save(self.cluster_dir)
        return missing

    def _run_setup(self, attempt: Attempt, shown: Callable[[str], None]) -> str:
        """Return the line that has failed, and note what the script writes on the desk. Ours say so in `creates`."""
        session = attempt.session(self.cluster_dir)
        if attempt.source.is_own or not self.has_checkpoint(attempt.checkpoint):
            return session.run_script(attempt.exercise, "setup", shown)
        earlier = self._files_since(attempt.checkpoint)
        try:
            return session.run_script(attempt.exercise, "setup", shown)
        finally:
            written = dict(self._files_since(attempt.checkpoint).items() ^ earlier.items())
            attempt.setup_files += task_files.topmost(self._sorted(written).own)
            attempt.save(self.cluster_dir)

    def _wait_situation(self, attempt: Attempt) -> list[str]:
        exercise = attempt.exercise
        session = attempt.session(self.cluster_dir)
        if attempt.source.is_scenario:  # A step of a scenario may be only for reading.
            return [check.missing for check in exercise.checks]
        if not attempt.exam_task:  # A check that fails often takes seconds, and only a score needs them all.
            for check in exercise.checks:
                if missing := session.failing([check]):
                    return missing
        return session.wait(exercise, bool, SITUATION_WITHIN_S)

    def is_untouched(self, attempt: Attempt) -> bool:
        """Return whether it is certain that the learner has changed no object, and no file but their own."""
        return bool(attempt.untouched) and not attempt.has_passed and attempt.untouched == self._digest(attempt)

    def _digest(self, attempt: Attempt) -> str:
        # Only the rollback to a packed checkpoint spares the learner's own files, which the digest leaves out.
        if not attempt.checkpoint or not storage.named(self.cluster_dir, attempt.checkpoint).is_packed():
            return ""
        objects = changes.digest_of_objects(self.cluster_dir, storage.named(self.cluster_dir, attempt.checkpoint))
        if objects is None:
            return ""
        files = self._files_since(attempt.checkpoint)
        names = files.keys() - self._sorted(files, attempt).own
        state = [objects, self.cluster_dir.load().to_json(), *((name, files[name].state) for name in sorted(names))]
        return hashlib.sha256(json.dumps(state).encode()).hexdigest()

    def _files_since(self, checkpoint: str) -> _Files:
        return changes.of_present_files(self.cluster_dir, storage.named(self.cluster_dir, checkpoint))

    def _created(self, attempt: Attempt) -> list[str]:
        first = self.cluster_dir.load().first_server.name
        names = [f"{first}:{thing}" if thing.startswith("/") else thing for thing in attempt.exercise.creates]
        return [name.rstrip("/") for name in names if ":/" in name]

    def _sorted(self, files: _Files, *attempts: Attempt | None) -> task_files.Sorted:
        claimed = []
        checks = []
        for attempt in filter(None, attempts):
            claimed += [*attempt.setup_files, *self._created(attempt)]
            for step in () if attempt.source.is_own else range(len(attempt.source.documents)):
                checks += [check.run for check in attempt.source.exercise(step).checks]
        new = {name for name, file in files.items() if file.is_new}
        return task_files.sort(files, new, claimed, "\n".join(checks))

    def undo(self, attempt: Attempt) -> None:
        """Save the learner's work, if there is any, and return the cluster to its state before the attempt."""
        work = None if self.is_untouched(attempt) else self.save_work(attempt.name)
        if not self.has_checkpoint(attempt.checkpoint):
            self._say_way_back(work)
            self._end_without_checkpoint(attempt)
            return
        before = storage.named(self.cluster_dir, attempt.checkpoint)
        files = self._sorted(changes.of_saved_files(before, work) if work else self._files_since(before.name), attempt)
        if not before.is_packed():  # An earlier release has started the attempt, and has not noted its setup's files.
            files = task_files.Sorted(of_system=task_files.topmost([*files.own, *files.of_task, *files.of_system]))
        if work:
            objects = changes.of_objects(self.cluster_dir, before)
            what = "the exam" if attempt.exam_task else attempt.name
            self.out.say(texts.undoing(self.cluster_dir.root.name, what, objects, [*files.of_system, *files.of_task]))
        self._say_way_back(work)
        self._roll_back(before, files)

    def _say_way_back(self, work: storage.Stored | None) -> None:
        if work:
            self.out.say(
                f"Your work is saved. {report.typed(self.cluster_dir, f'rollback {work.name}')} returns to it."
            )

    def has_checkpoint(self, name: str) -> bool:
        return bool(name) and storage.named(self.cluster_dir, name).directory.exists()

    def return_to(self, checkpoint: str, boot_reason: str = "", waits: bool = True) -> bool:
        """Roll back, which also restores lab.json. Return whether the machines were booted."""
        stored = storage.find(self.cluster_dir, checkpoint)
        files = self._sorted(self._files_since(checkpoint), read_attempt(self.cluster_dir))
        return self._roll_back(stored, files, boot_reason, waits)

    def put_aside(self, name: str, start: str) -> storage.Stored:
        """Save the work that began at the checkpoint `start`, so that `resume` can return to it."""
        work = self.save_work(name)
        changes.save_keys(self.cluster_dir, storage.named(self.cluster_dir, start), work)
        return work

    def resume(self, checkpoint: str, start: str, waits: bool) -> None:
        """Return to work that was put aside. That needs no boot if both tasks have changed only objects and answers."""
        work = storage.find(self.cluster_dir, checkpoint)
        before = storage.find(self.cluster_dir, start)
        resumed = self._sorted(changes.of_saved_files(before, work), read_attempt(work.disks))
        files = task_files.Sorted(of_task=resumed.of_task, of_system=[*resumed.of_system, *resumed.elsewhere])
        has_same_machines = work.disks.load().to_json() == before.disks.load().to_json()
        if before.is_packed() and work.keys.exists() and has_same_machines and not files.of_system:
            self.return_to(start)  # If this boots, it records a baseline, with which later switches need no boot.
            self._roll_back(work, files, "", waits, before)
            return
        files.of_task += self._sorted(self._files_since(start), read_attempt(self.cluster_dir)).of_task
        self._roll_back(work, files, "your work on this task has changed more than objects", waits, before)

    def _roll_back(
        self,
        stored: storage.Stored,
        files: task_files.Sorted,
        reason: str = "",
        waits: bool = True,
        start: storage.Stored | None = None,
    ) -> bool:
        if files.of_system and not reason:
            reason = f"{files.of_system[0]} has changed"
        desk = Desk(stored, files.of_task, start) if stored.is_packed() else None
        operation = rollback.Rollback(self.cluster_dir, self.progress, stored.name, reason, (), desk, self._before_boot)
        kubeconfig = kubeconfig_file.path_to_renew(self.cluster_dir, dict(os.environ))
        rollback.run_and_boot(operation, kubeconfig, waits=waits)
        if not operation.reason:
            self._returned_to = stored.name
        # With a new baseline, the next task may need no boot.
        if not start and (operation.reason or not stored.baseline.exists()):
            with self.progress.phase("Waiting for the cluster to settle"):
                if operation.reason:
                    recording.wait_restarted(stored)
                recording.record_if_possible(self.cluster_dir, stored.baseline, ())
        return bool(operation.reason)

    def _end_without_checkpoint(self, attempt: Attempt) -> None:
        """Repair what the exercise broke. Nothing is deleted, because nothing tells its objects from the learner's."""
        cause = "its checkpoint was deleted" if attempt.checkpoint else "an earlier release of kubette started it"
        self.out.say(f"The cluster cannot go back to the time before {attempt.name}, because {cause}.")
        exercise = attempt.exercise
        session = attempt.session(self.cluster_dir)
        if exercise.doctor and session.missing(exercise):
            self.out.say("Its solution is run instead, to repair what the exercise broke.")
            if failed := session.run_script(exercise, "solve"):
                doctor = report.typed(self.cluster_dir, "doctor")
                self.progress.warn(printable(f"the solution has failed, and {doctor} says what is still wrong", failed))
        self.out.say("All other changes stay.")
        if exercise.creates:
            self.out.say(f"The exercise has used these, which you may want to remove: {', '.join(exercise.creates)}")
        self.cluster_dir.lab_file.unlink()


def _stem(kind: str, name: str) -> str:
    return f"lab-{kind}-{re.sub('[^A-Za-z0-9]+', '-', name)[:40]}"
