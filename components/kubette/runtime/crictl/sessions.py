"""`crictl exec`, `attach` and `port-forward`. The streams themselves are in `streams.py`."""

import sys

from kubette.cri import api_pb2
from kubette.runtime.crictl import selection
from kubette.runtime.crictl.client import Client, Failure, for_each
from kubette.runtime.crictl_options import Options

_FILTERS = frozenset({"image", "label", "last", "latest", "name", "pod", "state"})
_SYNC_S_MAX = 3600.0


def execute(client: Client, options: Options) -> str:
    is_filtered = not _FILTERS.isdisjoint(options.changed)
    if len(options.args) < (1 if is_filtered else 2):
        raise Failure("ID and command are required")
    if is_filtered:
        ids = [container.id for container in selection.containers(client, options)]
        command = options.args
        if not ids:
            raise Failure("No containers found per filter flags")
    else:
        ids = [client.container(options.args[0]).id]
        command = options.args[1:]

    def one(identifier: str) -> str:
        if is_filtered and not options.quiet and not options.parallel:
            print(f"{identifier}:", flush=True)
        try:
            (_execute_sync if options.sync else _execute_streamed)(client, options, identifier, command)
        except Failure:
            if not options.ignore_errors:
                raise
        return ""

    if options.parallel:
        from concurrent.futures import ThreadPoolExecutor

        with ThreadPoolExecutor() as pool:
            return "".join(pool.map(one, ids))
    return for_each(ids, one, "execing command in container(s) failed")


def _execute_sync(client: Client, options: Options, identifier: str, command: list[str]) -> None:
    request = api_pb2.ExecSyncRequest(container_id=identifier, cmd=command, timeout=options.timeout)
    done = client.call("ExecSync", request, timeout_s=options.timeout + _SYNC_S_MAX)
    sys.stdout.buffer.write(done.stdout)
    sys.stderr.buffer.write(done.stderr)
    sys.stdout.flush()
    if done.exit_code:
        raise Failure(f"execing command in container synchronously: command terminated with exit code {done.exit_code}")


def _execute_streamed(client: Client, options: Options, identifier: str, command: list[str]) -> None:
    from kubette.runtime.crictl import streams

    request = api_pb2.ExecRequest(
        container_id=identifier,
        cmd=command,
        tty=options.tty,
        stdin=options.interactive,
        stdout=True,
        stderr=not options.tty,
    )
    url = client.call("Exec", request).url
    if problem := streams.converse(url, has_stdin=options.interactive, has_tty=options.tty, timeout_s=options.timeout):
        raise Failure(f"execing command in container: {problem}")


def attach(client: Client, options: Options) -> str:
    from kubette.runtime.crictl import streams

    identifier = client.container(next(iter(options.args), "")).id
    request = api_pb2.AttachRequest(
        container_id=identifier, tty=options.tty, stdin=options.stdin, stdout=True, stderr=not options.tty
    )
    if problem := streams.converse(client.call("Attach", request).url, has_stdin=options.stdin, has_tty=options.tty):
        raise Failure(f"attaching running container failed: {problem}")
    return ""


def port_forward(client: Client, options: Options) -> str:
    from kubette.runtime.crictl import streams

    if len(options.args) < 2:
        raise Failure("the arguments must be: POD-ID [LOCAL_PORT:]REMOTE_PORT")
    identifier = client.sandbox(options.args[0]).id

    def url_of(port: int) -> str:
        return str(client.call("PortForward", api_pb2.PortForwardRequest(pod_sandbox_id=identifier, port=[port])).url)

    streams.forward([streams.PortPair.parse(text) for text in options.args[1:]], url_of)
    return ""
