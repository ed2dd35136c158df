"""Pure: reads a certificate's extensions (RFC 5280 §4.2).

Go also reads a few that decide nothing, such as the addresses of revocation lists. They are checked here too, because
a malformed one makes the whole certificate unreadable.
"""

from dataclasses import dataclass

from kubette.component_base.crypto.go_x509 import der, name_constraints, names

_SIGNS_CERTIFICATES = 0x0400  # keyCertSign, in the first two bytes of keyUsage
_KNOWN_KEY_USAGES = 0xFF80
_NEVER_CRITICAL = {
    "2.5.29.14": "subject key identifier",
    "2.5.29.35": "authority key identifier",
    "1.3.6.1.5.5.7.1.1": "authority info access",
}


@dataclass(slots=True)
class Extensions:
    """What the extensions say. None stands for a value that is absent, and so does a negative limit."""

    has_unknown_critical: bool = False
    is_ca: bool | None = None
    path_length_max: int = -1
    key_usage: int = 0
    usages: frozenset[str] = frozenset()
    alternatives: names.Alternatives = names.Alternatives()  # noqa: RUF009 (it is frozen)
    encoded_alternatives: bytes | None = None
    constraints: name_constraints.Constraints | None = None
    subject_key_id: bytes = b""
    authority_key_id: bytes = b""
    # A policy is an encoded object identifier, because it may be too large for Go's usual type.
    policies: frozenset[bytes] = frozenset()
    policy_mappings: tuple[tuple[bytes, bytes], ...] = ()
    require_explicit_policy: int = -1
    inhibit_policy_mapping: int = -1
    inhibit_any_policy: int = -1

    @property
    def key_may_sign_certificates(self) -> bool:
        return not self.key_usage or bool(self.key_usage & _SIGNS_CERTIFICATES)


def read(entries: der.Reader) -> Extensions:
    """Read a list of extensions. Raises ValueError."""
    values: dict[str, tuple[bool, bytes]] = {}
    while entries:
        entry = entries.enter(der.SEQUENCE, "malformed extension")
        oid = entry.take_oid("malformed extension OID field")
        is_critical = entry.take_boolean("malformed extension critical field")
        value = entry.take(der.OCTET_STRING, "malformed extension value field")
        if oid in values:
            raise der.invalid(f'certificate contains duplicate extension with OID "{oid}"')
        values[oid] = is_critical, value
    found = Extensions()
    for oid, (is_critical, value) in values.items():
        if is_critical and oid in _NEVER_CRITICAL:
            raise der.invalid(f"{_NEVER_CRITICAL[oid]} incorrectly marked critical")
        is_understood = _add(found, oid, value)
        found.has_unknown_critical |= is_critical and not is_understood
    return found


def _add(found: Extensions, oid: str, value: bytes) -> bool:
    """Note what one extension says, and return whether Go understands it."""
    match oid:
        case "2.5.29.14":
            found.subject_key_id = der.Reader(value, "invalid subject key identifier").take(der.OCTET_STRING)
        case "2.5.29.15":
            bits, _ = der.Reader(value, "invalid key usage").take_bits()
            found.key_usage = int.from_bytes(bits[:2].ljust(2, b"\0")) & _KNOWN_KEY_USAGES
        case "2.5.29.17":
            found.alternatives = names.read_alternatives(value)
            found.encoded_alternatives = value
            return found.alternatives != names.Alternatives()
        case "2.5.29.19":
            found.is_ca, found.path_length_max = _basic_constraints(value)
        case "2.5.29.30":
            found.constraints = name_constraints.Constraints(value)
            return not found.constraints.has_other_kinds
        case "2.5.29.31":
            _check_distribution_points(value)
        case "2.5.29.32":
            found.policies = _policies(value)
        case "2.5.29.33":
            found.policy_mappings = _policy_mappings(value)
        case "2.5.29.35":
            fields = der.Reader(value, "invalid authority key identifier").enter()
            found.authority_key_id = fields.take(der.FIELD) if fields.is_at(der.FIELD) else b""
        case "2.5.29.36":
            fields = der.Reader(value, "invalid policy constraints extension").enter()
            found.require_explicit_policy = _limit(fields, der.FIELD)
            found.inhibit_policy_mapping = _limit(fields, der.FIELD + 1)
        case "2.5.29.37":
            found.usages = _usages(value)
        case "2.5.29.54":
            found.inhibit_any_policy = der.Reader(value, "invalid inhibit any policy extension").take_integer()
        case "1.3.6.1.5.5.7.1.1":
            _check_authority_access(value)
        case _:
            return False
    return True


def _limit(fields: der.Reader, tag: int) -> int:
    return fields.take_integer(tag=tag) if fields.is_at(tag) else -1


def _basic_constraints(value: bytes) -> tuple[bool, int]:
    fields = der.Reader(value, "invalid basic constraints").enter()
    is_ca = fields.take_boolean()
    if not fields.is_at(der.INTEGER):
        return is_ca, -1
    path_length_max = fields.take_integer()
    if path_length_max < 0:
        raise fields.error()
    return is_ca, path_length_max


def _usages(value: bytes) -> frozenset[str]:
    usages = set()
    entries = der.Reader(value, "invalid extended key usages").enter()
    while entries:
        usages.add(entries.take_oid())
    return frozenset(usages)


def _policies(value: bytes) -> frozenset[bytes]:
    policies = set()
    entries = der.Reader(value, "invalid certificate policies").enter()
    while entries:
        policy = entries.enter().take(der.OBJECT_IDENTIFIER)
        if policy in policies or not der.is_oid(policy):
            raise entries.error()
        policies.add(policy)
    return frozenset(policies)


def _policy_mappings(value: bytes) -> tuple[tuple[bytes, bytes], ...]:
    """Return pairs of the issuer's policy and the subject's policy that stands for it."""
    mappings = []
    entries = der.Reader(value, "invalid policy mappings extension").enter()
    while entries:
        pair = entries.enter()
        mappings.append((pair.take(der.OBJECT_IDENTIFIER), pair.take(der.OBJECT_IDENTIFIER)))
    return tuple(mappings)


def _check_distribution_points(value: bytes) -> None:
    points = der.Reader(value, "invalid CRL distribution points").enter()
    while points:
        point = points.enter(der.SEQUENCE, "invalid CRL distribution point")
        if not point.is_at(der.CONSTRUCTED_FIELD):
            continue
        full_names = point.enter(der.CONSTRUCTED_FIELD).enter(der.CONSTRUCTED_FIELD)
        while full_names.is_at(names.URI):
            full_names.take(names.URI)


def _check_authority_access(value: bytes) -> None:
    entries = der.Reader(value, "invalid authority info access").enter()
    while entries:
        entry = entries.enter()
        entry.take_oid()
        if entry.is_at(names.URI):
            entry.take(names.URI)
