"""Pure: whether etcd keeps its quorum when a machine loses power."""

from collections.abc import Collection, Sequence

TAKES_AWAY = ("stop", "kill", "pause")  # a machine that is rebooted comes back by itself


def refusal(verb: str, machine: str, members: Sequence[str], serving: Collection[str]) -> str:
    """Return why `verb` is refused unless it is forced, or an empty string.

    `members` are the machines of etcd's members, and `serving` are those on which etcd runs now. Nothing is refused if
    the quorum is already lost.
    """
    alive = [name for name in members if name in serving]
    needed = len(members) // 2 + 1
    left = len(alive) - 1
    if verb not in TAKES_AWAY or machine not in alive or left >= needed or len(alive) < needed:
        return ""
    counted = (
        f"{left} of its {len(members)} members would run, and {needed} must"
        if len(members) > 1
        else "this is its only member"
    )
    away = [name for name in members if name not in serving]
    already = f" ({', '.join(away)} {'are' if len(away) > 1 else 'is'} away already)" if away else ""
    return (
        f'cannot {verb} machine "{machine}": etcd would lose its quorum: {counted}{already}; without a '
        "quorum, nothing can be written and the API server stops responding; use --force to do it anyway"
    )
