"""Pure: the server blocks of a Corefile, and the directives in them."""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from kubette.cluster_dns import corefile_tokens, names
from kubette.cluster_dns.corefile_tokens import CorefileError, File, Importer, Line

DEFAULT_PORT = 53
_KNOWN = frozenset(
    (
        *("autopath", "bind", "bufsize", "cache", "debug", "errors", "file", "forward", "health", "hosts"),
        *("kubernetes", "loadbalance", "log", "loop", "prometheus", "ready", "reload", "rewrite", "root"),
        *("template", "whoami"),
    )
)
_ONLY_IN_COREDNS = frozenset(
    (
        *("acl", "any", "auto", "azure", "cancel", "chaos", "clouddns", "dns64", "dnssec", "dnstap", "erratic"),
        *("etcd", "geoip", "grpc", "grpc_server", "header", "https", "https3", "k8s_external", "local", "metadata"),
        *("minimal", "multisocket", "nomad", "nsid", "on", "pprof", "proxyproto", "quic", "route53", "secondary"),
        *("sign", "timeouts", "tls", "trace", "transfer", "tsig", "view"),
    )
)


def lacking(what: str) -> str:
    """Return the message for a setting that is valid in CoreDNS, and that this server does not have."""
    return f"kubette's DNS server does not have {what}; docs/network.md says how to run the real CoreDNS"


@dataclass(slots=True)
class Directive:
    """One plugin's arguments and block. The block has a list of words for each line."""

    name: str
    arguments: list[str]
    block: list[list[str]] = field(default_factory=list)
    place: str = field(default="Corefile", repr=False, compare=False)

    def option(self, name: str) -> list[str] | None:
        """Return the words after `name` in the block, or None if the option is missing."""
        return next((line[1:] for line in self.block if line[0] == name), None)

    @contextlib.contextmanager
    def reading(self, line: list[str] | None = None) -> Iterator[None]:
        """Add the plugin's name to a ValueError, with the position of the directive or of one line of its block."""
        try:
            yield
        except ValueError as error:
            place = line.place if isinstance(line, Line) else self.place
            raise CorefileError(f"plugin/{self.name}: {corefile_tokens.error_at(place, str(error))}") from error

    def wrong_count(self) -> ValueError:
        return corefile_tokens.wrong_count([self.name, *self.arguments])


@dataclass(frozen=True, slots=True)
class Key:
    """A zone, as `names.normalize` writes it, and the port on which it is served."""

    zone: str
    port: int


@dataclass(slots=True)
class Block:
    keys: list[Key]
    directives: list[Directive]
    place: str = field(repr=False, compare=False)

    def all(self, name: str) -> list[Directive]:
        return [directive for directive in self.directives if directive.name == name]

    def last(self, name: str) -> Directive | None:
        return next(reversed(self.all(name)), None)

    def zones(self, words: Sequence[str] = ()) -> tuple[str, ...]:
        """Return the zones that a directive names, or else those of the block. Raises ValueError."""
        return names.zones_of(words) or tuple(dict.fromkeys(key.zone for key in self.keys))


def _no_files(pattern: str) -> list[File]:
    raise ValueError(f"File to import not found: {pattern}")


def parse_blocks(
    file: File, environment: Mapping[str, str], importer: Importer = _no_files, default_port: int = DEFAULT_PORT
) -> list[Block]:
    """Read the server blocks of a Corefile and of its imports. Raises CorefileError with the file and the line."""
    rest = iter(corefile_tokens.expanded(file, environment, importer))
    blocks = []
    for first in rest:
        words = [] if first == ["{"] else list(first)
        following = next(rest, None) if words else first
        while following is not None and following != ["{"] and words[-1].endswith(","):
            words += following
            following = next(rest, None)
        if first == ["}"]:
            raise first.error("Unexpected '}' because no matching opening brace")
        if following is None:
            body = []
        elif following == ["{"]:
            body = corefile_tokens.block_of(following, rest)
        else:
            body = [following, *rest]  # The only block of a file needs no braces.
        with corefile_tokens.reading(first.place):
            keys = _keys(words or ["."], default_port)
        blocks.append(Block(keys, _directives(body), first.place))
    if not blocks:
        raise corefile_tokens.error_at(f"{file.path}:1", "the file has no server block")
    return blocks


def _keys(words: Sequence[str], default_port: int) -> list[Key]:
    keys = []
    for word in words:
        scheme, _, address = word.removesuffix(",").rpartition("://")
        if scheme not in ("", "dns"):
            raise ValueError(lacking(f"the transport {scheme}://"))
        zone, colon, port = address.rpartition(":")
        if not colon or "/" in port:  # The colons of an IPv6 network are not followed by a port.
            zone = address
            port = str(default_port)
        if not (port.isascii() and port.isdecimal() and len(port) <= 5 and int(port) <= 65535):
            raise ValueError(f'invalid port in "{word}"')
        keys += [Key(each, int(port)) for each in names.zones_of([zone])]
    return keys


def _directives(body: list[Line]) -> list[Directive]:
    directives: list[Directive] = []
    rest = iter(body)
    for line in rest:
        name = line[0]
        if line == ["{"] and directives:
            inside = corefile_tokens.block_of(line, rest)
            directives[-1].block += [each for each in inside if each not in (["{"], ["}"])]
        elif name in _KNOWN:
            directives.append(Directive(name, line[1:], place=line.place))
        elif name in _ONLY_IN_COREDNS:
            raise line.error(lacking(f"the plugin '{name}'"))
        else:
            raise line.error(f"Unknown directive '{name}'")
    return directives
