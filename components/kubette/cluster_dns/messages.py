"""DNS responses on the wire: flags, EDNS, compression and truncation, as CoreDNS writes them. Records are dnslib's."""

from dataclasses import dataclass, field

import dnslib
from dnslib import QTYPE, RCODE

UDP_BYTES_MIN = 512  # RFC 1035 §4.2.1
TCP_BYTES_MAX = 65535
BAD_VERSION = 16  # RFC 6891 §9
PARSE_ERRORS = (dnslib.DNSError, dnslib.buffer.BufferError, dnslib.DNSLabelError, ValueError, IndexError)
TYPES: dict[str, int] = QTYPE.reverse
CLASSES: dict[str, int] = {"IN": 1, "CS": 2, "CH": 3, "HS": 4, "NONE": 254, "ANY": 255}
RCODES: dict[str, int] = RCODE.reverse
_DNSSEC_OK = 0x8000
_POINTER_MAX = 0x3FFF
# NSID, expire, cookie, TCP keepalive and padding are sent back to the client.
_ECHOED_OPTIONS = (3, 9, 10, 11, 12)
# Names in these types may be compressed. All other data is passed on as it is (RFC 3597 §4).
_TYPES_WITH_NAMES = ("NS", "CNAME", "SOA", "PTR", "MX", "SRV")


@dataclass(slots=True)
class Response:
    """A plugin's response, without the parts that depend on the query's header and transport."""

    rcode: int = RCODE.NOERROR
    answers: list[dnslib.RR] = field(default_factory=list)
    authority: list[dnslib.RR] = field(default_factory=list)
    additional: list[dnslib.RR] = field(default_factory=list)
    is_authoritative: bool = False
    is_recursion_available: bool = False
    is_authenticated: bool = False
    is_truncated: bool = False

    @property
    def sections(self) -> list[list[dnslib.RR]]:
        return [self.answers, self.authority, self.additional]

    @property
    def is_denial(self) -> bool:
        """Return whether an SOA record proves that the name, or the type of record, does not exist."""
        is_empty = self.rcode == RCODE.NXDOMAIN or (self.rcode == RCODE.NOERROR and not self.answers)
        return is_empty and any(record.rtype == QTYPE.SOA for record in self.authority)


def label(name: str) -> dnslib.DNSLabel:
    """Return a name as dnslib holds it. Raises ValueError with the name if it is not a domain name."""
    try:
        made = dnslib.DNSLabel(name)
        dnslib.DNSBuffer().encode_name(made)
    except (dnslib.DNSLabelError, UnicodeError):
        raise ValueError(name) from None
    return made


def edns(query: dnslib.DNSRecord) -> dnslib.RR | None:
    """Return the query's OPT record."""
    return next((record for record in query.ar if record.rtype == QTYPE.OPT), None)


def wants_dnssec(query: dnslib.DNSRecord) -> bool:
    option = edns(query)
    return option is not None and bool(option.ttl & _DNSSEC_OK)


def parse(wire: bytes) -> Response:
    """Read another server's response. Raises one of PARSE_ERRORS."""
    buffer = dnslib.DNSBuffer(wire)
    header = dnslib.DNSHeader.parse(buffer)
    response = Response(
        rcode=header.rcode,
        is_authoritative=bool(header.aa),
        is_recursion_available=bool(header.ra),
        is_authenticated=bool(header.ad),
        is_truncated=bool(header.tc),
    )
    for _ in range(header.q):
        dnslib.DNSQuestion.parse(buffer)
    for section, count in zip(response.sections, (header.a, header.auth, header.ar), strict=True):
        for _ in range(count):
            if response.is_truncated and not buffer.remaining():
                break
            record = parse_record(buffer)
            if record.rtype == QTYPE.OPT:
                response.rcode |= record.edns_rcode << 4
            else:
                section.append(record)
    return response


