"""Pure: reads a certificate's public key, and lets `cryptography` check a signature with it."""

import functools
import itertools
from dataclasses import dataclass
from typing import Any

from kubette.component_base.crypto.go_x509 import der

RSA = "RSA"
ECDSA = "ECDSA"
ED25519 = "Ed25519"
DSA = "DSA"
RSA_BITS_MIN = 1024

_NULL = b"\x05\0"
_ED25519 = "1.3.101.112"
_ED25519_KEY_BYTES = 32
_RSA_PSS = "1.2.840.113549.1.1.10"
_RSA_EXPONENT_MAX = (1 << 31) - 1
_CURVE_BITS = {"1.3.132.0.33": 224, "1.2.840.10045.3.1.7": 256, "1.3.132.0.34": 384, "1.3.132.0.35": 521}
_GO_TYPES = {RSA: "*rsa.PublicKey", ECDSA: "*ecdsa.PublicKey", ED25519: "ed25519.PublicKey", DSA: "*dsa.PublicKey"}
_UNIMPLEMENTED = "x509: cannot verify signature: algorithm unimplemented"


@dataclass(frozen=True, slots=True)
class Key:
    """A public key. Its `kind` is empty if Go does not know it."""

    kind: str = ""
    modulus: int = 0
    exponent: int = 0
    curve_bits: int = 0
    point: bytes = b""

    @property
    def go_type(self) -> str:
        return _GO_TYPES.get(self.kind, "<nil>")


@dataclass(frozen=True, slots=True)
class Scheme:
    """A way to sign."""

    key_kind: str
    digest: str = ""
    is_pss: bool = False


_SCHEMES = {
    "1.2.840.113549.1.1.4": Scheme(RSA, "MD5"),
    "1.2.840.113549.1.1.5": Scheme(RSA, "SHA1"),
    "1.3.14.3.2.29": Scheme(RSA, "SHA1"),
    "1.2.840.113549.1.1.11": Scheme(RSA, "SHA256"),
    "1.2.840.113549.1.1.12": Scheme(RSA, "SHA384"),
    "1.2.840.113549.1.1.13": Scheme(RSA, "SHA512"),
    "1.2.840.10040.4.3": Scheme(DSA, "SHA1"),
    "2.16.840.1.101.3.4.3.2": Scheme(DSA, "SHA256"),
    "1.2.840.10045.4.1": Scheme(ECDSA, "SHA1"),
    "1.2.840.10045.4.3.2": Scheme(ECDSA, "SHA256"),
    "1.2.840.10045.4.3.3": Scheme(ECDSA, "SHA384"),
    "1.2.840.10045.4.3.4": Scheme(ECDSA, "SHA512"),
}


def read_algorithm(content: bytes) -> tuple[str, bytes]:
    """Return the object identifier and the encoded parameters of an AlgorithmIdentifier. Raises ValueError."""
    reader = der.Reader(content, "malformed parameters")
    oid = reader.take_oid("malformed OID")
    return oid, reader.take_whole(None) if reader else b""


def scheme_of(oid: str, parameters: bytes) -> Scheme | None:
    """Return the scheme that a signature's algorithm names, or None if Go does not know it."""
    if oid == _RSA_PSS:
        return _pss_schemes().get(parameters)
    if oid == _ED25519:
        return None if parameters else Scheme(ED25519)
    return _SCHEMES.get(oid)


