"""Pure: reads the names for which a CA may sign (RFC 5280 §4.2.1.10), and holds a certificate's names against them.

Go's reading is wider than the RFC's: a domain also covers its subdomains in a URI and in an email address.

A name is looked up and not compared with every constraint, so many names and many constraints do not multiply the work.
"""

import bisect
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

from kubette.component_base.crypto.go_x509 import der, names
from kubette.stdx import go_addresses, go_urls
from kubette.stdx.go_quoting import quoted

_PROBLEM = "invalid NameConstraints extension"
_Name = TypeVar("_Name", contravariant=True)


class _Set(Protocol[_Name]):
    """The constraints for one kind of name. It is false if there are none."""

    def covering(self, name: _Name, /) -> str | None:
        """Return the constraint that covers a name."""


class _Domains:
    """A set of domains. One with a leading dot covers only its subdomains, and the empty one covers everything."""

    def __init__(self, domains: Iterable[str], is_exclusion: bool) -> None:
        self._by_lower_case = {domain.lower(): domain for domain in reversed(list(domains))}
        self._length_max = max(map(len, self._by_lower_case), default=0)
        # A wildcard could stand for an excluded sibling, so it is excluded too.
        siblings = [domain for domain in self._by_lower_case if is_exclusion and "." in domain]
        self._by_parent = {domain.partition(".")[2]: domain for domain in siblings}

    def __bool__(self) -> bool:
        return bool(self._by_lower_case)

    def covering(self, name: str) -> str | None:
        """Return the shortest domain that covers a name."""
        name = name.lower()
        for length in range(min(len(name), self._length_max) + 1):
            start = len(name) - length
            is_at_label = length == 0 or start == 0 or "." in name[start - 1 : start + 1]
            if is_at_label and name[start:] in self._by_lower_case:
                return self._by_lower_case[name[start:]]
        return self._by_parent.get(name.partition(".")[2]) if name.startswith("*") else None


class _Emails:
    """A set of email addresses, and of domains that stand for all of theirs."""

    def __init__(self, texts: Sequence[str], is_exclusion: bool) -> None:
        self._domains = _Domains((text for text in texts if "@" not in text), is_exclusion)
        self._mailboxes = {names.mailbox(text) for text in texts if "@" in text}

    def __bool__(self) -> bool:
        return bool(self._domains or self._mailboxes)

    def covering(self, mailbox: tuple[str, str]) -> str | None:
        return "@".join(mailbox) if mailbox in self._mailboxes else self._domains.covering(mailbox[1])


@dataclass(frozen=True, slots=True, order=True)
class _Range:
    address: bytes
    mask: bytes

    def __str__(self) -> str:
        address = names.unmapped(self.address)
        return f"{names.address_text(address)}/{int.from_bytes(self.mask[-len(address) :]).bit_count()}"

    def has(self, other: bytes) -> bool:
        own = names.unmapped(self.address)
        other = names.unmapped(other)
        difference = int.from_bytes(own) ^ int.from_bytes(other)
        return len(own) == len(other) and not difference & int.from_bytes(self.mask[-len(own) :])

    @property
    def last(self) -> bytes:
        return bytes(byte | ~mask & 0xFF for byte, mask in zip(self.address, self.mask, strict=True))


class _Ranges:
    """A set of address ranges, sorted within each family."""

    def __init__(self, ranges: Iterable[_Range]) -> None:
        self._by_length: dict[int, list[_Range]] = {}
        for each in sorted(ranges):
            kept = self._by_length.setdefault(len(each.address), [])
            if not (kept and kept[-1].has(each.address) and kept[-1].has(each.last)):
                kept.append(each)

    def __bool__(self) -> bool:
        return bool(self._by_length)

    def covering(self, address: bytes) -> str | None:
        """Return the range that has an address.

        Like Go, this tries only the nearest range that is written with a lower address. That can miss a range which is
        not written with its first address.
        """
        ranges = self._by_length.get(len(address))
        if not ranges:
            return None
        nearest = ranges[max(bisect.bisect_right(ranges, address, key=lambda each: each.address) - 1, 0)]
        return str(nearest) if nearest.has(address) else None


class _Subtrees:
    """The permitted or the excluded names. Raises ValueError."""

    def __init__(self, content: bytes, is_exclusion: bool) -> None:
        texts: dict[int, list[str]] = {names.DNS: [], names.URI: [], names.EMAIL: []}
        ranges = []
        self.has_other_kinds = False
        entries = der.Reader(content, _PROBLEM)
        while entries:
            tag, value = entries.enter().take_any()
            if tag == names.ADDRESS:
                ranges.append(_range(value))
            elif tag in texts:
                texts[tag].append(_constraint(tag, value))
            else:
                self.has_other_kinds = True
        self.ranges = _Ranges(ranges)
        self.dns = _Domains(texts[names.DNS], is_exclusion)
        self.uris = _Domains(texts[names.URI], is_exclusion)
        self.emails = _Emails(texts[names.EMAIL], is_exclusion)


