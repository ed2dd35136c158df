"""The command line as pflag reads it: letters that stand together, and numbers."""

import re
from typing import Any

import pytest

from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.etcdctl.v2 import command_line
from kubette.program_options.etcd import flag_table
from kubette.program_options.kube_scheduler import options as scheduler_options


def parsed(*words: str) -> Any:
    flags = FlagSet("crictl", "", positional=True)
    flags.bool("all", False, "", shorthand="a")
    flags.bool("quiet", False, "", shorthand="q")
    flags.string("output", "", "", shorthand="o")
    return flags.parse(list(words))


def test_letters_of_switches_may_stand_together() -> None:
    options = parsed("-aq", "ps")
    assert (options.all, options.quiet, options.args) == (True, True, ["ps"])


def test_what_follows_the_letter_of_a_value_is_the_value() -> None:
    assert parsed("-ojson").output == parsed("-qojson").output == parsed("-o", "json").output == "json"


def test_a_letter_that_is_none_is_refused_where_it_stands() -> None:
    with pytest.raises(FlagError, match="unknown shorthand flag: 'x'"):
        parsed("-ax")


# Go's strconv.ParseInt has given each of these results.
INTEGERS = {
    "+7": 7, "010": 8, "0o17": 15, "0x_1F": 31, "-0b11": -3, "1_000": 1000, "0_7": 7, "-9223372036854775808": -(2**63),
    **dict.fromkeys(["", "-", "0x", "08", "_1", "1_", "1__0", "0x__1", " 1", "²", "٣", "+-1"], "invalid syntax"),
    **dict.fromkeys(["9223372036854775808", "99999999999999999999x", "9" * 5000], "value out of range"),
}  # fmt: skip


@pytest.mark.parametrize(("text", "result"), INTEGERS.items(), ids=[text[:22] for text in INTEGERS])
def test_an_integer_is_read_like_a_go_literal(text: str, result: int | str) -> None:
    flags = FlagSet("program", "")
    flags.int("count")
    if isinstance(result, int):
        assert flags.parse([f"--count={text}"]).count == result
    else:
        with pytest.raises(FlagError, match=re.escape(f'strconv.ParseInt: parsing "{text}": {result}')):
            flags.parse([f"--count={text}"])


@pytest.mark.parametrize(
    ("word", "complaint"),
    [
        ('--secure-port="1"', r'strconv.ParseInt: parsing "\"1\"": invalid syntax'),
        ("--v=0x1", 'strconv.ParseUint: parsing "0x1": invalid syntax'),
        ("--v=2147483648", 'strconv.ParseUint: parsing "2147483648": value out of range'),
        ("--vmodule=a=-1", 'parsing verbosity in "a=-1": strconv.ParseUint: parsing "-1": invalid syntax'),
    ],
)
def test_a_component_refuses_a_number_in_upstreams_words(word: str, complaint: str) -> None:
    with pytest.raises(FlagError, match=re.escape(complaint)):
        scheduler_options.flag_set().parse([word])


def test_etcd_reads_numbers_as_gos_flag_package_does() -> None:
    assert flag_table.flag_set().parse(["--max-concurrent-streams=0x10"]).max_concurrent_streams == 16
    with pytest.raises(FlagError, match="for flag -snapshot-count: value out of range"):
        flag_table.flag_set().parse([f"--snapshot-count={2**64}"])


def test_etcdctl_v2_reads_numbers_as_gos_flag_package_does() -> None:
    ttl = [command_line.Flag("ttl", "int", "")]
    assert command_line.parse(["--ttl=010"], ttl)["ttl"] == 8
    for text, cause in {" 1": "parse error", "5%": "parse error", str(2**63): "value out of range"}.items():
        with pytest.raises(command_line.UsageError, match=f'invalid value "{text}" for flag -ttl: {cause}'):
            command_line.parse([f"--ttl={text}"], ttl)
