"""What `scripts/bench commands` times, and the order of its table."""

from benchmarks import commands, seeded_objects, typed_commands
from kubette.cli.__main__ import COMMANDS


def test_each_command_of_kubette_is_timed_or_left_out_with_a_reason() -> None:
    scripts = "\n".join(typed.script for typed in typed_commands.ALL) + "\n"
    untimed = {name for name in COMMANDS if f"kubette {name} " not in scripts.replace("\n", " ")}
    assert untimed == set(typed_commands.LEFT_OUT), "Add the command to scripts/benchmarks/typed_commands.py."


def test_the_table_begins_with_the_worst_gap() -> None:
    rows = {
        "close to the real one": {("ours", 2): 1.0, ("ours", 20): 3.0, ("real", 20): 2.5},
        "without a real one": {("ours", 2): 0.1, ("ours", 20): 0.9},
    }
    assert commands.lines(rows, (2, 20)) == [
        ["", "2 objects", "20 objects", "real", "ours ÷ real"],
        ["without a real one", "100 ms", "900 ms", "-", ""],
        ["close to the real one", "1.00 s", "3.00 s", "2.50 s", "1.20"],
    ]


def test_only_the_seed_decides_the_objects() -> None:
    assert list(seeded_objects.objects(20, 1)) == list(seeded_objects.objects(20, 1))
    assert list(seeded_objects.objects(20, 1)) != list(seeded_objects.objects(20, 2))