def parse_record(buffer: dnslib.DNSBuffer) -> dnslib.RR:
    name = buffer.decode_name()
    kind, record_class, ttl_s, length = buffer.unpack("!HHIH")
    if kind == QTYPE.OPT:
        # Its options concern one hop only (RFC 6891 §6.2.6), so they are skipped.
        buffer.get(length)
        return dnslib.RR(name, kind, record_class, ttl_s, [])
    type_name = QTYPE.get(kind)
    parser = dnslib.RDMAP[type_name] if type_name in (*_TYPES_WITH_NAMES, "A", "AAAA") else dnslib.RD
    return dnslib.RR(name, kind, record_class, ttl_s, parser.parse(buffer, length))


class _Uncompressed(dnslib.DNSBuffer):  # type: ignore[misc]
    def encode_name(self, name: dnslib.DNSLabel) -> None:
        self.encode_name_nocompress(name)


class _Compressed(dnslib.DNSBuffer):  # type: ignore[misc]
    def encode_name(self, name: dnslib.DNSLabel) -> None:
        super().encode_name(name)
        self._forget_distant_names()

    def encode_name_nocompress(self, name: dnslib.DNSLabel) -> None:
        """Write a name in full, as an SRV target must be, but let the additional records point at it."""
        self.names.setdefault(tuple(name.label), self.offset)
        super().encode_name_nocompress(name)
        self._forget_distant_names()

    def _forget_distant_names(self) -> None:
        # dnslib would point at names that lie beyond the reach of a pointer.
        while self.names and next(reversed(self.names.values())) > _POINTER_MAX:
            self.names.popitem()


def pack(query: dnslib.DNSRecord, response: Response, is_tcp: bool) -> bytes:
    """Encode a response. If it is too large, compress its names, and then keep as many records as fit."""
    option = edns(query)
    offered = option.rclass if option is not None else 0
    bytes_max = TCP_BYTES_MAX if is_tcp else max(offered, UDP_BYTES_MIN)
    whole = _pack(_Uncompressed(), query, response, None)
    return whole if len(whole) <= bytes_max else _pack(_Compressed(), query, response, bytes_max)


def _pack(buffer: dnslib.DNSBuffer, query: dnslib.DNSRecord, response: Response, bytes_max: int | None) -> bytes:
    header = _header(query, response)
    trailer = _own_edns(query, response.rcode)
    header.pack(buffer)
    query.q.pack(buffer)
    counts = [0, 0, 0]
    end = len(buffer.data)
    for number, section in enumerate(response.sections):
        for record in section:
            record.pack(buffer)
            if bytes_max is not None and len(buffer.data) + len(trailer) > bytes_max:
                header.tc = 1
                break
            counts[number] += 1
            end = len(buffer.data)
    counts[2] += bool(trailer)
    buffer.update(2, "!HHHHH", header.bitmap, 1, *counts)
    return bytes(buffer.data[:end]) + trailer


def _header(query: dnslib.DNSRecord, response: Response) -> dnslib.DNSHeader:
    asked = query.header
    header = dnslib.DNSHeader(id=asked.id, bitmap=0, qr=1, opcode=asked.opcode, rd=asked.rd, cd=asked.cd)
    header.rcode = response.rcode & 15  # The OPT record has the upper bits.
    header.aa = int(response.is_authoritative)
    header.ra = int(response.is_recursion_available)
    header.ad = int(response.is_authenticated and bool(asked.ad or wants_dnssec(query)))
    header.tc = int(response.is_truncated)
    return header


def _own_edns(query: dnslib.DNSRecord, rcode: int) -> bytes:
    """Return the OPT record of the response. It repeats the client's buffer size and DNSSEC bit."""
    asked = edns(query)
    if asked is None:
        return b""
    flags = (rcode >> 4) << 24 | asked.ttl & _DNSSEC_OK
    options = [option for option in asked.rdata if option.code in _ECHOED_OPTIONS]
    buffer = dnslib.DNSBuffer()
    dnslib.RR("", QTYPE.OPT, asked.rclass, flags, options).pack(buffer)
    return bytes(buffer.data)