@functools.cache
def _pss_schemes() -> dict[bytes, Scheme]:
    """Return each spelling of the parameters that Go allows: one digest throughout, and a salt of its size."""

    def value(tag: int, *parts: bytes) -> bytes:
        return bytes([tag, sum(map(len, parts))]) + b"".join(parts)

    mask_function = bytes.fromhex("06092a864886f70d010108")
    trailers = (b"", value(der.CONSTRUCTED_FIELD + 3, value(der.INTEGER, b"\x01")))
    schemes = {}
    for number, bits in enumerate((256, 384, 512), 1):
        oid = bytes.fromhex("06096086480165030402") + bytes([number])
        digests = (value(der.SEQUENCE, oid), value(der.SEQUENCE, oid, _NULL))
        for digest, mask_digest, trailer in itertools.product(digests, digests, trailers):
            parameters = value(
                der.SEQUENCE,
                value(der.CONSTRUCTED_FIELD, digest),
                value(der.CONSTRUCTED_FIELD + 1, value(der.SEQUENCE, mask_function, mask_digest)),
                value(der.CONSTRUCTED_FIELD + 2, value(der.INTEGER, bytes([bits // 8]))),
                trailer,
            )
            schemes[parameters] = Scheme(RSA, f"SHA{bits}", is_pss=True)
    return schemes


def read(key_info: bytes) -> Key:
    """Read a SubjectPublicKeyInfo. Raises ValueError."""
    reader = der.Reader(key_info, "malformed spki").enter()
    oid, parameters = read_algorithm(reader.take(der.SEQUENCE, "malformed public key algorithm identifier"))
    content = reader.take_bits_as_bytes("malformed subjectPublicKey")
    match oid:
        case "1.2.840.113549.1.1.1":
            return _read_rsa(parameters, content)
        case "1.2.840.10045.2.1":
            return _read_ecdsa(parameters, content)
        case "1.3.101.112":
            return _read_ed25519(parameters, content)
        case "1.2.840.10040.4.1":
            return _read_dsa(parameters, content)
    return Key(point=content)


def _read_rsa(parameters: bytes, content: bytes) -> Key:
    if parameters != _NULL:
        raise der.invalid("RSA key missing NULL parameters")
    numbers = der.Reader(content, "invalid RSA public key").enter()
    modulus = numbers.take_big_integer("invalid RSA modulus")
    exponent = numbers.take_integer("invalid RSA public exponent")
    if modulus <= 0:
        raise der.invalid("RSA modulus is not a positive number")
    if exponent <= 0:
        raise der.invalid("RSA public exponent is not a positive number")
    return Key(RSA, modulus, exponent)


def _read_ecdsa(parameters: bytes, content: bytes) -> Key:
    oid = der.Reader(parameters, "invalid ECDSA parameters").take_oid()
    if oid not in _CURVE_BITS:
        raise der.invalid("unsupported elliptic curve")
    if not content.startswith(b"\x04"):
        raise ValueError("ecdsa: invalid uncompressed public key")
    bits = _CURVE_BITS[oid]
    if len(content) != 1 + 2 * ((bits + 7) // 8):
        raise ValueError(f"invalid P{bits} point encoding")
    key = Key(ECDSA, curve_bits=bits, point=content)
    try:
        _loaded(key)
    except ValueError:
        raise ValueError(f"P{bits} point not on curve") from None
    return key


def _read_ed25519(parameters: bytes, content: bytes) -> Key:
    if parameters:
        raise der.invalid("Ed25519 key encoded with illegal parameters")
    if len(content) != _ED25519_KEY_BYTES:
        raise der.invalid("wrong Ed25519 public key size")
    return Key(ED25519, point=content)


def _read_dsa(parameters: bytes, content: bytes) -> Key:
    """Check the key's form. Go can verify nothing with it."""
    public = der.Reader(content, "invalid DSA public key").take_big_integer()
    group = der.Reader(parameters, "invalid DSA parameters").enter()
    numbers = [group.take_big_integer() for _ in "pqg"]
    if min(public, *numbers) <= 0:
        raise der.invalid("zero or negative DSA parameter")
    return Key(DSA)


def _loaded(key: Key) -> Any:
    """Return the library's form of a key. Raises ValueError."""
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    if key.kind == RSA:
        return rsa.RSAPublicNumbers(key.exponent, key.modulus).public_key()
    if key.kind == ECDSA:
        return ec.EllipticCurvePublicKey.from_encoded_point(getattr(ec, f"SECP{key.curve_bits}R1")(), key.point)
    return ed25519.Ed25519PublicKey.from_public_bytes(key.point)


def rsa_problem(key: Key) -> str:
    """Return why Go verifies no signature with an RSA key, or an empty string if it does."""
    if (bits := key.modulus.bit_length()) < RSA_BITS_MIN:
        return f"crypto/rsa: {bits}-bit keys are insecure (see https://go.dev/pkg/crypto/rsa#hdr-Minimum_key_size)"
    if key.modulus % 2 == 0:
        return "crypto/rsa: public modulus is even"
    if key.exponent < 2:
        return "crypto/rsa: public exponent too small or negative"
    if key.exponent % 2 == 0:
        return "crypto/rsa: public exponent is even"
    if key.exponent > _RSA_EXPONENT_MAX:
        return "crypto/rsa: public exponent too large"
    return ""


def signature_problem(key: Key, scheme: Scheme | None, signed: bytes, signature: bytes) -> str:
    """Return why the signature is not one of this key, or an empty string if it is."""
    if scheme is None:
        return _UNIMPLEMENTED
    if scheme.digest in ("MD5", "SHA1"):
        name = f"{scheme.digest}-RSA" if scheme.key_kind == RSA else f"{scheme.key_kind}-{scheme.digest}"
        return f"x509: cannot verify signature: insecure algorithm {name}"
    if key.kind not in (RSA, ECDSA, ED25519):
        return _UNIMPLEMENTED
    if key.kind != scheme.key_kind:
        wanted = f"an {scheme.key_kind} public key"
        return f"x509: signature algorithm specifies {wanted}, but have public key of type {key.go_type}"
    if key.kind != RSA:
        return "" if _has_signed(key, scheme, signed, signature) else f"x509: {key.kind} verification failure"
    if problem := rsa_problem(key):
        return problem
    # With PSS, OpenSSL would also take a signature without its leading zeros.
    has_full_length = len(signature) == (key.modulus.bit_length() + 7) // 8
    return "" if has_full_length and _has_signed(key, scheme, signed, signature) else "crypto/rsa: verification error"


def _has_signed(key: Key, scheme: Scheme, signed: bytes, signature: bytes) -> bool:
    from cryptography.exceptions import InvalidSignature

    try:
        _loaded(key).verify(signature, signed, *_arguments(scheme))
    except (InvalidSignature, ValueError):
        return False
    return True


def _arguments(scheme: Scheme) -> tuple[object, ...]:
    """Return what the library's `verify` needs to know of a scheme."""
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec, padding

    if scheme.key_kind == ED25519:
        return ()
    digest = getattr(hashes, scheme.digest)()
    if scheme.key_kind == ECDSA:
        return (ec.ECDSA(digest),)
    if scheme.is_pss:
        return padding.PSS(padding.MGF1(digest), digest.digest_size), digest
    return padding.PKCS1v15(), digest
