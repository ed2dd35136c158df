"""crictl's connection to the two CRI services, and the errors that it shows."""

import contextlib
import datetime
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

from kubette.cri import api_pb2, dialing, services
from kubette.stdx import go_quoting
from kubette.stdx.clock import SYSTEM_CLOCK

_IMAGE_METHODS = frozenset(method.name for method in services.methods(services.IMAGE_SERVICE))
_LEVELS = {
    "DEBU": ("debug", 37), "INFO": ("info", 36), "WARN": ("warning", 33), "ERRO": ("error", 31), "FATA": ("fatal", 31),
}  # fmt: skip

_Item = TypeVar("_Item", api_pb2.Container, api_pb2.PodSandbox)


class Failure(Exception):
    """A command has failed. The message is logged as fatal, or printed as it is if it `is_plain`."""

    def __init__(self, message: str, exit_code: int = 1, is_plain: bool = False) -> None:
        super().__init__(message)
        self.exit_code = exit_code
        self.is_plain = is_plain


class WrongArguments(Exception):
    """The command has too few or too many arguments. cri-tools then prints the command's help, and succeeds.

    Scripts rely on that, as in `crictl rm $(crictl ps -q --state exited)`.
    """


def log(level: str, message: str) -> None:
    """Write a line in one of logrus's two forms: `level` is DEBU, INFO, WARN, ERRO or FATA."""
    name, color = _LEVELS[level]
    if sys.stderr.isatty():
        print(f"\x1b[{color}m{level}\x1b[0m[0000] {message}", file=sys.stderr)
        return
    now = datetime.datetime.fromtimestamp(int(SYSTEM_CLOCK.wall())).astimezone().isoformat().replace("+00:00", "Z")
    print(f'time="{now}" level={name} msg={go_quoting.quoted(message)}', file=sys.stderr)


def warn_of_difference(difference: str) -> None:
    """Say that a command line which works here would not do the same on a real server."""
    log("WARN", f"The crictl of cri-tools {difference}")


@contextlib.contextmanager
def doing(activity: str) -> Iterator[None]:
    """Put the activity in front of a failure's message."""
    try:
        yield
    except Failure as error:
        raise Failure(f"{activity}: {error}", error.exit_code) from None


def until_failure(names: Sequence[str], act: Callable[[str], str], activity: str) -> str:
    """Act on each name and print the result. A failure leaves the remaining names untouched."""
    for name in names:
        with doing(f'{activity} "{name}"'):
            print(act(name), flush=True)
    return ""


def despite_failures(names: Sequence[str], act: Callable[[str], str]) -> str:
    """Act on each name and print the result. The failures are raised together at the end."""
    failures = []
    for name in names:
        try:
            if text := act(name):
                print(text, flush=True)
        except Failure as error:
            failures.append(str(error))
    if failures:
        raise Failure("\n".join(failures), is_plain=True)
    return ""


def remove_each(names: Sequence[str], remove: Callable[[str], str], things: str, takes_all: bool) -> str:
    if not names and not takes_all:
        raise WrongArguments
    if not names:
        log("INFO", f"No {things} to remove")
    return despite_failures(names, remove)


def for_each(names: Sequence[str], act: Callable[[str], str], summary: str) -> str:
    """Act on each name and print the result. A failure does not stop the others; `summary` is raised at the end."""
    if len(names) == 1:
        return act(names[0])
    has_failed = False
    for name in names:
        try:
            if text := act(name):
                print(text, flush=True)
        except Failure as error:
            log("ERRO", str(error))
            has_failed = True
    if has_failed:
        raise Failure(summary)
    return ""


class Client:
    """The two services, with a timeout on every call."""

    def __init__(self, endpoint: str, timeout_s: float, image_endpoint: str = "", debug: bool = False) -> None:
        import grpc

        self._errors = grpc.RpcError
        self._timeout_s = timeout_s
        self._debug = debug
        self._endpoints = {"runtime": endpoint, "image": image_endpoint or endpoint}
        channel = grpc.insecure_channel(_target(endpoint))
        image_channel = grpc.insecure_channel(_target(image_endpoint)) if image_endpoint else channel
        self._runtime = services.Stub(channel, services.RUNTIME_SERVICE)
        self._images = services.Stub(image_channel, services.IMAGE_SERVICE)

    def call(self, method: str, request: Any, timeout_s: float = 0.0) -> Any:
        stub = self._images if method in _IMAGE_METHODS else self._runtime
        if self._debug:
            # The request of a pull may hold a password.
            log("DEBU", f"{method}Request: {_one_line(request.image if method == 'PullImage' else request)}")
        try:
            response = getattr(stub, method)(request, timeout=max(timeout_s, self._timeout_s))
        except self._errors as error:
            raise self._explained(error, "image" if method in _IMAGE_METHODS else "runtime") from error
        if self._debug:
            log("DEBU", f"{method}Response: {_one_line(response)}")
        return response

    def events(self) -> Iterator[api_pb2.ContainerEventResponse]:
        try:
            yield from self._runtime.GetContainerEvents(api_pb2.GetEventsRequest())
        except self._errors as error:
            raise self._explained(error, "runtime") from error

    def _explained(self, error: Any, service: str) -> Failure:
        """cri-tools checks its connection before the first call, so a missing service fails in that check's words."""
        endpoint = self._endpoints[service]
        check = f'validate service connection: validate CRI v1 {service} API for endpoint "{endpoint}"'
        scheme, _, path = _target(endpoint).partition("://")
        if error.code().name == "UNAVAILABLE" and scheme == "unix" and (cause := dialing.failure(path)):
            return Failure(f"{check}: rpc error: code = Unavailable desc = {cause}")
        if error.details().startswith("unknown service"):
            return Failure(f"{check}: {_failure(error)}")
        return _failure(error)

    def containers(self) -> list[api_pb2.Container]:
        return list(self.call("ListContainers", api_pb2.ListContainersRequest()).containers)

    def sandboxes(self) -> list[api_pb2.PodSandbox]:
        return list(self.call("ListPodSandbox", api_pb2.ListPodSandboxRequest()).items)

    def container(self, prefix: str) -> api_pb2.Container:
        return _one(self.containers(), prefix, "container")

    def sandbox(self, prefix: str) -> api_pb2.PodSandbox:
        return _one(self.sandboxes(), prefix, "pod sandbox")

    def container_status(self, prefix: str) -> api_pb2.ContainerStatus:
        request = api_pb2.ContainerStatusRequest(container_id=self.container(prefix).id)
        status: api_pb2.ContainerStatus = self.call("ContainerStatus", request).status
        return status

    def image(self, name: str) -> api_pb2.Image:
        """Return the image, whose id is empty if the node does not have it."""
        request = api_pb2.ImageStatusRequest(image=api_pb2.ImageSpec(image=name))
        found: api_pb2.Image = self.call("ImageStatus", request).image
        return found


def _target(endpoint: str) -> str:
    return endpoint if "://" in endpoint else f"unix://{endpoint}"


def _one_line(message: object) -> str:
    return " ".join(str(message).split())


def _failure(error: Any) -> Failure:
    return Failure(f"rpc error: code = {error.code().name.title().replace('_', '')} desc = {error.details()}")


def _one(items: Sequence[_Item], prefix: str, what: str) -> _Item:
    if not prefix:
        raise Failure("ID cannot be empty")
    found = [item for item in items if item.id.startswith(prefix)]
    if len(found) != 1:
        raise Failure(f'could not find {what} "{prefix}": ' + ("ID is not unique" if found else "not found"))
    return found[0]
