"""Pure: cuts the input of iptables-restore into transactions that fit into a netlink socket's default buffer.

iptables-nft sends each table to the kernel as one message. Only the host's root may enlarge the buffer for that, so in
an ordinary user's cluster the rules of a few dozen Services are already too long.

Packets must find working rules between two transactions. So a chain is replaced within one transaction, and before the
chains that jump to it. A chain that is too long for that gets its new rules after the old ones, which are then deleted.
"""

import graphlib
from collections.abc import Iterable, Iterator

# The buffer has 212,992 bytes by default. A rule with a comment and session affinity takes less than 1,200.
LINES_MAX = 160


def split(text: str, saved: str) -> str:
    """Split `text` from `rules.render` into small transactions. `saved` is the current output of iptables-save."""
    present = _tables(saved)
    result = []
    for table, lines in _tables(text).items():
        for transaction in _pack(_steps(lines, present.get(table, []))):
            result += [f"*{table}", *transaction, "COMMIT"]
    return "\n".join(result) + "\n"


def _tables(text: str) -> dict[str, list[str]]:
    tables: dict[str, list[str]] = {}
    lines: list[str] = []
    for line in text.splitlines():
        if line.startswith("*"):
            lines = tables.setdefault(line[1:], [])
        else:
            lines.append(line)
    return tables


def _chains(lines: list[str]) -> dict[str, list[str]]:
    """Return the rules of each chain."""
    chains: dict[str, list[str]] = {line[1:].split()[0]: [] for line in lines if line.startswith(":")}
    for line in lines:
        if line.startswith("-A "):
            chains[line.split()[1]].append(line)
    return chains


def _steps(lines: list[str], present: list[str]) -> Iterator[list[str]]:
    """Yield the groups of lines that must not be split, in the order in which they are written."""
    old = _chains(present)
    new = _chains(lines)
    stale = [line.split()[1] for line in lines if line.startswith("-X ")]
    for chain in stale:
        del new[chain]
    jumps = {chain: _targets(rules) & new.keys() for chain, rules in new.items()}
    for chain in graphlib.TopologicalSorter(jumps).static_order():
        if len(new[chain]) < LINES_MAX:
            yield [_emptied(chain), *new[chain]]
            continue
        if chain not in old:
            yield [_emptied(chain)]
        yield from ([rule] for rule in new[chain])
        yield from ([f"-D {chain} 1"] for _ in old.get(chain, ()))
    # Stale chains jump to each other, so all are emptied before the first is deleted.
    yield from ([_emptied(chain)] for chain in stale)
    yield from ([f"-X {chain}"] for chain in stale)


def _targets(rules: list[str]) -> set[str]:
    return {rule.rpartition(" -j ")[2] for rule in rules}


def _emptied(chain: str) -> str:
    return f":{chain} - [0:0]"


def _pack(steps: Iterable[list[str]]) -> Iterator[list[str]]:
    transaction: list[str] = []
    for step in steps:
        if len(transaction) + len(step) > LINES_MAX:
            yield transaction
            transaction = []
        transaction += step
    yield transaction
