"""Addresses of pods: upstream's host-local plugin, its files included.

`<directory>/<address>` holds the sandbox that owns the address and its interface; `last_reserved_ip.0` makes allocation
go round robin, so that an address is not handed to the next pod while others still remember the last. The files survive
restarts and reboots; a reservation ends with its release.
"""

import ipaddress
import os
from pathlib import Path

from kubette.runtime.errors import CriError
from kubette.stdx import ip_family


class HostLocal:
    """Reservations in one subnet. The first address is the gateway's."""

    def __init__(self, directory: Path, subnet: str, range_index: int = 0) -> None:
        self._range_index = range_index
        self._last_file = directory / f"last_reserved_ip.{range_index}"
        self.family = ip_family.of(subnet)
        self._directory = directory
        self.subnet = ipaddress.ip_network(subnet)
        self.gateway = str(self.subnet.network_address + 1)

    def reserve(self, owner: str) -> str:
        """Return the address that `owner` has, or reserve one. Raises CriError if none is free."""
        self._directory.mkdir(parents=True, exist_ok=True)
        held = self.held(owner)
        if held:
            return held
        first = int(self.subnet.network_address) + 2
        last = int(self.subnet.broadcast_address) - 1
        start = self._last() + 1
        # The pods of a plugin that has been removed may still hold addresses of this subnet.
        taken = {path.name for path in self._directory.parent.glob("*/*") if path.is_file()}
        for offset in range(last - first + 1):
            number = first + (start - first + offset) % (last - first + 1)
            address = ip_family.unpacked(number.to_bytes(self.family.size))
            if address in taken:
                continue
            try:
                # Exclusive creation is the reservation.
                fd = os.open(self._directory / address, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644)
            except FileExistsError:
                continue
            with os.fdopen(fd, "w") as file:
                file.write(f"{owner}\neth0")
            self._last_file.write_text(address)
            return address
        raise CriError(
            "UNKNOWN",
            (
                f"failed to allocate for range {self._range_index}: no IP addresses available in range set: "
                f"{self.gateway}-{self.subnet[-2]}"
            ),
        )

    def _last(self) -> int:
        try:
            address = ipaddress.ip_address(self._last_file.read_text().strip())
        except (OSError, ValueError):
            return int(self.subnet.network_address) + 1
        return int(address) if address in self.subnet else int(self.subnet.network_address) + 1

    def held(self, owner: str) -> str:
        """Return the address that `owner` holds, or an empty string."""
        return next((address for address, who in self._reservations() if who == owner), "")

    def release(self, owner: str) -> None:
        """Release the addresses that `owner` holds."""
        for address, who in self._reservations():
            if who == owner:
                (self._directory / address).unlink(missing_ok=True)

    def owners(self) -> set[str]:
        return {who for _, who in self._reservations()}

    def _reservations(self) -> list[tuple[str, str]]:
        if not os.path.isdir(self._directory):
            return []
        found = []
        for path in self._directory.iterdir():
            if path.name[:1] in "0123456789abcdef" and ip_family.of(path.name) == self.family:
                try:
                    found.append((path.name, path.read_text().partition("\n")[0]))
                except OSError:
                    continue
        return found


def show_reservations(source: Path, target: Path) -> None:
    """Keep another network's host-local from handing out the addresses that are reserved in `source`.

    The reservations are links, so that a later call can tell them from that network's own, and remove the ended ones.
    """
    for path in target.glob("*"):
        if path.is_symlink() and not path.exists():
            path.unlink()
    for path in source.glob("*"):
        if ip_family.is_address(path.name) and not os.path.lexists(target / path.name):
            target.mkdir(parents=True, exist_ok=True)
            (target / path.name).symlink_to(path)
