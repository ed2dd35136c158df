"""Tells a machine's programs that their cluster is a copy of another one (`kubette up --from`).

The marker lies in the machine's read-only directory of replacement programs. The host writes it at each start, so no
edit of a unit or a file on the machine can turn a copy into a cluster that runs pods or calls webhooks.
It holds the copy's name, which a fork must not inherit with its disks.
"""

import json
import sys
from typing import Any

from kubette.component_base.installation import replacement
from kubette.component_base.run import StartupError
from kubette.stdx import system_errors

NAME = "copy"


def is_set() -> bool:
    return (replacement.DIRECTORY / NAME).exists()


def cluster_name() -> str:
    return (replacement.DIRECTORY / NAME).read_text()


def exit_if_set(program: str) -> None:
    """End a program that would run a copy's pods, or route their traffic."""
    if is_set():
        sys.exit(f"{program}: this cluster is a copy of another one, and runs none of its pods")


def read(path: str) -> Any:
    """Return the record of the copy's original. Raises StartupError."""
    try:
        with open(path, "rb") as file:
            return json.load(file)
    except OSError as error:
        raise StartupError(f"cannot read {path}: {system_errors.cause(error)}") from None
    except ValueError as error:
        raise StartupError(f"cannot read {path}: {error}") from None
