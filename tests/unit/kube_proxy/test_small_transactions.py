"""Rules that are too long for one transaction are written in several, and packets find working rules between them."""

import pytest

from kubette.kube_proxy.small_transactions import LINES_MAX, split


def services(names):
    """Return the rules of each chain."""
    chains = {"KUBE-SERVICES": [f"-A KUBE-SERVICES -j KUBE-SVC-{name}" for name in names]}
    for name in names:
        chains[f"KUBE-SVC-{name}"] = [f"-A KUBE-SVC-{name} -j KUBE-SEP-{name}"]
        chains[f"KUBE-SEP-{name}"] = [f"-A KUBE-SEP-{name} -j DNAT"]
    return chains


def table(chains, stale=()):
    lines = ["*nat", *(f":{chain} - [0:0]" for chain in [*chains, *stale])]
    for rules in chains.values():
        lines += rules
    return "\n".join([*lines, *(f"-X {chain}" for chain in stale), "COMMIT"])


def restore(chains, lines):
    for line in lines:
        match line.split():
            case ["-A", chain, *_]:
                chains[chain].append(line)
            case ["-D", chain, "1"]:
                del chains[chain][0]
            case ["-X", chain]:
                assert chains.pop(chain) == []
            case [declared, *_]:
                chains[declared.removeprefix(":")] = []


@pytest.mark.parametrize("count", [2, LINES_MAX - 1, LINES_MAX, 2 * LINES_MAX])
@pytest.mark.parametrize("is_first", [True, False])
def test_a_service_that_stays_is_reachable_after_every_transaction(count, is_first):
    chains = {} if is_first else services(range(count))
    wanted = services(range(count // 2, count // 2 + count))
    staying = set(chains.get("KUBE-SERVICES", ())) & set(wanted["KUBE-SERVICES"])
    stale = [chain for chain in chains if chain not in wanted]
    *transactions, rest = split(table(wanted, stale), table(chains)).split("COMMIT\n")
    for transaction in transactions:
        heading, *lines = transaction.splitlines()
        assert heading == "*nat"
        assert len(lines) <= LINES_MAX
        restore(chains, lines)
        assert staying <= set(chains.get("KUBE-SERVICES", ()))
        targets = {rule.split()[-1] for rules in chains.values() for rule in rules}
        assert targets <= {*chains, "DNAT"}
    assert (chains, rest) == (wanted, "")
