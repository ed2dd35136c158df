"""Reads the setting that lets caveats fail a test. It is a variable, so that it serves tests in every language."""

import os

from kubette.api.caveats import Reason
from kubette.cluster.errors import ClusterError

VARIABLE = "KUBETTE_FAIL_ON_CAVEATS"


def failing_reasons() -> set[str]:
    """Return the reasons that fail a test, from a value such as `true,-StandInImage`. Raises ClusterError."""
    known = [reason.value for reason in Reason]
    words = os.environ.get(VARIABLE, "").replace(",", " ").split()
    for word in words:
        if word not in ("true", "false") and word.removeprefix("-") not in known:
            raise ClusterError(f'cannot read {VARIABLE}: "{word}" is not true, false or one of {", ".join(known)}')
    return {reason for reason in known if ("true" in words or reason in words) and f"-{reason}" not in words}
