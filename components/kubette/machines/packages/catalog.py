"""Pure: the offered and the installed versions of a machine's packages, like apt's package cache."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from kubette.machines.packages import debian_version, dpkg_status
from kubette.machines.packages.control_file import Stanza
from kubette.machines.packages.sources import Source

STATUS_FILE = "/var/lib/dpkg/status"


@dataclass(frozen=True, slots=True)
class Offer:
    """One version of a package, and the sources that have it (none when it is only installed)."""

    stanza: Stanza
    sources: tuple[Source, ...]

    @property
    def version(self) -> str:
        return self.stanza["Version"]

    @property
    def origin(self) -> str:
        """Return `LABEL:HOST [ARCHITECTURE]` for the sources, which is how apt names the origin of a version."""
        return f"{', '.join(source.origin for source in self.sources)} [{self.stanza['Architecture']}]"


class Catalog:
    """The versions of all packages that a machine knows of."""

    def __init__(self, indexes: Iterable[tuple[Source, list[Stanza]]], status: Mapping[str, Stanza]) -> None:
        self.indexes = list(indexes)
        self.installed = {name: stanza for name, stanza in status.items() if dpkg_status.is_installed(stanza)}
        found: dict[str, dict[str, Offer]] = {}
        for source, stanzas in self.indexes:
            for stanza in stanzas:
                versions = found.setdefault(stanza["Package"], {})
                before = versions.get(stanza["Version"])
                versions[stanza["Version"]] = Offer(stanza, (*(before.sources if before else ()), source))
        for name, stanza in self.installed.items():
            found.setdefault(name, {}).setdefault(stanza["Version"], Offer(stanza, ()))
        self._offers = {
            name: sorted(versions.values(), key=lambda offer: debian_version.key(offer.version), reverse=True)
            for name, versions in found.items()
        }

    @property
    def names(self) -> list[str]:
        return sorted(self._offers)

    def offers(self, name: str) -> list[Offer]:
        """Return every version, the newest first."""
        return self._offers.get(name, [])

    def provider(self, name: str) -> str:
        """Return the installed package that provides a virtual one, or else the name itself."""
        if name not in self._offers:
            for package, stanza in self.installed.items():
                if name in stanza.get("Provides", "").replace(",", " ").split():
                    return package
        return name

    def candidate(self, name: str) -> Offer:
        """Return the newest version, which `install` takes by default. It may be the installed one."""
        return self._offers[name][0]

    def installed_version(self, name: str) -> str:
        """Return the installed version, or an empty string."""
        return self.installed[name]["Version"] if name in self.installed else ""

    def is_held(self, name: str) -> bool:
        return name in self.installed and dpkg_status.is_held(self.installed[name])

    def upgradable(self) -> list[str]:
        return [name for name in sorted(self.installed) if self.candidate(name).version != self.installed_version(name)]
