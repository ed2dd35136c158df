"""Pure: the explorer's flags. Every start of pytest imports this module, so it imports ours only late."""

from collections.abc import Callable, Mapping

HELP = {
    "budget": "Begin no trial after this time. The default is 15m.",
    "seed": "Order equally likely trials by this number. The default is 0.",
    "accept": "Accept the differences that match this pattern, such as 'Widget * .status.retries'.",
    "replay": "Run only this trial, as a finding prints it.",
    "client": "Disturb only this client, such as serviceaccount/NAMESPACE/NAME. The default is all that write.",
    "faults": "Try only these faults, out of kill,pause,fail,delay,hide,stale.",
    "max-findings": "Stop after this many findings.",
    "runs": "Learn from this many undisturbed runs. The default is 3.",
    "settle": "Consider the cluster settled after this long without a change. The default is 6s.",
    "patience": "Give the operator this long to repair a difference. The default is 70s.",
    "jobs": (
        "Run this many trials at once, each in a cluster of its own. "
        "The default is two for each core, or three with a sample, up to 8."
    ),
    "resume": "Go on where the last search has ended, and keep its results and findings.",
}
REPORT_DIR = "explore-report"
SWITCHES = ("resume",)
REPEATABLE = ("accept", "replay", "client", "faults")
_OF_VERDICT = ("accept", "runs", "settle", "patience")


def given(value_of: Callable[[str], object]) -> dict[str, object]:
    """Return the flags that are set, by the names of the settings."""
    names = [name.replace("-", "_") for name in HELP]
    return {name: value_of(name) for name in names if value_of(name)}


def replaying(prefix: str, values: Mapping[str, object], trial: str) -> str:
    """Return the flags that replay a trial, together with those that have affected its verdict."""
    from kubette.stdx import shell_quoting

    flags = []
    for name in _OF_VERDICT:
        value = values.get(name, [])
        flags += [(name, str(each)) for each in (value if isinstance(value, list) else [value])]
    return " ".join(f"{prefix}{name}={shell_quoting.quote(text)}" for name, text in [*flags, ("replay", trial)])
