"""Pure: decides which differences in a status a fault is not to blame for.

A status may say which member leads, or how often something was retried. The undisturbed runs often agree on such a
value by chance, and a restart changes it. But a fault can also make the operator lose a write of its status. So a
value may differ, unless it is about health or repeats what the scenario has asked for.
"""

from collections.abc import Mapping

from kubette.explorer.decisions import state
from kubette.explorer.generated import health, signs
from kubette.explorer.generated.scenario import Scenario


def may_vary(scenario: Scenario, path: str, expected: Mapping[str, str], actual: Mapping[str, str]) -> bool:
    """Return whether a field may differ after a fault. The maps have the fields of its object in the two runs."""
    if not path.startswith(".status.") or health.is_worse(path, expected, actual):
        return False
    wanted = expected.get(path)
    if signs.is_stale_error(path, wanted, actual.get(path)):
        return False
    if wanted == f'"{state.CURRENT}"':  # The operator has not caught up with the spec.
        return False
    for step in scenario.steps:
        if any(edit.encoded in (wanted, actual.get(path)) for edit in step or () if edit.encoded):
            return False
    if path in actual:
        return True
    # Only the leader among several members may have a flag. But a whole field or a condition must not get lost.
    field = f".status.{path.split('.')[2]}."
    return state.CONDITIONS not in path and any(other.startswith(field) for other in actual)
