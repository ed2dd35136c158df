"""Pure: builds the chains from a certificate to a trusted one, and judges them (Go: Certificate.Verify).

Every certificate in the pool of roots is trusted as it is, whether it is a root CA, an intermediate CA or the peer's
own. Any certificate with the issuer's name may be the issuer, and only the signature decides. Key identifiers merely
say which one to try first.
"""

import datetime
import enum
import functools
from collections.abc import Iterable, Iterator, Sequence

from kubette.component_base.crypto.go_x509 import certificates, host_names, keys, policies
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.stdx.go_quoting import quoted

# These are extended key usages (RFC 5280 §4.2.1.12).
SERVER_AUTH = "1.3.6.1.5.5.7.3.1"
CLIENT_AUTH = "1.3.6.1.5.5.7.3.2"
ANY_USAGE = "2.5.29.37.0"

UNKNOWN_AUTHORITY = "x509: certificate signed by unknown authority"
CANDIDATES_MAX = 100  # This bounds the work that one peer can cause, because each candidate may cost a signature.

_EPOCH = datetime.datetime(1970, 1, 1)
_YEAR_ONE = (datetime.datetime.min - _EPOCH).total_seconds()
_YEAR_10000 = (datetime.datetime.max - _EPOCH).total_seconds()

Chain = tuple[Certificate, ...]


class Cause(enum.Enum):
    """The kinds of refusal that have a TLS alert of their own."""

    UNKNOWN_AUTHORITY = enum.auto()
    OUT_OF_DATE = enum.auto()
    OTHER = enum.auto()


class Untrusted(ValueError):
    """No chain vouches for a certificate."""

    def __init__(self, text: str, cause: Cause = Cause.OTHER) -> None:
        super().__init__(text)
        self.cause = cause


class Pool:
    """A set of certificates that never changes (Go: CertPool)."""

    def __init__(self, members: Iterable[Certificate] = ()) -> None:
        self._members = dict.fromkeys(members)  # This is a set that keeps its order.
        self._by_subject: dict[bytes, list[Certificate]] = {}
        for member in self._members:
            self._by_subject.setdefault(member.subject.encoded, []).append(member)

    def __iter__(self) -> Iterator[Certificate]:
        return iter(self._members)

    def __len__(self) -> int:
        return len(self._members)

    def __contains__(self, certificate: Certificate) -> bool:
        return certificate in self._members

    def possible_issuers(self, child: Certificate) -> list[Certificate]:
        """Return the members that have the name of a certificate's issuer, with the most likely one first."""
        wanted = child.extensions.authority_key_id

        def rank(member: Certificate) -> int:
            own = member.extensions.subject_key_id
            if own == wanted:
                return 0
            return 2 if own and wanted else 1

        return sorted(self._by_subject.get(child.issuer.encoded, ()), key=rank)


def verify(sent: Sequence[Certificate], roots: Pool, now: float, usage: str = ANY_USAGE, host: str = "") -> Chain:
    """Return a good chain from the first of the certificates to one of the roots. Raises Untrusted.

    The other certificates may be intermediates, in any order. With `host`, the first one must be for that host.
    """
    leaf = sent[0]
    _check_alone(leaf, now)
    if host and (mismatch := host_names.mismatch(leaf, host)):
        raise Untrusted(mismatch)
    if leaf in roots:
        return _first_fit([(leaf,)], usage)
    return _first_fit(_Search(roots, Pool(sent[1:]), now).complete((leaf,)), usage)


def has_signed(issuer: Certificate, child: Certificate) -> bool:
    """Return whether one certificate is another's issuer. That alone is no reason to trust the child."""
    return child.issuer.encoded == issuer.subject.encoded and not signature_problem(child, issuer)


@functools.lru_cache(certificates.REMEMBERED_MAX)
def signature_problem(child: Certificate, issuer: Certificate) -> str:
    """Return why one certificate has not validly signed another, or an empty string if it has."""
    # A certificate of version 1 cannot say that it is a CA.
    may_sign = issuer.is_ca or issuer.version < 3
    if not may_sign or not issuer.extensions.key_may_sign_certificates:
        return "x509: invalid signature: parent certificate cannot sign this kind of certificate"
    return keys.signature_problem(issuer.key, child.scheme, child.signed, child.signature)


def _check_alone(certificate: Certificate, now: float) -> None:
    if certificate.extensions.has_unknown_critical:
        raise Untrusted("x509: unhandled critical extension")
    if certificate.not_before <= now <= certificate.not_after:
        return
    is_early = now < certificate.not_before
    limit = f"before {time_text(certificate.not_before)}" if is_early else f"after {time_text(certificate.not_after)}"
    text = f"x509: certificate has expired or is not yet valid: current time {time_text(now)} is {limit}"
    raise Untrusted(text, Cause.OUT_OF_DATE)


