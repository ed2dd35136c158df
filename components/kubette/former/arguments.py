"""Lets functions and constructors take their former arguments as well as their present ones.

Each adapter gets the present function and the caller's arguments. Its docstring says how it tells the two forms apart.
The live modules import this one through `names.txt`, so it imports them only when a former form needs them.
"""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

Present = Callable[..., Any]

_IMAGE_FIELDS_BEFORE_LINKS = 9
_RECORDING_FIELDS_BEFORE_HELD = 8


def caller_fd(present: Present, /, *args: Any, **kwargs: Any) -> Any:
    """Accept the keyword `pytest_fd` for `caller_fd`."""
    if "pytest_fd" in kwargs:
        descriptor = kwargs.pop("pytest_fd")
        return present(*args, caller_fd=descriptor, **kwargs)
    return present(*args, **kwargs)


def underscored_fields(present: Present, /, *args: Any, **kwargs: Any) -> Any:
    """Accept a keyword with the underscore that its field once had."""
    return present(*args, **{name.removeprefix("_"): value for name, value in kwargs.items()})


def version_codec(
    present: Present, codec: Any, /, converter: Any, api_version: str, storage_version: str, schemas: Any = None
) -> None:
    """Derive the `schemas` from the converter if they are missing."""
    if schemas is None:
        from kubette.kube_apiserver.custom_schemas import merging

        schemas = {}
        for version, decoder in converter.decoders.items():
            schemas[version] = merging.resource_schema(decoder._kept, decoder._object_meta)
            schemas[version].conform = decoder.conform
    present(codec, converter, api_version, storage_version, schemas)


