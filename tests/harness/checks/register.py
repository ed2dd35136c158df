"""Clients of one ConfigMap as a register, which several write and read without pause; afterwards: is there one order
that explains every answer?

with Register(kubeconfig) as register: ... kill things ...
assert register.verdict() is None
"""

import contextlib
import http.client
import itertools
import json
import threading
import time
from pathlib import Path
from types import TracebackType

from harness.kube_api import api
from harness.processes.eventually import eventually
from kubette.tools.check import linearizability
from kubette.tools.check.linearizability import Operation

PATH = "/api/v1/namespaces/default/configmaps/register"
PAUSE_S = 0.3
CLIENTS = 3
ANSWER_TIMEOUT_S = 5.0


class Register:
    """Each client writes a number of its own and reads what is there, in turn."""

    def __init__(self, kubeconfig: Path) -> None:
        self._address, self._context = api.endpoint(kubeconfig)
        self.history: list[Operation] = []
        self._numbers = itertools.count(1)
        self._end = threading.Event()
        self._threads = [threading.Thread(target=self._use, args=(number,), daemon=True) for number in range(CLIENTS)]

    def __enter__(self) -> "Register":
        eventually(self._create, lambda status: status in (201, 409), what="the register is there")
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._end.set()
        for thread in self._threads:
            thread.join()

    def verdict(self) -> str | None:
        """An unanswered write that nobody has read explains nothing: it is as if it had never been."""
        read = {operation.result for operation in self.history if operation.kind == "get"}
        return linearizability.check(
            [one for one in self.history if one.ret is not None or one.argument in read], initial="0"
        )

    def _create(self) -> int:
        with contextlib.closing(self._connect()) as connection:
            connection.request("POST", PATH.rpartition("/")[0], self._body(0), {"Content-Type": "application/json"})
            return connection.getresponse().status

    def _connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self._address, context=self._context, timeout=ANSWER_TIMEOUT_S)

    @staticmethod
    def _body(number: int) -> str:
        return json.dumps({"metadata": {"name": "register"}, "data": {"value": str(number)}})

    def _use(self, client: int) -> None:
        connection = self._connect()
        for method in itertools.cycle(("PUT", "GET")):
            if self._end.wait(PAUSE_S):
                break
            number, called = next(self._numbers), time.monotonic()
            try:
                connection.request(
                    method, PATH, self._body(number) if method == "PUT" else None, {"Content-Type": "application/json"}
                )
                answer = connection.getresponse()
                status, body = answer.status, answer.read()
            except (OSError, http.client.HTTPException):
                status, body = 0, b""
                connection.close()
                connection = self._connect()
            if method == "GET" and status == 200:
                self.history.append(
                    Operation(
                        client, "register", "get", None, json.loads(body)["data"]["value"], called, time.monotonic()
                    )
                )
            elif method == "PUT" and not 400 <= status < 500:
                # what the server refuses did not happen; of everything else nobody knows
                self.history.append(
                    Operation(
                        client,
                        "register",
                        "put",
                        str(number),
                        None,
                        called,
                        time.monotonic() if status == 200 else None,
                    )
                )
        connection.close()
