"""Tells whether this build of kubette runs a cluster.

The protocols between kubette's processes change freely, so a cluster that another build runs can only be stopped. The
supervisor writes its build into the file that it keeps locked. Builds before 0.3.0 left that file empty.
"""

import functools

from kubette.stdx import package


@functools.cache  # The checkout may move on while this process runs the code that it has loaded.
def own() -> str:
    """Return the version, and after a space the commit if that is known."""
    from kubette.component_base.installation import commit

    return f"{package.VERSION} {commit.find(package.real_directory(), notes_changes=False)}".strip()


def is_own(build: str) -> bool:
    """Return whether a build may be this one. A commit is unknown without git, or in another user's checkout."""
    version, _, commit = build.partition(" ")
    if version != package.VERSION:
        return False
    return not commit or own() in (build, version)
