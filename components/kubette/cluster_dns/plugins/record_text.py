"""Reads records as zone files write them. dnspython knows every type of record, and names the line of a mistake."""

import io

import dns.exception
import dns.name
import dns.rdataclass
import dns.rrset
import dns.tokenizer
import dns.zonefile
import dnslib

from kubette.cluster_dns import messages

_DEFAULT_TTL_S = 3600


def of_file(text: str, origin: str, path: str) -> list[dnslib.RR]:
    """Read the records of a zone file. Names without a final dot are relative to `origin`. Raises ValueError."""
    return _parse(text, zone=origin or ".", origin=origin or ".", path=path)


def of_line(text: str) -> list[dnslib.RR]:
    """Read one record, or none from an empty line. Raises ValueError."""
    # The library allows an SOA record only at the zone's apex, so the record's own name is used as the zone.
    owner = next(iter(text.split()), ".")
    return _parse(text.strip(), zone=owner, origin=".", path="")


def _parse(text: str, zone: str, origin: str, path: str) -> list[dnslib.RR]:
    """Parse records. Only a file may use `$` directives, because the text of a line can come from a client."""
    source = io.StringIO(text)
    try:
        manager = dns.zonefile.RRSetsReaderManager(dns.name.from_text(zone), relativize=False)
        with manager.writer(True) as transaction:  # type: ignore[no-untyped-call]
            reader = dns.zonefile.Reader(
                dns.tokenizer.Tokenizer(source, path or "record"),
                dns.rdataclass.IN,
                transaction,
                allow_include=bool(path),
                allow_directives=bool(path),
                default_ttl=_DEFAULT_TTL_S,
            )
            reader.current_origin = dns.name.from_text(origin)
            reader.read()
    except (dns.exception.DNSException, OSError) as error:
        # The library names the next line if it has read the end of the faulty one.
        line = text.count("\n", 0, max(source.tell() - 1, 0)) + 1
        raise ValueError(str(error).replace(f"{path}:{line + 1}: ", f"{path}:{line}: ")) from error
    records = []
    for of_one_name in manager.rrsets:
        records += _converted(of_one_name)
    return records


def _converted(records: dns.rrset.RRset) -> list[dnslib.RR]:
    head = records.name.to_wire() or b""
    head += records.rdtype.to_bytes(2) + records.rdclass.to_bytes(2) + records.ttl.to_bytes(4)
    converted = []
    for record in records:
        data = record.to_wire() or b""
        converted.append(messages.parse_record(dnslib.DNSBuffer(head + len(data).to_bytes(2) + data)))
    return converted