def time_text(seconds: float) -> str:
    """Write a time in the form of RFC 3339."""
    printable = min(max(seconds // 1, _YEAR_ONE), _YEAR_10000 - 1)
    return f"{(_EPOCH + datetime.timedelta(seconds=printable)).isoformat(timespec='seconds')}Z"


class _Search:
    """Finds all chains for one certificate, depth first."""

    def __init__(self, roots: Pool, intermediates: Pool, now: float) -> None:
        self._roots = roots
        self._intermediates = intermediates
        self._now = now
        self._candidates = 0

    def complete(self, chain: Chain) -> list[Chain]:
        """Return each way in which a chain can go on to a root. Raises Untrusted if there is none.

        The error is that of the last issuer whose signature was right. If there was no such issuer, it tells of the
        first wrong signature.
        """
        child = chain[-1]
        found: list[Chain] = []
        failure: Untrusted | None = None
        hint = ""
        for issuer, is_root in self._possible_issuers(child):
            self._candidates += 1
            if self._candidates > CANDIDATES_MAX:
                failure = Untrusted("x509: signature check attempts limit reached while verifying certificate chain")
                break
            if not issuer.key.kind or _is_repeated(issuer, chain):
                continue
            if problem := signature_problem(child, issuer):
                hint = hint or _hint(problem, issuer)
                continue
            try:
                self._check_issuer(issuer, chain, is_root)
                found += [(*chain, issuer)] if is_root else self.complete((*chain, issuer))
            except Untrusted as error:
                failure = error
        if not found:
            raise failure or Untrusted(UNKNOWN_AUTHORITY + hint, Cause.UNKNOWN_AUTHORITY)
        return found

    def _possible_issuers(self, child: Certificate) -> list[tuple[Certificate, bool]]:
        roots = [(issuer, True) for issuer in self._roots.possible_issuers(child)]
        return roots + [(issuer, False) for issuer in self._intermediates.possible_issuers(child)]

    def _check_issuer(self, issuer: Certificate, below: Chain, is_root: bool) -> None:
        _check_alone(issuer, self._now)
        if not is_root and not issuer.is_ca:
            raise Untrusted("x509: certificate is not authorized to sign other certificates")
        if 0 <= issuer.extensions.path_length_max < len(below) - 1:
            raise Untrusted("x509: too many intermediates for path length constraint")


def _is_repeated(issuer: Certificate, chain: Chain) -> bool:
    """Return whether an issuer would close a loop, because the chain already has its name, its key and its SANs."""
    own = issuer.extensions.encoded_alternatives
    for earlier in chain:
        if earlier.subject.encoded != issuer.subject.encoded or earlier.key_info != issuer.key_info:
            continue
        other = earlier.extensions.encoded_alternatives
        if own == other:
            return True
        if own is None or other is None:
            return False  # Go looks no further here.
    return False


def _hint(problem: str, issuer: Certificate) -> str:
    subject = issuer.subject
    name = subject.common_name or next(iter(subject.organizations), f"serial:{issuer.serial_text}")
    candidate = f"candidate authority certificate {quoted(name)}"
    return f" (possibly because of {quoted(problem)} while trying to verify {candidate})"


def _first_fit(chains: Sequence[Chain], usage: str) -> Chain:
    """Return the first chain whose policies, usages and constraints all hold. Raises Untrusted."""
    wrong_policies = 0
    wrong_usages = 0
    violations = []
    for chain in chains:
        if not policies.are_valid(chain):
            wrong_policies += 1
        elif not all(_allows(certificate, usage) for certificate in chain):
            wrong_usages += 1
        elif violation := _violation(chain):
            violations.append(violation)
        else:
            return chain
    if violations:
        problem = "a root or intermediate certificate is not authorized to sign for this name"
        raise Untrusted(f"x509: {problem}: {violations[0]}")
    if not wrong_policies:
        raise Untrusted("x509: certificate specifies an incompatible key usage")
    of_usages = f"{wrong_usages} candidate chains with incompatible key usage, " if wrong_usages else ""
    raise Untrusted(f"x509: no valid chains built: {of_usages}{wrong_policies} candidate chains with invalid policies")


def _allows(certificate: Certificate, usage: str) -> bool:
    """Return whether a certificate allows a usage. A CA's usages limit everything below it."""
    listed = certificate.extensions.usages
    return usage == ANY_USAGE or not listed or usage in listed or ANY_USAGE in listed


def _violation(chain: Chain) -> str:
    """Return the first name in a chain for which a CA above it may not sign."""
    for position, certificate in enumerate(chain):
        for authority in chain[position + 1 :]:
            constraints = authority.extensions.constraints
            if constraints and (violation := constraints.violation(certificate.extensions.alternatives)):
                return violation
    return ""
