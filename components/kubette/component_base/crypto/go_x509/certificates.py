"""Pure: reads certificates from DER and from PEM (Go: x509.ParseCertificate)."""

import contextlib
import functools
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kubette.component_base.crypto.go_x509 import der, extensions, keys, names
from kubette.component_base.crypto.go_x509.extensions import Extensions
from kubette.stdx import go_pem

if TYPE_CHECKING:
    from cryptography import x509

PEM_TYPE = "CERTIFICATE"
NONE_FOUND = "data does not contain any valid RSA or ECDSA certificates"
# A server sees the same few peers again and again. TLS limits a peer's certificates to 100 KiB in all.
REMEMBERED_MAX = 256
_SERIAL_BITS_SHOWN_MAX = 2048


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate that Go can read. Times are seconds since 1970."""

    encoded: bytes = field(repr=False)
    version: int = field(compare=False)
    serial: int = field(compare=False)
    issuer: names.Name = field(compare=False)
    subject: names.Name = field(compare=False)
    not_before: int = field(compare=False)
    not_after: int = field(compare=False)
    key_info: bytes = field(compare=False, repr=False)
    key: keys.Key = field(compare=False, repr=False)
    extensions: Extensions = field(compare=False, repr=False)
    signed: bytes = field(compare=False, repr=False)
    scheme: keys.Scheme | None = field(compare=False, repr=False)
    signature: bytes = field(compare=False, repr=False)

    @property
    def is_ca(self) -> bool:
        return bool(self.extensions.is_ca)

    @property
    def serial_text(self) -> str:
        """Return the serial number in decimal. Its issuer can make it longer than Python is willing to write."""
        return str(self.serial) if self.serial.bit_length() <= _SERIAL_BITS_SHOWN_MAX else "…"

    def pem(self) -> bytes:
        return go_pem.Block(PEM_TYPE, self.encoded).encoded()

    def for_library(self) -> "x509.Certificate":
        """Return `cryptography`'s form, which signing needs. Raises ValueError if the library cannot read it."""
        from cryptography import x509

        try:
            return x509.load_der_x509_certificate(self.encoded)
        except x509.InvalidVersion as error:
            raise ValueError(str(error)) from None


@functools.lru_cache(REMEMBERED_MAX)
def parse(encoded: bytes) -> Certificate:
    """Read one certificate in DER (RFC 5280 §4.1). Raises ValueError."""
    whole = der.Reader(encoded, "malformed certificate")
    outer = whole.enter()
    signed = outer.take_whole(der.SEQUENCE, "malformed tbs certificate")
    fields = der.Reader(signed, "malformed tbs certificate").enter()
    version = _version(fields)
    serial = fields.take_big_integer("malformed serial number")
    if serial < 0:
        raise der.invalid("negative serial number")
    algorithm = fields.take(der.SEQUENCE, "malformed signature algorithm identifier")
    if outer.take(der.SEQUENCE, "malformed algorithm identifier") != algorithm:
        raise der.invalid("inner and outer signature algorithm identifiers don't match")
    scheme = keys.scheme_of(*keys.read_algorithm(algorithm))
    issuer = names.read_name(fields.take_whole(der.SEQUENCE, "malformed issuer"))
    validity = fields.enter(der.SEQUENCE, "malformed validity")
    not_before = validity.take_time()
    not_after = validity.take_time()
    subject = names.read_name(fields.take_whole(der.SEQUENCE, "malformed issuer"))  # Go says "issuer" here too.
    key_info = fields.take_whole(der.SEQUENCE, "malformed spki")
    key = keys.read(key_info)
    found = _extensions(fields, version)
    signature = outer.take_bits_as_bytes("malformed signature")
    if whole:
        raise der.invalid("trailing data")
    return Certificate(
        encoded=encoded,
        version=version,
        serial=serial,
        issuer=issuer,
        subject=subject,
        not_before=not_before,
        not_after=not_after,
        key_info=key_info,
        key=key,
        extensions=found,
        signed=signed,
        scheme=scheme,
        signature=signature,
    )


def parse_all(encoded: bytes) -> list[Certificate]:
    """Read certificates in DER that follow each other. Raises ValueError."""
    found = []
    reader = der.Reader(encoded, "malformed certificate")
    while reader:
        found.append(parse(reader.take_whole(der.SEQUENCE)))
    return found


def _version(fields: der.Reader) -> int:
    if not fields.is_at(der.CONSTRUCTED_FIELD):
        return 1
    inner = fields.enter(der.CONSTRUCTED_FIELD, "malformed version")
    version = inner.take_integer() + 1
    if inner or version < 1:
        raise inner.error()
    if version > 3:
        raise der.invalid("invalid version")
    return version


def _extensions(fields: der.Reader, version: int) -> Extensions:
    """Read what follows the key. Extensions count only in version 3."""
    for number, name in ((1, "issuerUniqueID"), (2, "subjectUniqueID")):
        if version > 1 and fields.is_at(der.FIELD + number):
            fields.take_any(f"malformed {name}")
    if version < 3 or not fields.is_at(der.CONSTRUCTED_FIELD + 3):
        return Extensions()
    return extensions.read(fields.enter(der.CONSTRUCTED_FIELD + 3, "malformed extensions").enter())


def encodings_in(pem: bytes) -> list[bytes]:
    """Return the DER of each certificate in a PEM text."""
    return [block.content for block in go_pem.blocks(pem) if block.type == PEM_TYPE and not block.has_headers]


def parse_pem(pem: bytes) -> list[Certificate]:
    """Read at least one certificate, and fail on a malformed one (client-go: ParseCertsPEM). Raises ValueError."""
    if found := [parse(encoded) for encoded in encodings_in(pem)]:
        return found
    raise ValueError(NONE_FOUND)


def readable_in(pem: bytes) -> list[Certificate]:
    """Read the certificates of a PEM text, and pass over the malformed ones (Go: AppendCertsFromPEM)."""
    found = []
    for encoded in encodings_in(pem):
        with contextlib.suppress(ValueError):
            found.append(parse(encoded))
    return found


def roots_problem(pem: bytes) -> str:
    """Return why client-go refuses a bundle of CAs, or an empty string if it can read one of them."""
    if readable_in(pem):
        return ""
    ends_with_block = any(go_pem.blocks(pem)) and pem.removesuffix(b"\n").rstrip(b" \t\r").endswith(b"-----")
    problem = "no valid certificate authority data seen" if ends_with_block else "unable to parse bytes as PEM block"
    try:
        for encoded in encodings_in(pem):
            parse(encoded)
    except ValueError as error:
        problem = f"failed to parse certificate: {error}"
    return f"unable to load root certificates: {problem}"
