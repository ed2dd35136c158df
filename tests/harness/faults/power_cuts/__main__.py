"""Compares a range of seeds, and shortens each sequence that ext4 cannot explain. The arguments are FIRST and COUNT."""

import collections
import itertools
import sys

from harness.faults.power_cuts import comparison, operations
from harness.faults.power_cuts.comparison import Verdict


def shortened(bench, sequence):
    for number in reversed(range(len(sequence))):
        shorter = sequence[:number] + sequence[number + 1 :]
        if bench.judge(shorter)[0] is Verdict.UNREACHABLE:
            sequence = shorter
    return sequence


def in_short(entry):
    if entry is None:
        return "nothing"
    attributes, data = entry
    runs = [f"{len(list(run))}×{bytes([byte])!r}" for byte, run in itertools.groupby(data)]
    return f"{attributes} {' '.join(runs)}"


def compare(bench, seeds):
    verdicts = collections.Counter()
    for seed in seeds:
        sequence = operations.generate(seed)
        verdict = bench.judge(sequence)[0]
        verdicts[verdict] += 1
        if verdict is Verdict.UNREACHABLE:
            sequence = shortened(bench, sequence)
            print(f"seed {seed}: {sequence}")
            for name, (ours, theirs) in bench.judge(sequence)[1].items():
                print(f"  {name}: we leave {in_short(ours)}, and ext4 {in_short(theirs)}", flush=True)
    return verdicts


def main(first, count):
    with comparison.bench() as bench:
        verdicts = compare(bench, range(first, first + count))
    for verdict in Verdict:
        print(f"{verdicts[verdict]} {verdict}")
    return bool(verdicts[Verdict.UNREACHABLE])


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
