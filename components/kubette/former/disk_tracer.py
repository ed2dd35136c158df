"""The program that gave a machine a bad disk. It now asks the machine's own tracer to do that.

It ends when its standard input does. It prints two lines of JSON: what a probe met, and whose calls were hit.
"""

import collections
import json
import select
import socket
import subprocess
import sys

from kubette.machines.tracing.task_files import MOUNTS_FRESH_S, PATH_BYTES_MAX
from kubette.stdx import tracer_client
from kubette.tools.chaos import disk_probe

__all__ = ["IDLE_S", "MOUNTS_FRESH_S", "PATH_BYTES_MAX", "SOCKET", "STOPS_AT_ONCE", "Tracer", "main"]

SOCKET = "/run/kubette/disk-tracer.sock"
STOPS_AT_ONCE = 256
IDLE_S = 1.0
_STDIN = 0


class Tracer:
    def __init__(self, init_pid: int, mode: str, folder: str, delay_s: float) -> None:
        self.hits: collections.Counter[str] = collections.Counter()
        self._fault = {"mode": mode, "folder": folder, "delay_s": delay_s}
        self._connection = tracer_client.connect(f"/proc/{init_pid}/root{tracer_client.ON_MACHINE}")

    def seize_machine(self) -> None:
        """Begin the fault. Raises OSError."""
        tracer_client.ask(self._connection, tracer_client.BREAK_DISK, self._fault)

    def serve(self, listener: socket.socket | None = None) -> None:
        """Keep the fault until standard input closes or the machine stops.

        `listener` is not used, because a process that enters the machine now reports to the machine's own tracer.
        """
        with self._connection:
            tracer = self._connection.fileno()
            if tracer not in select.select([_STDIN, tracer], [], [])[0]:
                self.hits.update(tracer_client.ask(self._connection, tracer_client.HEAL_DISK)["hits"])


def main(init_pid: int, mode: str, folder: str, delay_s: float) -> None:
    tracer = Tracer(init_pid, mode, folder, delay_s)
    tracer.seize_machine()
    command = [sys.executable, "-P", "-m", disk_probe.__name__, str(init_pid), folder]
    probe = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    print(probe.stdout, flush=True)
    tracer.serve()
    print(json.dumps({"hits": tracer.hits}))


if __name__ == "__main__":
    try:
        main(int(sys.argv[1]), sys.argv[2], sys.argv[3], float(sys.argv[4]))
    except OSError as failure:
        print(json.dumps({"failure": failure.strerror}))
