"""Pure: the output of `kubectl cluster-info dump` (upstream: kubectl/pkg/cmd/clusterinfo/clusterinfo_dump.go).

It is a NodeList, and then for each namespace seven lists from an EventList to a PodList, and the logs of those pods.
"""

import re
from collections.abc import Sequence

from kubette.importer.reading.documents import Document, TextError

_START = b"==== START logs for container "
_HEADING = re.compile(rb"==== START (logs for container \S+ of pod (\S+) ====)")


def without_logs(text: bytes) -> tuple[bytes, str]:
    """Return the text with empty lines in place of the logs, and the pod of the last log. Raises TextError."""
    parts = []
    done = 0
    pod = b""
    at = text.find(_START)
    while at >= 0:
        heading = _HEADING.match(text, at)
        if at and text[at - 1] != ord("\n"):  # An object quotes such a line.
            at = text.find(_START, at + 1)
            continue
        # A log need not end with a line feed, so its closing line may begin anywhere.
        end = text.find(b"==== END " + heading[1], at) if heading else -1
        if heading is None or end < 0:
            raise TextError("the dump is cut off in the log of a container")
        end += len(b"==== END " + heading[1])
        parts += [text[done:at], b"\n" * text.count(b"\n", at, end)]
        done = end
        pod = heading[2]
        at = text.find(_START, end)
    if not parts:
        return text, ""
    return b"".join([*parts, text[done:]]), pod.decode(errors="replace")


def is_dump(list_kinds: set[str]) -> bool:
    """Return whether an input has a dump's lists, in one file or in a directory. `kubectl get` prints only `List`."""
    return {"NodeList", "EventList", "ReplicationControllerList", "PodList"} <= list_kinds


def check_whole(found: Sequence[Document], last_logged_pod: str) -> None:
    """Raise TextError if a file begins like a dump, and ends early. A cut between two namespaces leaves no trace."""
    kinds = [document.head.kind for document in found]
    if kinds[:2] != ["NodeList", "EventList"]:
        return
    if kinds.count("EventList") > kinds.count("PodList"):
        raise TextError("the dump is cut off: its last namespace has no list of pods")
    pods = found[-1].items if kinds[-1] == "PodList" else None
    # People remove the logs from a dump, so they are demanded only if there are any.
    if pods and last_logged_pod and last_logged_pod != f"{pods[-1].namespace}/{pods[-1].name}":
        raise TextError("the dump is cut off: the logs of its last pods are missing")
