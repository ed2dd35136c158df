"""The arguments of one verb of `kubette lab`, and the way to respond to the learner."""

import dataclasses
import sys
from typing import TYPE_CHECKING

from kubette.cluster.operations import report
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx.printable import multiline, prefixed
from kubette.stdx.terminal import print_out
from kubette.tools.lab import backends, exam, library, texts

if TYPE_CHECKING:
    from kubette.tools.lab.workspace import Workspace


@dataclasses.dataclass(frozen=True, slots=True)
class Request:
    cluster_dir: layout.Layout
    name: str = ""
    wait_s: float = 0.0
    columns: int = 0
    tasks: int = exam.TASKS
    duration_s: float = exam.DURATION_S
    progress: Progress = dataclasses.field(default_factory=Progress)
    seed: int | None = None  # Without one, an exercise has the course's variant, and an exam is drawn at random.

    def say(self, *lines: str) -> None:
        print_out(*lines)

    def say_task(self, heading: str, task: str) -> None:
        login = report.typed(self.cluster_dir, f"ssh {self.cluster_dir.load().first_server.name}")
        self.say(heading, "", multiline(texts.wrapped(task, self.columns)), "")
        self.say(f'Work in cluster "{self.cluster_dir.root.name}". {login} logs you in.')

    def say_explanation(self, explanation: str) -> None:
        if explanation:
            self.say(multiline(texts.wrapped(explanation, self.columns)), "")

    def warn_of_backend(self, source: library.Source) -> None:
        if advice := backends.advice(source.backend, self.cluster_dir.load()):
            self.progress.warn(prefixed("this scenario ", advice))

    def typed(self, words: str) -> str:
        return report.typed(self.cluster_dir, f"lab {words}")

    def sources(self) -> list[library.Source]:
        sources, errors = library.find(self.name)
        for error in errors:
            self.progress.warn(error)
        return sources

    def workspace(self) -> "Workspace":
        # Checkpoints import the clients of etcd and of the API, which a hint or a check does not need.
        from kubette.tools.lab.workspace import Workspace

        return Workspace(self.cluster_dir, Progress(sys.stdout), self.progress)
