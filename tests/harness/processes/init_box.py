"""Runs our init alone, as PID 1 of namespaces of its own."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from harness.processes import init_box_inside, shell_transcripts, warm_programs
from harness.processes.eventually import eventually
from kubette.component_base.node import init_client
from kubette.init.commands import bus

CAN_UNSHARE = (
    shutil.which("unshare")
    and subprocess.run(["unshare", "-r", "-m", "-p", "-f", "true"], check=False, capture_output=True).returncode == 0
)
TIMEOUT_S = 60.0  # less than the 90 s that a unit is given to stop


class Box:
    """A machine reduced to its PID 1."""

    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "units/multi-user.target.wants").mkdir(parents=True)
        (root / "log").mkdir()
        self.process: warm_programs.AnyProcess | None = None
        self._environment = {"PATH": f"{init_box_inside.DIRECTORY}:{os.environ['PATH']}", "TZ": "UTC"}
        self.pid = 0

    def unit(self, name: str, text: str, wanted: bool = False) -> None:
        path = self.root / "units" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        if wanted:
            (self.root / "units/multi-user.target.wants" / name).symlink_to(f"/etc/systemd/system/{name}")

    def boot(self) -> None:
        command = [sys.executable, "-m", init_box_inside.__name__, str(self.root)]
        self.process = warm_programs.start(command, self.root / "console", self._environment)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        self.pid = int(eventually(lambda: children.read_text().split() or None)[0])
        # Until the box has its own /run, the path of its socket leads to the host's systemd.
        eventually(Path(f"/proc/{self.pid}/root{init_box_inside.DIRECTORY}/requests").exists)
        # `running` only once default.target is reached: the socket is there before.
        eventually(self._assert_booted, lambda _: True)

    def _assert_booted(self) -> None:
        assert self.state() in ("running", "degraded"), (self.root / "console").read_text()

    def state(self) -> str:
        try:
            return str(self.call("GetSystemState")["SystemState"])
        except bus.NotBooted:
            return ""

    @property
    def socket(self) -> str:
        return f"/proc/{self.pid}/root{init_client.SOCKET_PATH}"

    def call(self, method: str, **params: Any) -> Any:
        return bus.Bus(self.socket).call(method, **params)

    def get(self, name: str) -> dict[str, Any]:
        unit: dict[str, Any] = self.call("GetUnit", name=name)
        return unit

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """A command on the machine: `systemctl`, `journalctl`, `service` are ours, the rest is the host's."""
        inside = ["nsenter", "-t", str(self.pid), "-U", "-m", "-p", "-u", "-n", "--preserve-credentials", *words]
        return subprocess.run(
            inside, input="", capture_output=True, text=True, env=self._environment, timeout=TIMEOUT_S, check=False
        )

    def check(self, transcript: str) -> None:
        """Run the shell commands of a transcript in the box's /run."""
        shell_transcripts.check(self._shell, transcript)

    def _shell(self, command: str) -> tuple[int, str]:
        done = self.run("sh", "-c", f"exec 2>&1; cd /run; {command}")
        return done.returncode, done.stdout

    def signal(self, number: int) -> int:
        """Signal PID 1 and wait for its end; returns its exit status."""
        assert self.process is not None
        os.kill(self.pid, number)
        return self.process.wait(TIMEOUT_S)

    def close(self) -> None:
        if self.process is not None and self.process.poll() is None:
            os.kill(self.pid, signal.SIGKILL)
            self.process.wait()
