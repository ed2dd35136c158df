"""Returns a cluster that outlives the runs to the same state before each of them."""

from kubette.explorer.running.run import Run
from kubette.library.cluster import Cluster
from kubette.library.programs import Started


class Baseline:
    """Resets a cluster between runs. Programs from `spawn` are restarted, so that none remembers the previous run."""

    def __init__(self, cluster: Cluster, programs: list[Started]) -> None:
        self._cluster = cluster
        self._programs = programs
        self._servers: list[Started] = []  # those that have turned out not to use the API, such as a mock
        self._clients: set[str] = set()
        self._last: Run | None = None
        for program in self._programs:
            program.stop()
            program._supervise()  # noqa: SLF001
        self._checkpoint = cluster.checkpoint()

    def enter(self, run: Run) -> None:
        self._reset()
        self._last = run
        run.attach(self._cluster, self._programs)

    def _reset(self) -> None:
        if self._last is None:
            return
        # A program that was silent in one run may only have been slow to start, so a later request still counts.
        self._clients |= self._last.recording.senders
        if self._last.order is None:
            everything = [*self._programs, *self._servers]
            self._servers = [program for program in everything if program.target not in self._clients]
            self._programs = [program for program in everything if program.target in self._clients]
        started = self._cluster.started
        started[:] = [program for program in started if program not in self._servers]
        for program in started:
            program.stop(timeout=0)
        self._cluster.rollback(self._checkpoint)
        started += [*self._servers, *self._programs]

    def close(self) -> None:
        """Leave the cluster as it was before the first run."""
        self._reset()
        self._checkpoint.delete()
        for program in (*self._servers, *self._programs):
            program._supervise(False)  # noqa: SLF001
        for program in self._programs:
            program.restart()