def _range(value: bytes) -> _Range:
    if len(value) not in (8, 32):
        raise der.invalid(f"IP constraint contained value of length {len(value)}")
    half = len(value) // 2
    mask = value[half:]
    if "01" in f"{int.from_bytes(mask):0{8 * half}b}":
        raise der.invalid(f"IP constraint contained invalid mask {mask.hex()}")
    return _Range(value[:half], mask)


def _constraint(tag: int, value: bytes) -> str:
    text = value.decode(errors="surrogateescape")
    if not value.isascii():
        raise der.invalid(f"invalid constraint value: x509: {quoted(text)} cannot be encoded as an IA5String")
    kind = {names.DNS: "dnsName", names.EMAIL: "rfc822Name", names.URI: "URI"}[tag]
    problem = f"failed to parse {kind} constraint {quoted(text)}"
    if tag == names.URI and go_addresses.ip_or_none(text):
        raise der.invalid(f"{problem}: cannot be IP address")
    if tag == names.EMAIL and "@" in text:
        is_valid = names.mailbox(text) is not None
    else:
        is_valid = text != "." and names.is_domain(text.removeprefix("."))
    if not is_valid:
        raise der.invalid(problem)
    return text


class Constraints:
    """The extension nameConstraints. Raises ValueError."""

    def __init__(self, value: bytes) -> None:
        outer = der.Reader(value, _PROBLEM)
        fields = outer.enter()
        tags = (der.CONSTRUCTED_FIELD, der.CONSTRUCTED_FIELD + 1)
        permitted, excluded = [fields.take(tag) if fields.is_at(tag) else b"" for tag in tags]
        if outer or fields:
            raise outer.error()
        if not permitted and not excluded:
            raise der.invalid("empty name constraints extension")
        self._permitted = _Subtrees(permitted, is_exclusion=False)
        self._excluded = _Subtrees(excluded, is_exclusion=True)

    @property
    def has_other_kinds(self) -> bool:
        """Return whether there are constraints that Go does not check, such as those on the subject."""
        return self._permitted.has_other_kinds or self._excluded.has_other_kinds

    def violation(self, alternatives: names.Alternatives) -> str:
        """Return why the CA may not sign for these names, or an empty string if it may."""
        try:
            return next(filter(None, self._verdicts(alternatives)), "")
        except ValueError as error:
            return str(error)

    def _verdicts(self, alternatives: names.Alternatives) -> Iterator[str]:
        """Yield each name's violation, which may be empty. Raises ValueError for a name that cannot be compared."""
        hosts = {uri: _host(uri) for uri in alternatives.uris}
        mailboxes = [_mailbox(email) for email in alternatives.emails]
        permitted = self._permitted
        excluded = self._excluded
        for address in alternatives.addresses:
            yield _verdict("IP address", names.address_text(address), address, permitted.ranges, excluded.ranges)
        for name in alternatives.dns:
            if not names.is_domain(name):
                raise der.invalid(f"cannot parse dnsName {quoted(name)}")
            yield _verdict("DNS name", name, name, permitted.dns, excluded.dns)
        for uri, host in hosts.items():
            if not names.is_domain(host):
                raise der.invalid(f"internal error: URI SAN {quoted(uri)} failed to parse")
            yield _verdict("URI", uri, host, permitted.uris, excluded.uris)
        for mailbox in mailboxes:
            yield _verdict("email address", "@".join(mailbox), mailbox, permitted.emails, excluded.emails)


def _verdict(kind: str, shown: str, name: _Name, permitted: _Set[_Name], excluded: _Set[_Name]) -> str:
    if permitted and permitted.covering(name) is None:
        return f"{kind} {quoted(shown)} is not permitted by any constraint"
    if (constraint := excluded.covering(name)) is not None:
        return f"{kind} {quoted(shown)} is excluded by constraint {quoted(constraint)}"
    return ""


def _mailbox(email: str) -> tuple[str, str]:
    if found := names.mailbox(email):
        return found
    raise ValueError(f"cannot parse rfc822Name {quoted(email)}")


def _host(uri: str) -> str:
    """Return the domain of a URI. Raises ValueError if it has none."""
    with_port = host = go_urls.parse(uri).host
    if not host:
        raise ValueError(f"URI with empty host ({quoted(uri)}) cannot be matched against constraints")
    if ":" in host and not host.endswith("]"):
        try:
            host, _ = go_addresses.split_host_port(with_port)
        except ValueError as error:
            raise ValueError(f"cannot parse URI host {quoted(with_port)}: {error}") from None
    if with_port.startswith("[") or go_addresses.ip_or_none(host):
        raise ValueError(f"URI with IP ({quoted(uri)}) cannot be matched against constraints")
    return host
