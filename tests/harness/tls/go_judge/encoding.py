"""Writes certificates field by field, so that they can have any flaw. A library would refuse to make most of them."""

import functools
import time
from dataclasses import dataclass, field

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa

NULL = b"\x05\0"
TRUE = b"\x01\x01\xff"
FALSE = b"\x01\x01\0"
# The primes of an RSA key lie this far above 6/8 and 7/8 of their range. Fixed keys give the same verdicts each time.
_PRIME_OFFSETS = {"rsa768": (17, 15), "rsa1024": (761, 15), "rsa1024'": (1505, 87), "rsa2048": (1037, 309)}
_CURVES = {"p224": ec.SECP224R1, "p256": ec.SECP256R1, "p384": ec.SECP384R1, "p521": ec.SECP521R1, "k256": ec.SECP256K1}
_RSA_SCHEMES = {"MD5": 4, "SHA1": 5, "SHA224": 14, "SHA256": 11, "SHA384": 12, "SHA512": 13}
_ECDSA_SCHEMES = {"SHA1": "1", "SHA224": "3.1", "SHA256": "3.2", "SHA384": "3.3", "SHA512": "3.4"}
_PSS_DIGESTS = {"SHA256": 1, "SHA384": 2, "SHA512": 3}


def value(tag, *parts):
    content = b"".join(parts)
    if len(content) < 128:
        return bytes([tag, len(content)]) + content
    length = len(content).to_bytes((len(content).bit_length() + 7) // 8)
    return bytes([tag, 128 + len(length)]) + length + content


def sequence(*parts):
    return value(0x30, *parts)


def integer(number, tag=0x02):
    return value(tag, number.to_bytes((number if number >= 0 else ~number).bit_length() // 8 + 1, signed=True))


@functools.cache
def oid(dotted):
    first, second, *others = map(int, dotted.split("."))
    content = b""
    for arc in (40 * first + second, *others):
        shifts = range(7 * ((max(arc.bit_length(), 1) - 1) // 7), -1, -7)
        content += bytes(arc >> shift & 0x7F | (0x80 if shift else 0) for shift in shifts)
    return value(0x06, content)


def name(common_name, organization="", tag=0x0C):
    parts = []
    for attribute, text in (("2.5.4.10", organization), ("2.5.4.3", common_name)):
        if text:
            encoded = text.encode("utf-16-be" if tag == 0x1E else "utf-8")
            parts.append(value(0x31, sequence(oid(attribute), value(tag, encoded))))
    return sequence(*parts)


def moment(seconds):
    parts = time.gmtime(seconds)
    if parts.tm_year < 2050:
        return value(0x17, time.strftime("%y%m%d%H%M%SZ", parts).encode())
    return value(0x18, time.strftime("%Y%m%d%H%M%SZ", parts).encode())


def extension(dotted, content, critical=b""):
    return sequence(oid(dotted), critical, value(0x04, content))


@functools.cache
def private_key(label):
    """Return the key of a label such as `p256`. Each apostrophe after the label gives another key of that kind."""
    kind = label.rstrip("'")
    number = 1000 + label.count("'")
    if kind in _CURVES:
        return ec.derive_private_key(number, _CURVES[kind]())
    if kind == "ed25519":
        return ed25519.Ed25519PrivateKey.from_private_bytes(number.to_bytes(32))
    if kind == "ed448":
        return ed448.Ed448PrivateKey.from_private_bytes(number.to_bytes(57))
    p, q = ((eighths << int(kind[3:]) // 2 - 3) + offset for eighths, offset in enumerate(_PRIME_OFFSETS[label], 6))
    d = pow(65537, -1, (p - 1) * (q - 1))
    numbers = rsa.RSAPrivateNumbers(
        p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), rsa.RSAPublicNumbers(65537, p * q)
    )
    return numbers.private_key(unsafe_skip_rsa_key_validation=True)


@functools.cache
def key_info(label):
    public = private_key(label).public_key()
    return public.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)


def rsa_key_info(modulus, exponent=65537):
    numbers = sequence(integer(modulus), integer(exponent))
    return sequence(sequence(oid("1.2.840.113549.1.1.1"), NULL), value(0x03, b"\0", numbers))


def key_file(label, encoding=serialization.Encoding.PEM):
    return private_key(label).private_bytes(encoding, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


@dataclass(frozen=True)
class Signer:
    key: str
    digest: str = "SHA256"
    salt_bytes: int = 0  # With a salt, an RSA key signs with PSS.

    def _digest(self):
        is_known = self.digest in (_PSS_DIGESTS if self.salt_bytes else _ECDSA_SCHEMES)
        return self.digest if is_known or (self.key.startswith("rsa") and not self.salt_bytes) else "SHA256"

    def algorithm(self):
        if self.key.startswith("ed"):
            return sequence(oid("1.3.101.112" if self.key.startswith("ed25519") else "1.3.101.113"))
        if not self.key.startswith("rsa"):
            return sequence(oid(f"1.2.840.10045.4.{_ECDSA_SCHEMES[self._digest()]}"))
        if not self.salt_bytes:
            return sequence(oid(f"1.2.840.113549.1.1.{_RSA_SCHEMES[self._digest()]}"), NULL)
        digest = sequence(oid(f"2.16.840.1.101.3.4.2.{_PSS_DIGESTS[self._digest()]}"), NULL)
        mask = sequence(oid("1.2.840.113549.1.1.8"), digest)
        parameters = sequence(value(0xA0, digest), value(0xA1, mask), value(0xA2, integer(self.salt_bytes)))
        return sequence(oid("1.2.840.113549.1.1.10"), parameters)

    def sign(self, content):
        key = private_key(self.key)
        digest = getattr(hashes, self._digest())()
        if self.key.startswith("ed"):
            return key.sign(content)
        if not self.key.startswith("rsa"):
            return key.sign(content, ec.ECDSA(digest))
        room = key.key_size // 8 - digest.digest_size - 2
        scheme = (
            padding.PSS(padding.MGF1(digest), min(self.salt_bytes, room)) if self.salt_bytes else padding.PKCS1v15()
        )
        return key.sign(content, scheme, digest)


@dataclass
class Draft:
    """A certificate before it is signed. `extensions` maps an object identifier to the whole encoded extension."""

    subject: bytes
    key: str
    issuer: bytes
    signer: Signer
    not_before: bytes
    not_after: bytes
    version: int = 3
    serial: int = 1
    key_info: bytes = b""
    extensions: dict[str, bytes] = field(default_factory=dict)

    def add(self, dotted, content, critical=b""):
        self.extensions[dotted] = extension(dotted, content, critical)

    def to_be_signed(self):
        return sequence(
            value(0xA0, integer(self.version - 1)) if self.version != 1 else b"",
            integer(self.serial),
            self.signer.algorithm(),
            self.issuer,
            sequence(self.not_before, self.not_after),
            self.subject,
            self.key_info or key_info(self.key),
            value(0xA3, sequence(*self.extensions.values())) if self.extensions else b"",
        )

    def signed(self, content=b""):
        """Return the certificate in DER. `content` replaces the signed part."""
        content = content or self.to_be_signed()
        return sequence(content, self.signer.algorithm(), value(0x03, b"\0", self.signer.sign(content)))
