"""Pure: reads the names in a certificate, which are its subject and its alternative names."""

import re
from dataclasses import dataclass
from ipaddress import IPv6Address, ip_address

from kubette.component_base.crypto.go_x509 import der
from kubette.stdx import go_urls
from kubette.stdx.go_quoting import quoted

# These are the tags of a GeneralName (RFC 5280 §4.2.1.6).
EMAIL = der.FIELD + 1
DNS = der.FIELD + 2
URI = der.FIELD + 6
ADDRESS = der.FIELD + 7

_COMMON_NAME = "2.5.4.3"
_ORGANIZATION = "2.5.4.10"
_LATIN_1 = 0x14
_BMP = 0x1E
# For each other type of string: its name in errors, its encoding, and the texts that it may hold.
_STRINGS = {
    0x0C: ("UTF-8 string", "utf-8", re.compile(".*", re.DOTALL)),
    0x12: ("NumericString", "ascii", re.compile("[0-9 ]*")),
    0x13: ("PrintableString", "ascii", re.compile("[A-Za-z0-9 '()+,./:=?*&-]*")),
    0x16: ("IA5String", "ascii", re.compile(".*", re.DOTALL)),
    _LATIN_1: ("T61String", "latin-1", re.compile(".*", re.DOTALL)),
    _BMP: ("BMPString", "utf-16-be", re.compile("[\0-\ufdcf\ufdf0-\ufffd]*")),
}
_TEXTUAL = {EMAIL: "rfc822Name", DNS: "dNSName", URI: "uniformResourceIdentifier"}
_DOMAIN = re.compile(r"([!-\-/-~]+(\.[!-\-/-~]+)*)?")
# The part before the @ is either quoted or plain (RFC 2821 §4.1.2).
_QUOTED_MAILBOX = re.compile(r'"((?:\\[^\0\n\r]|[^\0\t\n\r"\\])*)"@(.*)', re.DOTALL)
_PLAIN_MAILBOX = re.compile(r"((?:\\.|[\w!#$%&'*+/=?^`{|}~.-])+)@(.*)", re.DOTALL | re.ASCII)


@dataclass(frozen=True, slots=True)
class Name:
    """A subject or an issuer. Go compares the encodings, so two spellings of one name are two names."""

    encoded: bytes
    common_name: str = ""
    organizations: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Alternatives:
    """The subject's alternative names, without the kinds that Go ignores."""

    dns: tuple[str, ...] = ()
    emails: tuple[str, ...] = ()
    uris: tuple[str, ...] = ()
    addresses: tuple[bytes, ...] = ()


def read_name(encoded: bytes) -> Name:
    """Read a distinguished name. Of several common names, the last one counts. Raises ValueError."""
    common_name = ""
    organizations = []
    parts = der.Reader(encoded, "invalid RDNSequence").enter()
    while parts:
        attributes = parts.enter(der.SET)
        while attributes:
            attribute = attributes.enter(der.SEQUENCE, "invalid RDNSequence: invalid attribute")
            oid = attribute.take_oid("invalid RDNSequence: invalid attribute type")
            text = _text(*attribute.take_any("invalid RDNSequence: invalid attribute value"))
            if oid == _COMMON_NAME:
                common_name = text
            elif oid == _ORGANIZATION:
                organizations.append(text)
    return Name(encoded, common_name, tuple(organizations))


def _text(tag: int, content: bytes) -> str:
    problem = "invalid RDNSequence: invalid attribute value"
    if tag not in _STRINGS:
        raise der.invalid(f"{problem}: unsupported string type: {tag}")
    name, encoding, allowed = _STRINGS[tag]
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError:
        raise der.invalid(f"{problem}: invalid {name}") from None
    if not allowed.fullmatch(text):
        raise der.invalid(f"{problem}: invalid {name}")
    return text.removesuffix("\0") if tag == _BMP else text


def read_alternatives(value: bytes) -> Alternatives:
    """Read the extension subjectAltName. Raises ValueError."""
    texts: dict[int, list[str]] = {tag: [] for tag in _TEXTUAL}
    addresses = []
    entries = der.Reader(value, "invalid subject alternative names").enter()
    while entries:
        tag, content = entries.take_any("invalid subject alternative name")
        if tag == ADDRESS:
            if len(content) not in (4, 16):
                raise der.invalid(f"cannot parse IP address of length {len(content)}")
            addresses.append(content)
        elif tag in texts:
            if not content.isascii():
                raise der.invalid(f"SAN {_TEXTUAL[tag]} is malformed")
            if tag == URI:
                _check_uri(content.decode())
            texts[tag].append(content.decode())
    return Alternatives(tuple(texts[DNS]), tuple(texts[EMAIL]), tuple(texts[URI]), tuple(addresses))


def _check_uri(uri: str) -> None:
    try:
        host = go_urls.parse(uri).host
    except ValueError as error:
        raise der.invalid(f"cannot parse URI {quoted(uri)}: {error}") from None
    if not is_domain(host):
        raise der.invalid(f"cannot parse URI {quoted(uri)}: invalid domain")


def is_domain(text: str) -> bool:
    """Return whether a text is empty, or consists of visible labels with a dot between each two."""
    return _DOMAIN.fullmatch(text) is not None


def mailbox(text: str) -> tuple[str, str] | None:
    """Return an email address's local part and its domain in lower case, or None if it is malformed."""
    is_quoted = text.startswith('"')
    found = (_QUOTED_MAILBOX if is_quoted else _PLAIN_MAILBOX).fullmatch(text)
    if found is None or not is_domain(found[2]):
        return None
    local = re.sub(r"\\(.)", r"\1", found[1], flags=re.DOTALL)
    if not is_quoted and "" in local.split("."):
        return None
    return local, found[2].lower()


def unmapped(address: bytes) -> bytes:
    """Return the IPv4 address that an IPv4-mapped address holds, and any other address as it is."""
    mapped = IPv6Address(address).ipv4_mapped if len(address) == 16 else None
    return mapped.packed if mapped else address


def address_text(address: bytes) -> str:
    return str(ip_address(unmapped(address)))
