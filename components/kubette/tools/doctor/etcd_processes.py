"""Finds the etcd processes of a machine, with the settings that each really has. This runs on the machine.

A manifest or a unit may have any name, may have changed since the start, and may give its settings in three ways. The
process has the result.
"""

import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kubette.program_options.definitions import command_lines
from kubette.stdx import patience
from kubette.tools.doctor.settings import mapping
from kubette.tools.host_view import read_text

_DEFAULT_URL = "http://localhost:2379"


@dataclass(frozen=True, slots=True)
class Process:
    """One etcd. The keys of `settings` are the names of its flags."""

    pid: int
    settings: Mapping[str, str]

    def client_urls(self) -> list[str]:
        """Return where it listens, and then what it advertises. Its certificate may name only one of them."""
        listening = self.settings.get("listen-client-urls") or _DEFAULT_URL
        listening = listening.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:")
        urls = [*listening.split(","), *self.settings.get("advertise-client-urls", "").split(",")]
        return [url.rstrip("/") for url in dict.fromkeys(urls) if url.startswith("http")]

    def initial_peer_urls(self) -> list[str]:
        """Return its own peer URLs, and those of the members with which it began."""
        others = [pair.partition("=")[2] for pair in self.settings.get("initial-cluster", "").split(",")]
        return [*self.settings.get("initial-advertise-peer-urls", "").split(","), *others]

    def file(self, flag: str) -> str:
        """Return the path at which we see the file that a flag names, or nothing if the flag is not set."""
        path = self.settings.get(flag)
        if not path:
            return ""
        return f"/proc/{self.pid}/root{path}" if os.path.isabs(path) else f"/proc/{self.pid}/cwd/{path}"


def running() -> Iterator[Process]:
    """Yield each etcd in the machine's own network. One in a pod's network is an application."""
    for pid, words in of_program("etcd").items():
        if not _is_in_our_network(pid):
            continue
        variables = dict(each.partition("=")[::2] for each in read_text(f"/proc/{pid}/environ").split("\0"))
        process = Process(pid, command_lines.of_etcd_variables(variables) | command_lines.flags(words))
        # With a configuration file, etcd ignores its flags and variables.
        if configuration := process.file("config-file"):
            process = Process(pid, command_lines.of_etcd_file(mapping(read_text(configuration))))
        yield process


def of_program(program: str) -> dict[int, list[str]]:
    lines = {pid: read_text(f"/proc/{pid}/cmdline").replace("\0", " ").split() for pid in patience.visible_processes()}
    return {pid: words for pid, words in lines.items() if words and os.path.basename(words[0]) == program}


def _is_in_our_network(pid: int) -> bool:
    try:
        return os.path.samefile(f"/proc/{pid}/ns/net", "/proc/self/ns/net")
    except OSError:
        return False  # It has just exited.
