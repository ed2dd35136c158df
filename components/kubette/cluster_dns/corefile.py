"""Pure: the Corefile. Directives that are not known are refused, as CoreDNS refuses plugins it was not built with."""

import shlex
from dataclasses import dataclass, field

_KNOWN = frozenset(
    {
        "errors",
        "health",
        "hosts",
        "ready",
        "kubernetes",
        "log",
        "prometheus",
        "forward",
        "cache",
        "loop",
        "reload",
        "loadbalance",
    }
)


class CorefileError(Exception):
    """The text is not a Corefile this server can run."""


@dataclass(slots=True)
class Directive:
    """One plugin: its arguments and its block, a list of words a line."""

    name: str
    arguments: list[str]
    block: list[list[str]] = field(default_factory=list)

    def option(self, name: str) -> list[str] | None:
        """The words after `name` in the block; None if it is not there."""
        return next((line[1:] for line in self.block if line[0] == name), None)


@dataclass(slots=True)
class Server:
    """One server block, and beside the main one those for zones that other servers answer (stub domains)."""

    zone: str
    port: int
    directives: dict[str, Directive]
    stubs: "list[Server]" = field(default_factory=list)
    forwards: list[Directive] = field(default_factory=list)  # The one plugin that a block may name several times.


def parse(text: str) -> Server:
    """The main block of the file, for the zone "." or that of the cluster, with the others.

    Raises CorefileError with the line.
    """
    servers: list[Server] = []
    current: list[Server] = []  # one block may be for several zones
    directive: Directive | None = None
    for number, raw in enumerate(text.splitlines(), 1):
        try:
            words = shlex.split(raw, comments=True)
        except ValueError as error:
            raise CorefileError(f"Corefile:{number} - Error during parsing: {error}") from None
        if not words:
            continue
        if not current:
            if words[-1] != "{":
                raise CorefileError(
                    f"Corefile:{number} - Error during parsing: Unexpected '{words[-1]}'; expecting '{{'"
                )
            directives: dict[str, Directive] = {}
            current = [Server(*_zone_and_port(word.rstrip(",")), directives) for word in words[:-1]] or [
                Server(".", 53, directives)
            ]
        elif words == ["}"]:
            if directive is not None:
                directive = None
            else:
                servers += current
                current = []
        elif directive is not None:
            directive.block.append(words)
        else:
            opened = words[-1] == "{" and len(words) > 1
            name, *arguments = words[:-1] if opened else words
            if name not in _KNOWN:
                raise CorefileError(f"Corefile:{number} - Error during parsing: Unknown directive '{name}'")
            current[0].directives[name] = Directive(name, arguments)
            if name == "forward":
                for server in current:
                    server.forwards.append(current[0].directives[name])
            directive = current[0].directives[name] if opened else None
    if current or not servers:
        raise CorefileError("Corefile: expected closed server blocks")
    main = next(
        (each for each in servers if "kubernetes" in each.directives),
        next((each for each in servers if each.zone == "."), servers[0]),
    )
    main.stubs = [each for each in servers if each is not main]
    for stub in main.stubs:
        if stub.port != main.port or "forward" not in stub.directives:
            raise CorefileError(
                f"Corefile: the block of {stub.zone}:{stub.port} must forward, and listen on port {main.port} "
                "as the others do"
            )
    return main


def _zone_and_port(word: str) -> tuple[str, int]:
    zone, _, port = word.removeprefix("dns://").rpartition(":")
    return (zone or ".", int(port)) if port.isdecimal() and len(port) <= 5 and word != port else (word, 53)
