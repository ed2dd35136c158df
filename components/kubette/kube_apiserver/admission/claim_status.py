"""Each part of a ResourceClaim's status needs a permission of its own (DRAResourceClaimGranularStatusAuthorization).

Upstream does this in the validation of claims. The verb is that of the request, so `update` or `patch`.
"""

from collections.abc import Sequence

from kubette.api import device_claims
from kubette.apimachinery import field_errors, k8s, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes, UserInfo
from kubette.stdx.mappings import get_in

_GROUP = "resource.k8s.io"
_NODE_NAME = "authentication.kubernetes.io/node-name"


class ClaimStatusAccess(Plugin):
    name = "ClaimStatusAccess"

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (attrs.group, attrs.resource, attrs.subresource) == (_GROUP, "resourceclaims", "status")

    async def validate(self, attrs: AdmissionAttributes[k8s.ResourceClaim]) -> None:
        new = attrs.object or {}
        old = attrs.old_object or {}
        errors = []
        if _binding(new) != _binding(old) and not await self._may(attrs.user, [attrs.verb], "binding"):
            why = (
                'changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", '
                f'verb="{attrs.verb}" permission: {_refusal(attrs.user, attrs.verb, "binding", "at the cluster scope")}'
            )
            errors.append(field_errors.forbidden("status.allocation", why))
        scopes = ["associated-node", "arbitrary-node"] if _is_on_node(attrs.user, new) else ["arbitrary-node"]
        verbs = [f"{scope}:{attrs.verb}" for scope in scopes]
        for driver in _changed_drivers(new, old):
            if not await self._may(attrs.user, verbs, "driver", attrs.namespace, driver):
                refusal = _refusal(attrs.user, verbs[0], "driver", f'in the namespace "{attrs.namespace}"', driver)
                why = (
                    'changing status.devices requires resource="resourceclaims/driver", '
                    f'verb="[{" ".join(verbs)}]" permission: {refusal}'
                )
                errors.append(field_errors.forbidden("status.devices", why))
        if errors:
            raise status.invalid(f"{attrs.kind}.{attrs.group}", attrs.name, errors)

    async def _may(
        self, user: UserInfo, verbs: Sequence[str], subresource: str, namespace: str = "", name: str = ""
    ) -> bool:
        for verb in verbs:
            question = AuthzAttributes(user, verb, _GROUP, "v1", "resourceclaims", subresource, namespace, name)
            if (await self._authorizer.authorize(question)).allowed:
                return True
        return False


def _refusal(user: UserInfo, verb: str, subresource: str, place: str, name: str = "") -> str:
    why = f'User "{user.name}" cannot {verb} resource "resourceclaims/{subresource}" in API group "{_GROUP}" {place}'
    return str(status.forbidden(f"resourceclaims.{_GROUP}", name, why))


def _binding(claim: k8s.ResourceClaim) -> list[object]:
    return [device_claims.allocation(claim), device_claims.reservations(claim)]


def _changed_drivers(new: k8s.ResourceClaim, old: k8s.ResourceClaim) -> list[str]:
    """Return the drivers whose device status changed. Deallocating a claim drops that status without a check."""
    if device_claims.allocation(new) is None:
        return []
    before = get_in(old, "status", "devices") or []
    after = get_in(new, "status", "devices") or []
    return sorted({one.get("driver", "") for one in [*before, *after] if (one in before) != (one in after)})


def _is_on_node(user: UserInfo, claim: k8s.ResourceClaim) -> bool:
    """Return whether the user is a service account with a token bound to the node that has the claim's devices."""
    names = list(user.extra.get(_NODE_NAME, ()))
    if not user.name.startswith("system:serviceaccount:") or len(names) != 1:
        return False
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": names}]}
    return get_in(claim, "status", "allocation", "nodeSelector", "nodeSelectorTerms") == [term]
