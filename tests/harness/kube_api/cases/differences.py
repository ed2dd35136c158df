"""The reasons for which our server may respond otherwise than upstream's. A case names one after `kubette differs: `.

Mend a difference if you can. If not, tell users about it in docs/api.md, and add it here.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    """`in_the_manual` is the beginning of the row in docs/api.md that states the difference."""

    reason: str
    in_the_manual: str


KNOWN = {
    "malformed-patch": Difference(
        "A patch that does not fit its type is the client's mistake, so it gets 400 and not 500.",
        "an apply with wrong types, or a malformed strategic patch",
    ),
    "malformed-delete-options": Difference(
        "A body that cannot be decoded is the client's mistake, so it gets 400 and not 500.",
        "DeleteOptions with a wrong type",
    ),
    "unlisted-secret": Difference(
        "An ephemeral container is refused with 403, as every other container is for the same mistake.",
        "an ephemeral container with a Secret that its service account does not list",
    ),
    "repeated-cause": Difference(
        "Upstream checks some fields twice. Its message has each error once, as ours has.",
        "an error that validation finds twice",
    ),
    "newer-release-restart-rules": Difference(
        "Only the release differs. v1.36 has reworded these errors, and we use its words in every release.",
        "too many restart rules or exit codes, or an unknown action, before v1.36",
    ),
    "newer-release-empty-driver": Difference(
        "Only the release differs. v1.35 has dropped the second error, and we give it in no release.",
        "an empty name of a driver before v1.35",
    ),
    "newer-release-resize": Difference(
        "Only the release differs. v1.35 has closed this gap in validation, and we close it in every release.",
        "a resize that adds a resource other than CPU and memory to empty requests or limits, before v1.35",
    ),
}
