"""Pure: who the operator is, among the clients that the undisturbed runs have recorded."""

import collections
from collections.abc import Iterable

from kubette.explorer.decisions.recording import Recording
from kubette.explorer.decisions.reference import Reference
from kubette.stdx import shell_quoting
from kubette.stdx.printable import printable
from kubette.tools.chaos.names import PROGRAM, SERVICE_ACCOUNT


def operators(reference: Reference) -> list[str]:
    """Return the clients that have changed something in every run."""
    return sorted(set.intersection(*map(_writers, reference.runs)))


def announcement(reference: Reference, flag: str) -> str:
    """Say whose requests the trials disturb. With several, say what each writes, and how to choose with the `flag`."""
    found = operators(reference)
    if len(found) == 1:
        return f"The trials disturb the requests of {found[0]}."
    lines = [f"The trials disturb the requests of {len(found)} clients. To test only your operator, pass its flag:"]
    for client in found:
        resources = sorted({write.base for write in reference.runs[0].writes(client)})
        lines.append(f"  {flag}={shell_quoting.quote(client)} (writes {', '.join(resources)})")
    return printable(*lines)


def varying_operators(reference: Reference) -> tuple[str, ...]:
    """Return a pattern for each operator, if some can have another name in the next run.

    The name of a service account varies with a random namespace. Among replicas, the leader varies.
    """
    stable = set(operators(reference))
    unstable = set.union(*map(_writers, reference.runs)) - stable
    patterns = set()
    for client in unstable:
        if client.startswith(SERVICE_ACCOUNT):
            patterns.add(SERVICE_ACCOUNT + reference.masked(client.removeprefix(SERVICE_ACCOUNT)))
    patterns -= unstable
    # Programs that write only in some runs take turns, even if they elect their leader without a Lease.
    for group in [*_contenders(reference.runs), unstable]:
        replicas = sorted(client for client in group if client.startswith(PROGRAM))
        if len(replicas) > 1:
            patterns.add(_shared_beginning(replicas) + "*")
            stable -= group
    return tuple(sorted(stable | patterns)) if patterns else ()


def has_replicas(run: Recording, client: str) -> bool:
    """Return whether several pods or programs of a client compete for one Lease."""
    senders = collections.defaultdict(set)
    for request in run.requests:
        if request.is_election and request.client == client:
            senders[request.object].add(request.sender)
    return any(len(each) > 1 for each in senders.values())


def _shared_beginning(names: list[str]) -> str:
    beginning = names[0]
    while not all(name.startswith(beginning) for name in names):
        beginning = beginning[:-1]
    return beginning


def _writers(run: Recording) -> set[str]:
    return {write.client for write in run.writes()}


def _contenders(runs: Iterable[Recording]) -> list[set[str]]:
    """Return, for each Lease, the clients that have asked for it."""
    contenders = collections.defaultdict(set)
    for run in runs:
        for request in run.requests:
            if request.is_election:
                contenders[request.object].add(request.client)
    return list(contenders.values())
