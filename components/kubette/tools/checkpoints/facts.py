"""Pure: compares what was true of a machine at a checkpoint with what is true now.

A fact is a thing, such as `file /etc/hosts` or `mount /mnt`, and a text that changes whenever the thing does.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from kubette.machines import spec
from kubette.machines.gateway.local_path import settings

Facts = Mapping[str, str]

FILE = "file "
PROCESS = "process "
SYSCTL = "sysctl "
POD_BRIDGE = "cni0"
PODS = "/var/lib/kubelet/pods"
VOLUMES = settings.BASE
HOME = r"(/root|/home/[^/]+)"
IN_EMPTY_DIR = re.compile(rf"{PODS}/[^/]+/volumes/kubernetes\.io~empty-dir/[^/]+/")
DESK = ("/root", "/home", "/tmp", "/var/tmp")  # A learner keeps their own files here.
# Logins leave these elsewhere. vim keeps a swap file beside every file that is open.
_OF_LOGINS = re.compile(r"/run/(sudo-tickets|screen|user|utmp)(/.*)?|/var/log/([bw]tmp|lastlog)|.*/\.[^/]+\.sw[a-p]")
_OWNERS = f"{PODS}|{VOLUMES}|{spec.SHARED_VOLUMES}"  # Each entry of these directories is a pod or a volume.
# The kubelet and the runtime make files here for each pod, and remove them with it.
_OF_PODS = re.compile(
    rf"{FILE}({_OWNERS}|/var/lib/containerd|/var/lib/cni|/run/containerd|/run/netns|/var/log/pods)(/|$)"
)
# They make these for a machine's first pod, and keep them. What belongs to one container has its ID in the path.
_KEPT = re.compile(
    rf"{FILE}(/var/lib/cni(/networks(/[^/]+)?)?|/run/netns|/var/log/pods|{PODS})$"
    rf"|{FILE}(/var/lib|/run)/containerd/(?!.*[0-9a-f]{{64}})"
    rf"|(interface|address \S+ dev|route \S+ table \d+ proto kernel dev) {POD_BRIDGE}$"
    rf"|{FILE}{HOME}/\.kube$"  # kubectl makes it for its cache.
    # A sysctl appears with an interface, which has a fact of its own, or when the host loads a kernel module.
    rf"|{SYSCTL}"
)
_CONTAINER_DIRECTORY = re.compile(r".*?/[0-9a-f]{64}")
# These change when a sandbox or a container stops, a moment before the kubelet removes it.
_RUNTIME_STATE = re.compile(rf"{FILE}(/var/lib/containerd/.*/[0-9a-f]{{64}}/status$|/run/containerd/.*/sandboxes/)")
_TERMINATION_LOG = re.compile(rf"{FILE}{PODS}/[^/]+/containers/")


class Difference(NamedTuple):
    """One changed fact. With `may_pass`, it could be the trace of a pod or a Service that is being removed."""

    text: str
    may_pass: bool


def is_below(path: str, tops: Iterable[str]) -> bool:
    return any(path == top or path.startswith(f"{top}/") for top in tops)


def is_on_desk(path: str) -> bool:
    return is_below(path, DESK) or bool(_OF_LOGINS.fullmatch(path))


def differences(before: Facts, after: Facts, spares: Callable[[str], bool] = lambda _: False) -> Iterator[Difference]:
    for thing, state in before.items():
        if after.get(thing) == state or spares(thing):
            continue
        may_pass = not thing.startswith((FILE, PROCESS)) or bool(_RUNTIME_STATE.match(thing))
        if thing in after:
            yield Difference(f"{thing} has changed", may_pass)
        elif not _was_collected(thing, after):
            yield Difference(f"{thing} is gone", may_pass)
    for thing in after:
        if thing not in before and not _KEPT.match(thing) and not spares(thing):
            yield Difference(f"{thing} is new", _may_be_removed(thing, before))


def _was_collected(thing: str, after: Facts) -> bool:
    """Return whether this went with an ended container, which the kubelet may remove at any time. The end of a running
    container shows in its process instead.
    """
    container = _CONTAINER_DIRECTORY.match(thing) if _OF_PODS.match(thing) else None
    return bool(_TERMINATION_LOG.match(thing)) or (container is not None and container[0] not in after)


def _may_be_removed(thing: str, before: Facts) -> bool:
    """Return whether a new thing may yet be removed. A file must belong to a new pod, container or volume for that."""
    if not thing.startswith(FILE):
        return True
    if not _OF_PODS.match(thing):
        return False
    owner = _CONTAINER_DIRECTORY.match(thing) or re.match(rf"{FILE}({_OWNERS})/[^/]+", thing)
    return owner is None or owner[0] not in before


def names_in(directory: str, facts: Facts) -> set[str]:
    """Return the entries that a directory had."""
    prefix = f"{FILE}{directory}/"
    return {thing.removeprefix(prefix).partition("/")[0] for thing in facts if thing.startswith(prefix)}
