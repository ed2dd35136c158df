"""The commands on keys and directories."""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

from kubette.etcdctl import exec_command
from kubette.etcdctl.v2.client import BAD_ARGS, ApiError, FailureError, fail
from kubette.etcdctl.v2.command_line import Command, Flag
from kubette.etcdctl.v2.run import Run
from kubette.stdx import go_escapes


def show(run: Run, response: dict[str, Any]) -> None:
    """Print a response in the format asked for."""
    node = response["node"]
    previous = response.get("prevNode")
    if run.output == "simple":
        print(
            node.get("value", "")
            if response["action"] != "delete"
            else f"PrevNode.Value: {(previous or {}).get('value', '')}",
            flush=True,
        )
    elif run.output == "extended":
        print(
            f"Key: {node.get('key', '')}\nCreated-Index: {node.get('createdIndex', 0)}\n"
            f"Modified-Index: {node.get('modifiedIndex', 0)}"
        )
        if previous is not None:
            print(f"PrevNode.Value: {previous.get('value', '')}")
        print(f"TTL: {node.get('ttl', 0)}\nIndex: {response['index']}")
        if response["action"] != "delete":
            print(f"\n{node.get('value', '')}")
        sys.stdout.flush()
    elif run.output == "json":
        print(
            go_escapes.marshal(
                {
                    "action": response["action"],
                    "node": _node(node),
                    "prevNode": _node(previous) if previous is not None else None,
                }
            ),
            flush=True,
        )
    else:
        print("Unsupported output format:", run.output, file=sys.stderr)


def _node(node: dict[str, Any]) -> dict[str, Any]:
    """Return the node with the field order and the zero values of Go's client."""
    shown: dict[str, Any] = {
        "key": node.get("key", ""),
        **({"dir": True} if node.get("dir") else {}),
        "value": node.get("value", ""),
    }
    shown["nodes"] = [_node(each) for each in node["nodes"]] if node.get("nodes") else None
    shown.update(createdIndex=node.get("createdIndex", 0), modifiedIndex=node.get("modifiedIndex", 0))
    for name in ("expiration", "ttl"):
        if name in node:
            shown[name] = node[name]
    return shown


def _asked(
    run: Run,
    method: str,
    key: str,
    form: dict[str, str] | None = None,
    query: dict[str, str] | None = None,
    once: bool = False,
) -> dict[str, Any]:
    try:
        return run.client.keys(method, key, form, query, once=once)
    except ApiError as error:
        fail(error)


def _ttl(run: Run) -> dict[str, str]:
    return {"ttl": str(run.flags["ttl"])} if run.flags["ttl"] > 0 else {}


def _set(run: Run) -> None:
    key = run.key()
    query = {}
    value = run.value()
    if run.flags["swap-with-value"]:
        query["prevValue"] = run.flags["swap-with-value"]
    if run.flags["swap-with-index"]:
        query["prevIndex"] = str(run.flags["swap-with-index"])
    show(run, _asked(run, "PUT", key, {"value": value, **_ttl(run)}, query))


def _mk(run: Run) -> None:
    key = run.key()
    form = {"value": run.value(), **_ttl(run)}
    show(
        run,
        _asked(run, "POST", key, form)
        if run.flags["in-order"]
        else _asked(run, "PUT", key, form, {"prevExist": "false"}, once=True),
    )


def _update(run: Run) -> None:
    key = run.key()
    show(run, _asked(run, "PUT", key, {"value": run.value(), **_ttl(run)}, {"prevExist": "true"}))


def _directory(exists: str) -> Callable[[Run], None]:
    def make(run: Run) -> None:
        query = {"dir": "true", **({"prevExist": exists} if exists else {})}
        response = _asked(run, "PUT", run.key(), _ttl(run), query, once=exists == "false")
        if run.output != "simple":
            show(run, response)

    return make


def _reading(run: Run, recursive: bool) -> dict[str, str]:
    named = {"recursive": recursive, "sorted": run.flags["sort"], "quorum": run.flags["quorum"]}
    return {name: str(value).lower() for name, value in named.items()}


def _get(run: Run) -> None:
    response = _asked(run, "GET", run.key(), query=_reading(run, recursive=False))
    if response["node"].get("dir"):
        raise FailureError(f"{response['node'].get('key', '')}: is a directory")
    show(run, response)


def _ls(run: Run) -> None:
    response = _asked(
        run, "GET", run.args[0] if run.args else "/", query=_reading(run, recursive=run.flags["recursive"])
    )
    if run.output != "simple":
        show(run, response)
        return
    node = response["node"]
    if not node.get("dir"):
        print(node["key"])
    for each in _below(node):
        print(each["key"] + ("/" if each.get("dir") and run.flags["p"] else ""))


def _below(node: dict[str, Any]) -> Iterator[dict[str, Any]]:
    for each in node.get("nodes") or ():
        yield each
        yield from _below(each)


def _rm(run: Run) -> None:
    flags = run.flags
    query = {name: "true" for name in ("dir", "recursive") if flags[name]}
    if flags["with-value"]:
        query["prevValue"] = flags["with-value"]
    if flags["with-index"]:
        query["prevIndex"] = str(flags["with-index"])
    _removed(run, query)


def _removed(run: Run, query: dict[str, str]) -> None:
    response = _asked(run, "DELETE", run.key(), query=query, once=True)
    if not response["node"].get("dir") or run.output != "simple":
        show(run, response)


def _rmdir(run: Run) -> None:
    _removed(run, {"dir": "true"})


