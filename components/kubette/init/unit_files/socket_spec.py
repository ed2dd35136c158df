"""Pure: reads the [Socket] section of a unit (systemd.socket(5))."""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import UnitFileError
from kubette.init.unit_files import without_effect
from kubette.init.unit_files.settings_reader import Reader
from kubette.stdx import ip_family

SWITCHES = ("KeepAlive", "NoDelay", "ReusePort", "FreeBind", "Broadcast", "PassCredentials")
_LISTEN_KEYS = ("ListenStream", "ListenDatagram", "ListenSequentialPacket", "ListenFIFO")
_KEYS = {
    *_LISTEN_KEYS, *SWITCHES, "Service", "Accept", "MaxConnections", "Backlog", "BindIPv6Only", "SocketMode",
    "DirectoryMode", "SocketUser", "SocketGroup", "RemoveOnStop", "FileDescriptorName", "TriggerLimitBurst",
    "TriggerLimitIntervalSec",
}  # fmt: skip
_NOT_A_NUMBER = "Failed to parse unsigned value, ignoring: {}"


@dataclass(frozen=True, slots=True)
class Listen:
    """One address on which a socket unit listens.

    `kind` is the key without `Listen`. Without a port, `address` is a path or an abstract name after `@`.
    """

    kind: str
    address: str
    port: int = 0

    @property
    def is_file(self) -> bool:
        return self.address.startswith("/")

    def __str__(self) -> str:
        if not self.port:
            return self.address
        return ip_family.host_port(self.address, self.port)


@dataclass(frozen=True, slots=True)
class SocketSpec:
    """The settings of a socket unit.

    With `accepts`, `service` is a template, and each connection gets an instance of it.
    """

    listens: tuple[Listen, ...]
    service: str
    descriptor_name: str
    accepts: bool
    connections_max: int
    backlog: int
    ipv6_only: str
    switches: tuple[str, ...]
    mode: int
    directory_mode: int
    user: str
    group: str
    removes_on_stop: bool
    trigger_burst: int
    trigger_interval_s: float
    warnings: tuple[str, ...]


def read(name: str, unit: unit_file.UnitFile, specifiers: Mapping[str, str]) -> SocketSpec:
    """Read the settings of a socket unit. Raises UnitFileError for a socket that could never start its service."""

    def expanded(key: str) -> str:
        return unit_file.expand_specifiers(unit.value("Socket", key), specifiers)

    reader = Reader(unit, "Socket")
    listens = _listens(reader, specifiers)
    accepts = reader.boolean("Accept", False)
    if not listens:
        raise UnitFileError(
            "Unit has no Listen setting (ListenStream=, ListenDatagram=, ListenFIFO=, ...). Refusing.",
            warnings=reader.warnings,
        )
    if accepts and any(listen.kind in ("Datagram", "FIFO") for listen in listens):
        raise UnitFileError("Unit configured for accepting sockets, but sockets are non-accepting. Refusing.")
    if accepts and expanded("Service"):
        raise UnitFileError("Explicit service configuration for accepting socket units not supported. Refusing.")
    reader.note_unknown(_KEYS, without_effect.SOCKET)
    stem = name.removesuffix(".socket")
    own_service = f"{stem.partition('@')[0]}@.service" if accepts else f"{stem}.service"
    return SocketSpec(
        listens=tuple(listens),
        service=expanded("Service") or own_service,
        descriptor_name="connection" if accepts else expanded("FileDescriptorName") or name,
        accepts=accepts,
        connections_max=reader.value("MaxConnections", _unsigned, 64, _NOT_A_NUMBER),
        backlog=reader.value("Backlog", _unsigned, 4096, _NOT_A_NUMBER),
        ipv6_only=reader.choice("BindIPv6Only", ("default", "both", "ipv6-only"), "default", "bind IPv6 only value"),
        switches=tuple(key for key in SWITCHES if reader.boolean(key, False)),
        mode=reader.mode("SocketMode", 0o666),
        directory_mode=reader.mode("DirectoryMode", 0o755),
        user=expanded("SocketUser"),
        group=expanded("SocketGroup"),
        removes_on_stop=reader.boolean("RemoveOnStop", False),
        trigger_burst=reader.value("TriggerLimitBurst", _unsigned, 200 if accepts else 20, _NOT_A_NUMBER),
        trigger_interval_s=reader.span("TriggerLimitIntervalSec", 2.0),
        warnings=tuple(reader.warnings),
    )


def _unsigned(text: str) -> int:
    if not text.isdecimal():
        raise ValueError(text)
    return min(int(text), 2**31 - 1)


def _listens(reader: Reader, specifiers: Mapping[str, str]) -> list[Listen]:
    """Return the addresses in the file's order. An empty assignment drops the earlier ones of every kind."""
    found: list[Listen] = []
    for entry in reader.unit.assignments:
        if entry.section != "Socket" or entry.key not in _LISTEN_KEYS:
            continue
        if not entry.value:
            found.clear()
            continue
        text = unit_file.expand_specifiers(entry.value, specifiers)
        try:
            found.append(_listen(entry.key.removeprefix("Listen"), text))
        except ValueError:
            reader.warn(entry, f"Failed to parse address value in '{text}', ignoring: Invalid argument")
    return list(dict.fromkeys(found))


def _listen(kind: str, text: str) -> Listen:
    if text.startswith("/") or (text.startswith("@") and kind != "FIFO"):
        return Listen(kind, text)
    host, _, port = text.rpartition(":")
    if kind == "FIFO" or not 0 < int(port) < 65536:
        raise ValueError(text)
    return Listen(kind, str(ipaddress.ip_address(host.strip("[]") or "::")), int(port))
