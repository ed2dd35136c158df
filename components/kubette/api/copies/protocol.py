"""Pure: what `kubette up` asks of the importer's process, and what it gets back."""

from typing import TypedDict

SHORTCOMINGS_PATH = "/var/lib/kubette/shortcomings.json"  # on the copy's machine. It lists their rules.


class Request(TypedDict):
    caller: int  # its PID
    inputs: list[str]
    release: str  # It is empty unless the user has chosen one.
    root: str  # the machine's disk
    dataDir: str  # These three describe the machine's etcd.
    member: str
    peerUrl: str


class Report(TypedDict):
    release: str
    account: list[str]
    warnings: list[str]  # the reasons why the copy is not whole
    flags: dict[str, dict[str, str]]  # by component
    schedulers: list[str]  # The scheduler needs a profile for each of these names.
