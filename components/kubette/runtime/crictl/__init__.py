"""`crictl`: the node's tool for pods, containers and images, with the commands, flags and tables of cri-tools."""

from kubette.runtime.crictl.client import Client, Failure
from kubette.runtime.crictl.commands import ALIASES, COMMANDS
from kubette.runtime.crictl.output import ID_DIGITS, age, size, table
from kubette.runtime.crictl.program import USAGE, main
from kubette.runtime.crictl.settings import GlobalOptions

__all__ = [
    "ALIASES",
    "COMMANDS",
    "ID_DIGITS",
    "USAGE",
    "Client",
    "Failure",
    "GlobalOptions",
    "age",
    "main",
    "size",
    "table",
]
