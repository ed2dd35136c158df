"""Pure: checks the certificate policies of a chain (RFC 5280 §6.1).

No program of Kubernetes asks for a particular policy. So it matters only whether a CA demands one, and whether any is
left at the leaf. For that, the RFC's tree can be reduced to its lowest level. A *level* maps each policy that is still
valid to the policies by which the next certificate may continue it.
"""

from collections.abc import Sequence

from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.component_base.crypto.go_x509.extensions import Extensions

_ANY = bytes.fromhex("551d2000")  # anyPolicy, which is 2.5.29.32.0
_Level = dict[bytes, set[bytes]]


def are_valid(chain: Sequence[Certificate]) -> bool:
    """Judge a chain that begins with its leaf. The policies of its root do not count."""
    if len(chain) == 1:
        return True
    level: _Level = {_ANY: {_ANY}}
    # Each counter says after how many more certificates a rule sets in.
    until_required = until_no_mapping = until_no_any = len(chain)
    all_have_policies = True
    for authority in reversed(chain[1:-1]):
        own = authority.extensions
        all_have_policies &= bool(own.policies)
        is_self_issued = authority.issuer.encoded == authority.subject.encoded
        level = _continued(level, own, may_use_any=until_no_any > 0 or is_self_issued)
        if until_no_mapping <= 0:
            level = _without_mapped(level, own)
        elif _maps_any(own) and all_have_policies:
            return False
        else:
            level = _mapped(level, own)
        step = 0 if is_self_issued else 1
        until_required = _lowered(until_required - step, own.require_explicit_policy)
        until_no_mapping = _lowered(until_no_mapping - step, own.inhibit_policy_mapping)
        until_no_any = _lowered(until_no_any - step, own.inhibit_any_policy)
    leaf = chain[0].extensions
    is_required = until_required <= 1 or leaf.require_explicit_policy == 0
    return not is_required or bool(_continued(level, leaf, may_use_any=until_no_any > 0))


def _lowered(counter: int, limit: int) -> int:
    return counter if limit < 0 else min(counter, limit)


def _continued(level: _Level, own: Extensions, may_use_any: bool) -> _Level:
    expected = set[bytes]().union(*level.values())
    named = own.policies - {_ANY}
    valid = set(named if _ANY in level else named & expected)
    if may_use_any and _ANY in own.policies:
        valid |= expected
    return {policy: {policy} for policy in valid}


def _maps_any(own: Extensions) -> bool:
    return any(_ANY in pair for pair in own.policy_mappings)


def _mapped(level: _Level, own: Extensions) -> _Level:
    mapped: _Level = {}
    for issuers, subjects in own.policy_mappings:
        if issuers in level or _ANY in level:
            mapped.setdefault(issuers, set()).add(subjects)
    return level | mapped


def _without_mapped(level: _Level, own: Extensions) -> _Level:
    mapped = {issuers for issuers, _ in own.policy_mappings}
    return {policy: expected for policy, expected in level.items() if policy not in mapped}
