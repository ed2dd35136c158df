"""The parser of every flag of every program takes an awkward value, or refuses it with its own error.

`tests/component/base/test_awkward_values.py` starts the programs with the values that get past the parsers.
"""

import pytest

from harness.awkward import cases, commands, values
from kubette.component_base.installation import programs
from kubette.stdx import unusable_text

# These follow systemd and runc, or have no table of flags.
_NOT_TRIED = {*programs.OF_INIT, "kubette-catalogue", "kubette-init", "kubette-runc"}
_VALUES = [str(value) for value in (*values.TEXTS, *values.INTEGERS, *values.NUMBERS, *values.DURATIONS)]


def test_every_program_is_tried() -> None:
    assert set(commands.PROGRAMS) == set(commands.MAINS) - _NOT_TRIED


@pytest.mark.slow
@pytest.mark.parametrize("program", commands.PROGRAMS)
def test_no_parser_of_a_flag_fails_with_another_error(program: str) -> None:
    flags = [flag for command in commands.of(program) for flag in command.flags]
    failures = []
    for flag in flags:
        for value in _VALUES:
            try:
                cases.is_refused(flag, value)
            except Exception as error:
                failures.append(f"--{flag.name}={value[:40]!a}: {error!r:.200}")
    assert flags
    assert failures == []


def test_the_field_with_a_nul_is_named() -> None:
    assert unusable_text.nul_problem({"a": [{"b": "c"}, 1, None]}) == ""
    problem = unusable_text.nul_problem({"a": [{"b": "c"}, {"d": "e\0"}]})
    assert problem == "a[1].d: must not contain a NUL character"


def test_an_argument_that_is_not_utf_8_is_blamed_only_for_an_error_of_encoding() -> None:
    words = ["--name=é", "--token=\udcff"]
    error = ExceptionGroup("", [UnicodeError()])
    assert unusable_text.encoding_problem(error, words, {}) == r'cannot use "--token=\xff": it is not valid UTF-8'
    assert unusable_text.encoding_problem(error, words[:1], {}) == ""
    assert unusable_text.encoding_problem(error, [], {"A": "\udcff"}).startswith("cannot use the variable A:")
    assert unusable_text.encoding_problem(KeyError(), words, {}) == ""
