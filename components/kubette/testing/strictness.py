"""Decides which caveats fail a test. The setting is a variable, so that it serves tests in every language."""

import os

from kubette.api.caveats import Reason
from kubette.cluster.errors import ClusterError

VARIABLE = "KUBETTE_FAIL_ON_CAVEATS"
EXPLANATION = f"This is a failure. {VARIABLE} chooses the caveats that fail a test."


def choice() -> list[str]:
    """Return the words of a value such as `true,-StandInImage`. Raises ClusterError."""
    known = [reason.value for reason in Reason]
    words = os.environ.get(VARIABLE, "").replace(",", " ").split()
    for word in words:
        if word not in ("true", "false") and word.removeprefix("-") not in known:
            raise ClusterError(f'cannot read {VARIABLE}: "{word}" is not true, false or one of {", ".join(known)}')
    return words


def failing_reasons(words: list[str], is_offline: bool) -> set[str]:
    """Return the reasons that fail a test on a cluster. If the words only exclude some, the defaults apply.

    By default, a test must not pass without the image or the policy that it is about. To be offline is to ask for
    stand-ins.
    """
    selected = {word for word in words if not word.startswith("-")}
    if not selected:
        selected = {Reason.NETWORK_POLICY} if is_offline else {Reason.NETWORK_POLICY, Reason.STAND_IN}
    return {one.value for one in Reason if ("true" in selected or one in selected) and f"-{one}" not in words}
