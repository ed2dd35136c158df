"""Pure: CoreDNS's hosts plugin, which serves names that are listed as in /etc/hosts."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from kubette.cluster_dns import names
from kubette.cluster_dns.zone import Answer, Record, addresses

DEFAULT_TTL_S = 3600


class Hosts:
    """Addresses by name. Without `fallthrough`, no other plugin is asked for the names in `zones`."""

    def __init__(self, lines: Iterable[Sequence[str]], zones: Sequence[str] = ("",)) -> None:
        self._zones = zones
        self._names: dict[str, list[str]] = {}
        self._fallthrough: tuple[str, ...] = ()
        self._ttl_s = DEFAULT_TTL_S
        self._has_reverse = True
        for line in lines:
            self._read(line)

    def _read(self, line: Sequence[str]) -> None:
        match line:
            case ["fallthrough", *zones]:
                self._fallthrough = names.zones_of(zones or ["."])
            case ["ttl", seconds]:
                self._ttl_s = int(seconds)
                if not 0 < self._ttl_s <= 65535:
                    raise ValueError("ttl provided is invalid")
            case ["no_reverse"]:
                self._has_reverse = False
            case ["reload", *_]:
                pass
            # Like CoreDNS, drop the zone of an address, and skip a line that does not begin with an address.
            case [first, *hosts] if address := names.canonical_address(first.partition("%")[0]):
                for host in hosts:
                    self._names.setdefault(names.normalize(host), []).append(address)

    def lookup(self, name: str, kind: str) -> Answer | None:
        """Look up a name in the hosts entries. Return None to pass the query to the next plugin."""
        if kind == "PTR":
            return self._reverse(name)
        if names.closest_zone(name, self._zones) is None:
            return None
        if name in self._names:
            records = addresses(name, self._names[name], kind)
            return Answer(True, [replace(record, ttl_s=self._ttl_s) for record in records])
        return Answer(False) if names.closest_zone(name, self._fallthrough) is None else None

    def _reverse(self, name: str) -> Answer | None:
        address = names.address_of(name)
        hosts = [host for host, known in self._names.items() if address in known]
        if not hosts or not self._has_reverse:
            return None
        return Answer(True, [Record(name, "PTR", host, self._ttl_s) for host in hosts])
