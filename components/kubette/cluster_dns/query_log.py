"""The plugin log: a line on standard output for each query, in CoreDNS's common format."""

import sys

import dnslib


def write(
    query: dnslib.DNSRecord, client: str, is_tcp: bool, asked_bytes: int, answer: bytes, rcode: str, took_s: float
) -> None:
    """`[INFO] 10.244.1.2:41233 - 4567 "A IN web.default.svc.cluster.local. udp 54 false 512" NOERROR qr,aa,rd 106
    0.000141s`.
    """
    option = next((each for each in query.ar if each.rtype == dnslib.QTYPE.OPT), None)
    size = 65535 if is_tcp else option.rclass if option is not None else 512
    is_secure = "true" if option is not None and option.ttl & 0x8000 else "false"
    bits = (
        (answer[2], 0x80, "qr"),
        (answer[2], 4, "aa"),
        (answer[2], 2, "tc"),
        (answer[2], 1, "rd"),
        (answer[3], 0x80, "ra"),
    )
    flags = ",".join(name for byte, bit, name in bits if byte & bit)
    asked = (
        f"{dnslib.QTYPE.get(query.q.qtype)} IN {query.q.qname} {'tcp' if is_tcp else 'udp'} {asked_bytes} "
        f"{is_secure} {size}"
    )
    try:
        sys.stdout.write(f'[INFO] {client} - {query.header.id} "{asked}" {rcode} {flags} {len(answer)} {took_s:.9f}s\n')
        sys.stdout.flush()
    except OSError:
        pass  # nobody reads any more
