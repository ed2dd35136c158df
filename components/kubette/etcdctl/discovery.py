"""Endpoints from DNS: the SRV records `_etcd-client-ssl._tcp` and `_etcd-client._tcp` of a domain."""

import socket
import sys
from pathlib import Path

from kubette.etcdctl.errors import CommandError
from kubette.stdx import go_addresses, ip_family

TIMEOUT_S = 2.0
_RESOLV_CONF = Path("/etc/resolv.conf")


def endpoints(domain: str, service_name: str, insecure: bool) -> tuple[str, ...]:
    """Look up the https endpoints, then the http ones if `insecure`. Raises CommandError if both SRV lookups fail."""
    found = []
    errors = []
    for scheme, service in (("https", "etcd-client-ssl"), ("http", "etcd-client")):
        try:
            records = _lookup(f"_{service}{f'-{service_name}' if service_name else ''}._tcp.{domain}")
        except LookupError as error:
            errors.append(str(error))
            continue
        for host, port in records:
            if scheme == "https" or insecure:
                found.append(f"{scheme}://{ip_family.host_port(host.rstrip('.'), port)}")
            else:
                print(
                    f'ignoring discovered insecure endpoint "{scheme}://{ip_family.host_port(host, port)}"',
                    file=sys.stderr,
                )
    if len(errors) == 2:
        raise CommandError(f"dns lookup errors: {errors[0]} and {errors[1]}")
    return tuple(found)


def _lookup(name: str) -> list[tuple[str, int]]:
    """Return the targets and ports of a name's SRV records. Raises LookupError in Go's words."""
    import dnslib

    try:
        go_addresses.check_host(name)
    except ValueError as error:
        raise LookupError(str(error)) from None
    question = dnslib.DNSRecord.question(name, "SRV")
    problem = f"lookup {name}: no such host"
    for server in _servers():
        problem = f"lookup {name} on {ip_family.host_port(server, 53)}: no such host"
        with socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.settimeout(TIMEOUT_S)
            try:
                udp.sendto(question.pack(), (server, 53))
                answer = dnslib.DNSRecord.parse(udp.recv(65535))
            except (OSError, dnslib.DNSError) as error:
                problem = (
                    f"lookup {name} on {ip_family.host_port(server, 53)}: "
                    f"{'i/o timeout' if isinstance(error, TimeoutError) else str(error).lower()}"
                )
                continue
        records = sorted(
            (each.rdata for each in answer.rr if each.rtype == dnslib.QTYPE.SRV),
            key=lambda each: (each.priority, -each.weight),
        )
        if records:
            return [(str(each.target), each.port) for each in records]
        break
    raise LookupError(problem)


def _servers() -> list[str]:
    try:
        lines = _RESOLV_CONF.read_text().splitlines()
    except OSError:
        return []
    return [words[1] for words in map(str.split, lines) if len(words) > 1 and words[0] == "nameserver"]
