"""`crictl exec`, `attach` and `port-forward`. The streams themselves are in `streams.py`."""

import os
import sys

from kubette.cri import api_pb2
from kubette.runtime.crictl import selection
from kubette.runtime.crictl.client import (
    Client,
    Failure,
    WrongArguments,
    despite_failures,
    doing,
    log,
    warn_of_difference,
)
from kubette.runtime.crictl_options import Options

_FILTERS = frozenset({"image", "label", "last", "latest", "name", "pod", "state"})
_SYNC_S_MAX = 3600.0


def execute(client: Client, options: Options) -> str:
    is_filtered = not _FILTERS.isdisjoint(options.changed)
    if len(options.args) < (1 if is_filtered else 2):
        raise WrongArguments
    if options.ignore_errors and not options.quiet:
        log("WARN", "Because of --ignore-errors, a failed command does not count")
    if options.timeout and not options.sync:
        warn_of_difference("ignores --timeout without --sync")
    ids = options.args[:1]
    command = options.args[1:]
    if is_filtered:
        ids = [container.id for container in selection.containers(client, options)]
        command = options.args
    if not ids:
        log("ERRO", "No containers found per filter flags")
        raise WrongArguments

    def one(identifier: str) -> str:
        if is_filtered and not options.quiet and not options.parallel:
            print(f"{identifier}:", flush=True)
        try:
            with doing(f"execing command in container {identifier}{' synchronously' if options.sync else ''}"):
                execute_one = _execute_sync if options.sync else _execute_streamed
                execute_one(client, options, client.container(identifier).id, command)
        except Failure:
            if not options.ignore_errors:
                raise
        return ""

    if not options.parallel:
        return despite_failures(ids, one)
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor() as pool:
        running = {identifier: pool.submit(one, identifier) for identifier in ids}
        return despite_failures(ids, lambda identifier: running[identifier].result())


def _execute_sync(client: Client, options: Options, identifier: str, command: list[str]) -> None:
    request = api_pb2.ExecSyncRequest(container_id=identifier, cmd=command, timeout=options.timeout)
    done = client.call("ExecSync", request, timeout_s=options.timeout + _SYNC_S_MAX)
    if done.exit_code:
        errors = done.stderr.decode(errors="replace")
        raise Failure(f"command '{' '.join(command)}' exited with {done.exit_code}: {errors}")
    # cri-tools prints both streams as lines of its standard output.
    sys.stdout.buffer.write(b"%s\n%s\n" % (done.stdout, done.stderr))
    sys.stdout.flush()


def _execute_streamed(client: Client, options: Options, identifier: str, command: list[str]) -> None:
    request = api_pb2.ExecRequest(
        container_id=identifier,
        cmd=command,
        tty=options.tty,
        stdin=options.interactive,
        stdout=True,
        stderr=not options.tty,
    )
    _converse(client.call("Exec", request).url, options.interactive, options.tty, options.timeout)


def _converse(url: str, has_stdin: bool, has_tty: bool, timeout_s: float = 0.0) -> None:
    from kubette.runtime.crictl import streams

    if has_tty and not has_stdin:
        raise Failure("tty=true must be specified with interactive=true")
    if has_tty and not os.isatty(0):
        raise Failure("input is not a terminal")
    if problem := streams.converse(url, has_stdin=has_stdin, has_tty=has_tty, timeout_s=timeout_s):
        raise Failure(problem)


def attach(client: Client, options: Options) -> str:
    if not options.args:
        raise Failure("ID cannot be empty")
    with doing("attaching running container failed"):
        identifier = client.container(options.args[0]).id
        request = api_pb2.AttachRequest(
            container_id=identifier, tty=options.tty, stdin=options.stdin, stdout=True, stderr=not options.tty
        )
        _converse(client.call("Attach", request).url, options.stdin, options.tty)
    return ""


def port_forward(client: Client, options: Options) -> str:
    from kubette.runtime.crictl import streams

    if len(options.args) < 2:
        raise WrongArguments
    identifier = client.sandbox(options.args[0]).id

    def url_of(port: int) -> str:
        return str(client.call("PortForward", api_pb2.PortForwardRequest(pod_sandbox_id=identifier, port=[port])).url)

    with doing("port forward"):
        pairs = [streams.PortPair.parse(text) for text in options.args[1:]]
        url_of(pairs[0].remote)  # The runtime refuses a stopped pod, and we must not listen for it.
        streams.forward(pairs, url_of)
    return ""