def image(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept the size, which is a number, in the place of the links."""
    first = args[:_IMAGE_FIELDS_BEFORE_LINKS]
    rest = args[_IMAGE_FIELDS_BEFORE_LINKS:]
    if rest and isinstance(rest[0], int):
        rest = ((), *rest)
    present(made, *first, *rest, **kwargs)


def image_host(present: Present, host: Any, /, which: Any = None, own_python: str = "", *, has: Any = None) -> None:
    """Accept a function that returns whether a program exists, instead of its path.

    By position, the two functions cannot be told apart until they are called. So each result is looked at.
    """
    given = which or has

    def path_of(name: str) -> str | None:
        found = given(name) if given else None
        if not found or isinstance(found, str):
            return found or None
        import shutil

        return shutil.which(name) or f"/usr/bin/{name}"

    present(host, path_of, own_python)


def host_has(host: Any, name: str) -> bool:
    return bool(host.which(name))


def websocket_protocol(present: Present, request: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Accept the supported protocols alone. No protocol is preferred then."""
    if len(args) + len(kwargs) == 1:
        return present(request, None, *args, **kwargs)
    return present(request, *args, **kwargs)


def wire(
    present: Present, made: Any, /, number: int, link: Any, directions: Any, dice: Any, gateway: Any = None, **rest: Any
) -> None:
    """Accept the addresses of a `gateway`, whose frames the wire also takes as the bridge sends them.

    A call without them fits both forms. It gets the present one, which takes only the frames that come in.
    """
    present(made, number, link, directions, dice, **rest)
    if gateway is not None:
        from kubette.former import gateway_frames

        gateway_frames.take(made, directions, gateway)


def wire_filter(present: Present, /, *args: Any, **kwargs: Any) -> Any:
    """Accept four arguments, among them the gateway's addresses and the bridge, instead of two."""
    if len(args) + len(kwargs) <= 2:
        return present(*args, **kwargs)
    from kubette.former import gateway_frames

    return gateway_frames.program(*args, **kwargs)


def recording(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept `is_paused`, which is a boolean, in the place of the step that is held. Two times follow it."""
    rest = args[_RECORDING_FIELDS_BEFORE_HELD:]
    if rest and isinstance(rest[0], bool):
        args = args[:_RECORDING_FIELDS_BEFORE_HELD]
        kwargs.update(zip(("is_paused", "began_at", "ended_at")[: len(rest)], rest, strict=True))
    if kwargs.pop("is_paused", False):
        from kubette.explorer.decisions.recording import Request
        from kubette.tools.chaos.clients.calls import SCENARIO

        kwargs["held"] = Request(SCENARIO, verb="", resource="", name="")  # The former form does not say which step.
    present(made, *args, **kwargs)


def exercise(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept `rows`, which are a sequence of texts, in the place of the topic, which is one text."""
    from kubette.tools.lab.exercise import topic_of_rows

    if "rows" in kwargs:
        kwargs["given_rows"] = tuple(kwargs.pop("rows"))
        kwargs["topic"] = topic_of_rows(kwargs["given_rows"])
    elif args[2:] and not isinstance(args[2], str):
        kwargs["given_rows"] = tuple(args[2])
        args = (*args[:2], topic_of_rows(args[2]), *args[3:])
    present(made, *args, **kwargs)


def agent(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept the agent's parts one by one. Only that form has the keyword `scope`."""
    if "scope" in kwargs:
        present(made, *_grouped_for_agent(*args, **kwargs))
    else:
        present(made, *args, **kwargs)


def _grouped_for_agent(
    cri: Any,
    pods: Any,
    runner: Any,
    volumes: Any,
    objects: Any,
    inputs: Any,
    recorder: Any,
    clock: Any,
    release: Any,
    features: Any,
    node: Any,
    groups: Any,
    mirrors_changed: Any,
    *,
    scope: Any,
    client: Any,
    measures: Any,
    resync_s: float,
    devices: Any = None,
) -> tuple[object, ...]:
    from kubette.kubelet.agent import Containers, KubeletContext, Prerequisites, Reporting

    return (
        pods,
        KubeletContext(node, release, features, resync_s, clock, scope),
        Containers(cri, runner, groups),
        Prerequisites(volumes, objects, inputs, devices),
        Reporting(client, recorder, measures, mirrors_changed),
    )


def job_queue(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept init's manager as the only argument."""
    if len(args) + len(kwargs) != 1:
        present(made, *args, **kwargs)
        return
    from kubette.init.units.jobs import Jobs

    manager = args[0] if args else kwargs["manager"]
    present(made, manager, Jobs(), manager.journal, manager.changed)


def socket_unit(present: Present, made: Any, /, host: Any = None, *args: Any, **kwargs: Any) -> None:
    """Accept a host, which has the method `changed`, in the place of the context."""
    context = kwargs.pop("context", host)
    if hasattr(host, "changed"):
        from kubette.init.units.sockets import SocketContext

        context = SocketContext(host.clock, host.journal, host, host.is_up, host.activate, host.changed)
    present(made, context, *args, **kwargs)


def service_runner(present: Present, made: Any, /, host: Any = None, *args: Any, **kwargs: Any) -> None:
    """Accept a host, which has the method `changed`, in the place of the context. It stands for most of the parts."""
    context = kwargs.pop("context", host)
    if hasattr(host, "changed"):
        from kubette.init.units.service_runner import ServiceContext

        children: Any = SimpleNamespace(adopt=host.adopt, take_exit=host.take_exit, of_others=host.foreign_pids)
        context = ServiceContext(
            host.clock,
            host.journal,
            settings=host,
            children=children,
            sockets=host,
            jobs=host,
            shutdown=host,
            on_change=host.changed,
            on_restart_due=host.restart_due,
        )
    present(made, context, *args, **kwargs)


def service_streams(present: Present, made: Any, /, *args: Any, **kwargs: Any) -> None:
    """Accept two arguments, a host and a runner, instead of five."""

    def former(host: Any, runner: Any) -> None:
        present(made, runner.name, machine=runner, sockets=host, journal=host.journal, clock=host.clock)

    if len(args) + len(kwargs) == 2:
        former(*args, **kwargs)
    else:
        present(made, *args, **kwargs)


def service_environment(present: Present, /, *args: Any, **kwargs: Any) -> Any:
    """Accept four arguments instead of five, with a runner in the place of both the run and the log."""

    def former(runner: Any, base: Any, which: str, key: str) -> Any:
        from kubette.init.units.service_environment import Run

        main = runner.exec_info
        run = Run(runner.spec, runner.invocation_id, runner.main_pid, runner.machine.result, main.code, main.status)
        return present(run, base, which, key, runner.log)

    if len(args) + len(kwargs) == 4:
        return former(*args, **kwargs)
    return present(*args, **kwargs)


def balancer_backend(present: Present, backend: Any, /, machine: Any, *args: Any, **kwargs: Any) -> None:
    """Ignore `has_power`, which is the only boolean."""
    kwargs.pop("has_power", None)
    present(backend, machine, *(each for each in args if not isinstance(each, bool)), **kwargs)
