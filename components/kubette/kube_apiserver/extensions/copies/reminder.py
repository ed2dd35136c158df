"""Pure: the warning with which a copy names itself to whoever changes it.

A copy has its original's names, so `node/server2 cordoned` alone would read as if production had been cordoned.
"""

# These commands report success without a write if nothing is left to do, as in `already cordoned` or `unchanged`.
_CHANGING_COMMANDS = frozenset(
    {
        *("annotate", "apply", "certificate", "cordon", "delete", "drain", "edit", "label", "patch", "replace"),
        *("rollout", "scale", "set", "taint", "uncordon"),
    }
)


def text(name: str) -> str:
    return f'this is kubette\'s copy "{name}", and not the original cluster'


def is_due(is_write: bool, kubectl_command: str) -> bool:
    """Return whether a response gets the warning. kubectl names its command in a header of each request (KEP-859)."""
    words = kubectl_command.split()
    return is_write or (len(words) > 1 and words[1] in _CHANGING_COMMANDS)