def _exit_at_interrupt() -> None:
    """End the process with exit code 0 at SIGINT.

    A handler in Python could miss the signal. It does not run if the main thread enters its long poll first, and its
    exception is lost if it runs inside a finalizer.
    """
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.set_wakeup_fd(writer)
    signal.signal(signal.SIGINT, lambda *_: None)

    def wait() -> None:
        os.read(reader, 1)
        os._exit(0)

    threading.Thread(target=wait, daemon=True).start()


def _changes(run: Run, key: str) -> Iterator[dict[str, Any]]:
    """Yield a key's changes, with one long poll for each, until SIGINT. That is not a failure, here or upstream."""
    _exit_at_interrupt()
    after = run.flags["after-index"]
    index = after + 1 if after > 0 else 0
    while True:
        query = {"wait": "true", "waitIndex": str(index), "recursive": str(run.flags["recursive"]).lower()}
        try:
            response = run.client.keys("GET", key, query=query, forever=True)
        except ApiError as error:
            fail(error)
        index = response["node"]["modifiedIndex"] + 1
        yield response


def _watch(run: Run) -> None:
    for response in _changes(run, run.key()):
        if response["node"].get("dir"):
            continue
        if run.flags["recursive"]:
            print(f"[{response['action']}] {response['node']['key']}")
        show(run, response)
        if not run.flags["forever"]:
            return


def _exec_watch(run: Run) -> None:
    _ = run.client
    args = run.args
    if len(args) < 2:
        fail("key and command to exec required", BAD_ARGS)
    # Without `--` the key comes last, because of the order in which upstream's CLI library leaves the words.
    key, command = (args[0], args[2:]) if "--" in args[1:] else (args[-1], args[:-1])
    for response in _changes(run, key):
        node = response["node"]
        if node.get("dir"):
            print(f"Ignored dir {node['key']} change", file=sys.stderr, flush=True)
            continue
        environment = {
            "ETCD_WATCH_ACTION": response["action"],
            "ETCD_WATCH_MODIFIED_INDEX": str(node["modifiedIndex"]),
            "ETCD_WATCH_KEY": node["key"],
            "ETCD_WATCH_VALUE": node.get("value", ""),
        }
        try:
            process = subprocess.Popen(command, env={**os.environ, **environment}, stdin=subprocess.DEVNULL)
        except OSError as error:
            raise FailureError(exec_command.why_not_begun(command, error)) from error
        # The next change is not kept waiting by this one's command.
        threading.Thread(target=process.wait, daemon=True).start()


_TTL = Flag("ttl", "int", "Delete it after this many seconds. With 0, it stays.", 0)
_SORT = Flag("sort", "bool", "Order the names alphabetically.")
_QUORUM = Flag("quorum, q", "bool", "Read through Raft, so that the result cannot be out of date.")
_AFTER = Flag("after-index", "int", "Begin with the first change after this index, even if it is in the past.", 0)
_SET_TEXT = """The --swap-with flags make the write fail if somebody else has changed the key.

   A value with a leading dash must come after '--':

   $ etcdctl set -- temperature -5"""

COMMANDS = (
    Command(
        "mk",
        "Create a key, and fail if it exists",
        "<key> <value>",
        _mk,
        (
            Flag(
                "in-order",
                "bool",
                "Treat <key> as a directory, and name the new key with a rising number, as for a queue.",
            ),
            _TTL,
        ),
    ),
    Command("mkdir", "Create a directory, and fail if it exists", "<key>", _directory("false"), (_TTL,)),
    Command(
        "rm",
        "Delete a key, or with a flag a directory",
        "<key>",
        _rm,
        (
            Flag("dir", "bool", "Also accept a directory, if nothing is in it."),
            Flag("recursive, r", "bool", "Also accept a directory, and delete all that is in it."),
            Flag("with-value", "string", "Fail unless the key has this value now."),
            Flag("with-index", "int", "Fail unless the key was last changed at this index.", 0),
        ),
    ),
    Command("rmdir", "Delete a directory that has nothing in it, or a key", "<key>", _rmdir),
    Command("get", "Print what a key holds", "<key>", _get, (_SORT, _QUORUM)),
    Command(
        "ls",
        "List what is in a directory",
        "[key]",
        _ls,
        (
            _SORT,
            Flag("recursive, r", "bool", "Descend into the subdirectories too."),
            Flag("p", "bool", "End each directory's name with /, to tell it from a key."),
            _QUORUM,
        ),
    ),
    Command(
        "set",
        "Write a value, and create its key if necessary",
        "<key> <value>",
        _set,
        (
            _TTL,
            Flag("swap-with-value", "string", "Fail unless the key has this value now."),
            Flag("swap-with-index", "int", "Fail unless the key was last changed at this index.", 0),
        ),
        _SET_TEXT,
    ),
    Command("setdir", "Write a directory, with the expiry that --ttl gives", "<key>", _directory(""), (_TTL,)),
    Command("update", "Change a key's value, and fail if the key is missing", "<key> <value>", _update, (_TTL,)),
    Command("updatedir", "Give a directory a new --ttl", "<key> <value>", _directory("true"), (_TTL,)),
    Command(
        "watch",
        "Wait for a key's next change, and print it",
        "<key>",
        _watch,
        (
            Flag("forever, f", "bool", "Go on after the first change, until you interrupt it."),
            _AFTER,
            Flag("recursive, r", "bool", "Also react to changes anywhere below the key."),
        ),
    ),
    Command(
        "exec-watch",
        "Run a command each time a key changes",
        "<key> <command> [args...]",
        _exec_watch,
        (_AFTER, Flag("recursive, r", "bool", "Also react to changes anywhere below the key.")),
    ),
)
