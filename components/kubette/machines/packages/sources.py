"""Pure: sources.list(5) in its two formats: one source per line in `.list` files, stanzas in `.sources` files."""

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kubette.machines.packages import control_file

_TYPES = ("deb", "deb-src")


class SourcesError(Exception):
    """A line cannot be read; the text is apt's, without its `E: `."""


@dataclass(frozen=True, slots=True)
class Source:
    """One package source. A suite that ends in a slash is a directory with a Packages file of its own ("flat")."""

    uri: str
    suite: str
    components: tuple[str, ...] = ()
    signed_by: str = ""  # paths of keyrings, fingerprints, or a key itself
    trusted: bool = False

    @property
    def name(self) -> str:
        """Return the name that apt prints, which omits the suite `/`."""
        return f"{self.uri.rstrip('/')} {'' if self.suite == '/' else self.suite}"

    @property
    def host(self) -> str:
        return self.uri.partition("://")[2].partition("/")[0].partition(":")[0]

    @property
    def origin(self) -> str:
        """Return the label of upstream's release file and the host: `isv:kubernetes:core:stable:v1.31:pkgs.k8s.io`."""
        path = self.uri.partition("://")[2].partition("/")[2].strip("/").removesuffix("/deb")
        return f"isv:kubernetes:{path.replace('/', '')}:{self.host}"

    @property
    def release_uri(self) -> str:
        """Return the URI of InRelease, the signed list of indexes."""
        folder = self.suite.strip("/") + "/" if self.suite.endswith("/") else f"dists/{self.suite}/"
        return f"{self.uri.rstrip('/')}/{folder.lstrip('/')}InRelease"

    @property
    def index_file(self) -> str:
        """Return the name of its index in /var/lib/apt/lists."""
        return (
            self.release_uri.partition("://")[2].removesuffix("InRelease").replace("_", "%5f").replace("/", "_")
            + "Packages"
        )


def read(text: str, path: str) -> list[Source]:
    """Parse a file of sources in the format that its extension names. Raises SourcesError."""
    return list(_stanzas(text, path) if path.endswith(".sources") else _lines(text, path))


def _lines(text: str, path: str) -> Iterator[Source]:
    """Parse lines of the form `deb [option=value …] URI SUITE COMPONENT…`."""
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split(maxsplit=1)
        if not words:
            continue
        if len(words) == 1:
            raise SourcesError(f"Malformed line {number} in source list {path} (type)")
        kind, rest = words
        if kind not in _TYPES:
            raise SourcesError(f"Type '{kind}' is not known on line {number} in source list {path}")
        malformed = f"Malformed entry {number} in list file {path}"
        options, rest = _options(rest.strip(), malformed)
        try:
            uri, suite, *components = [*shlex.split(rest), "", ""]  # Missing fields are empty.
        except ValueError:
            raise SourcesError(f"{malformed} (URI parse)") from None
        source = _source(uri, suite, tuple(filter(None, components)), options, malformed)
        if kind == "deb":
            yield source


def _options(rest: str, malformed: str) -> tuple[dict[str, str], str]:
    """Return the options in brackets, and the rest of the line."""
    if not rest.startswith("["):
        return {}, rest
    inside, closed, behind = rest[1:].partition("]")
    options = {}
    for word in inside.split():
        name, separator, value = word.partition("=")
        if not separator:
            raise SourcesError(f"{malformed} ([option] not assignment)")
        options[name.lower()] = value.replace(",", " ")
    if not closed:
        raise SourcesError(f"{malformed} ([option] not assignment)")
    if behind and not behind[0].isspace():
        raise SourcesError(f"{malformed} ([option] too short)")
    return options, behind.strip()


def _stanzas(text: str, path: str) -> Iterator[Source]:
    """Parse deb822 stanzas, in which each combination of type, URI and suite is a source."""
    if (line := control_file.first_mistake(text)) is not None:
        raise SourcesError(f"Unable to parse package file {path} ({line})")
    for number, stanza in enumerate(control_file.parse(text), 1):
        fields = {name.lower(): value for name, value in stanza.items()}
        if fields.get("enabled", "").lower() in ("no", "false", "without", "off", "disable", "0"):
            continue
        malformed = f"Malformed entry {number} in sources file {path}"
        types = fields.get("types", "").split()
        uris = fields.get("uris", "").split()
        suites = fields.get("suites", "").split()
        if not types:
            raise SourcesError(f"Malformed stanza {number} in source list {path} (type)")
        for kind in types:
            if kind not in _TYPES:
                raise SourcesError(f"Type '{kind}' is not known on stanza {number} in source list {path}")
            for uri in uris or [""]:
                for suite in suites or [""]:
                    source = _source(uri, suite, tuple(fields.get("components", "").split()), fields, malformed)
                    if kind == "deb":
                        yield source


def _source(uri: str, suite: str, components: tuple[str, ...], options: Mapping[str, str], malformed: str) -> Source:
    if not uri:
        raise SourcesError(f"{malformed} (URI)")
    if ":" not in uri:
        raise SourcesError(f"{malformed} (URI parse)")
    if not suite:
        raise SourcesError(f"{malformed} (Suite)")
    if suite.endswith("/") and components:
        raise SourcesError(f"{malformed} (absolute Suite Component)")
    if not suite.endswith("/") and not components:
        raise SourcesError(f"{malformed} (Component)")
    return Source(
        uri,
        suite,
        components,
        options.get("signed-by", "").strip(),
        options.get("trusted", "").lower() in ("yes", "true", "1"),
    )
