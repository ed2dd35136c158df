"""Pure: `--profiling`, which every guide to hardening sets to false.

Upstream's programs serve Go's profiles with it; ours have none to serve.
"""

from kubette.component_base.cli import flags
from kubette.component_base.upstream import support


def add_flag(flag_set: flags.FlagSet) -> None:
    flag_set.custom(
        "profiling",
        False,
        _off,
        "Must be false, because kubette has no Go profiles to serve. Hardening guides ask you to set it.",
        kind="bool",
    )


def _off(text: str) -> bool:
    if flags.parse_bool(text):
        raise ValueError(support.refusal("there is no Go runtime to profile"))
    return False
