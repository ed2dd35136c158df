"""Maps kind's cluster names to kubette's clusters.

A cluster belongs to this command if its context is `kind-NAME`. Other clusters are invisible here, so that a script's
`kind delete clusters --all` cannot remove them.
"""

import hashlib
import re

from kubette.cli.kind import in_trial
from kubette.cli.kind.options import say
from kubette.cluster import causes
from kubette.cluster.errors import CommandError
from kubette.machines import confinement, layout, spec

_PREFIX = "kind-"
_NAME = "^[a-z0-9.-]+$"
_LENGTH_MAX = 40  # the longest name that kubette allows


def context(name: str) -> str:
    return _PREFIX + name


def own_name(name: str) -> str:
    """Return kubette's name for a new cluster. It differs only if kind's name has dots or is too long."""
    if not re.fullmatch(_NAME, name):
        raise CommandError(f"'{name}' is not a valid cluster name, cluster names must match `{_NAME}`")
    label = name.replace(".", "-").strip("-")
    if len(label) <= _LENGTH_MAX:
        return label
    suffix = "-" + hashlib.sha256(name.encode()).hexdigest()[:6]
    return label[: _LENGTH_MAX - len(suffix)] + suffix


def trial_fork() -> layout.Layout | None:
    """Return the cluster that every name means, if this command runs in a trial of the explorer."""
    root = confinement.fork()
    return layout.Layout(root) if root else None


def clusters() -> dict[str, layout.Layout]:
    """Return the clusters by kind's name for them."""
    if fork := trial_fork():
        return {each.removeprefix(_PREFIX): fork for each in in_trial.contexts(fork) if each.startswith(_PREFIX)}
    for line in causes.unreadable_clusters(layout.home()):
        say(f"WARNING: {line}")
    found = {}
    for cluster_dir in layout.clusters():
        try:
            stored_context = cluster_dir.load().context
        except spec.SpecError:  # It is damaged, or it is being removed.
            continue
        if stored_context.startswith(_PREFIX):
            found[stored_context.removeprefix(_PREFIX)] = cluster_dir
    return found


def find(name: str, complaint: str) -> layout.Layout:
    """Return a cluster, or raise CommandError with the complaint. Each of kind's commands words it differently."""
    cluster_dir = trial_fork() or clusters().get(name)
    if cluster_dir is None:
        causes.check_readable(layout.home() / name)
        raise CommandError(complaint)
    return cluster_dir
