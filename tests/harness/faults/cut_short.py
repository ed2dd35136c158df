"""The `kubette` command, with a fault at one step of one operation. The product has no code for this.

The variable CUT_SHORT holds a `Cut` as JSON. When the fault strikes, a line on standard error lists the steps that
the journal has for the operation.
"""

import contextlib
import dataclasses
import json
import os
import pwd
import shutil
import signal
from pathlib import Path

from harness.processes import warm_programs
from kubette.cli import __main__ as cli
from kubette.cluster.operations import journal, session
from kubette.kernel import syscalls

STRUCK = "cut short; the journal's steps: "
FILLER = "filler"


@dataclasses.dataclass(frozen=True)
class Cut:
    kind: str
    step: int | str  # An index wraps around, so that a sample need not know how many steps there are.
    side: str = "before"  # or "after", or "during"
    fault: str = "SIGKILL"  # the name of a signal, or "full-disk"
    delay_s: float = 0.0  # for "during"; a step that is quicker is cut after its end

    def environment(self) -> dict[str, str]:
        return {"CUT_SHORT": json.dumps(dataclasses.asdict(self))}

    def run(self, cluster, verb: str, *args: str) -> int:
        """Type a command for one of the harness's clusters, and return its exit code."""
        words = cluster.command(verb, *args)[1:]
        environment = cluster.environment | self.environment()
        code, _, said = warm_programs.run(__name__, words, stdin=b"", environment=environment, timeout_s=240)
        assert STRUCK.encode() in said, said
        return code


def fill(disk: Path) -> None:
    assert disk.is_mount(), f"{disk} is not a file system of the test's own"
    with open(disk / FILLER, "ab", buffering=0) as filler:
        size = 1 << 28
        while size >= 4096:
            if size > shutil.disk_usage(disk).free:
                size //= 2
                continue
            with contextlib.suppress(OSError):  # The cluster writes too.
                os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, size)


def _with_fault(cut, operation, step):
    def run():
        names = journal.read(operation.cluster_dir)[-1].steps

        def strike(*_):
            os.write(2, f"{STRUCK}{' '.join(names)}\n".encode())
            if cut.fault == "full-disk":
                fill(operation.cluster_dir.root.parents[1])
            elif cut.fault == "SIGINT":
                os.killpg(0, signal.SIGINT)  # A terminal sends it to the children too.
            else:
                signal.raise_signal(signal.Signals[cut.fault])

        if cut.side == "before":
            strike()
        if cut.side == "during":
            signal.signal(signal.SIGALRM, strike)
            signal.setitimer(signal.ITIMER_REAL, cut.delay_s)
        step()
        if cut.side == "after" or signal.setitimer(signal.ITIMER_REAL, 0)[0]:
            strike()

    return run


def _arm(cut):
    run = session.Session.run

    def run_with_fault(self, operation):
        if operation.kind() == cut.kind:
            session.Session.run = run
            steps = operation.steps()
            name = cut.step if isinstance(cut.step, str) else list(steps)[cut.step % len(steps)]
            steps[name] = _with_fault(cut, operation, steps[name])
            operation.steps = lambda: steps
        run(self, operation)

    session.Session.run = run_with_fault


def _become(name):
    user = pwd.getpwnam(name)
    os.initgroups(name, user.pw_gid)
    os.setgid(user.pw_gid)
    os.setuid(user.pw_uid)
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)  # An exec would do this. Without it, /proc/self is root's.
    os.environ.update(HOME=user.pw_dir, USER=name, LOGNAME=name)


def main():
    os.setpgid(0, 0)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if name := os.environ.pop("CUT_SHORT_USER", ""):
        _become(name)
    with contextlib.suppress(KeyError):
        _arm(Cut(**json.loads(os.environ.pop("CUT_SHORT"))))
    return cli.main()
