"""The two admission plugins. Until a policy is bound they cost a look at an empty list, and CEL is not loaded."""

from functools import cached_property
from typing import TYPE_CHECKING

from kubette.api import admission_rules
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin
from kubette.kube_apiserver.admission.matching import GROUP
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.lister import Lister

if TYPE_CHECKING:
    from kubette.kube_apiserver.extensions.policies.mutating import Mutator
    from kubette.kube_apiserver.extensions.policies.validating import Validator


class _PolicyPlugin(Plugin):
    def __init__(self, catalogue: Catalogue, lister: Lister, authorizer: Authorizer, registry: Registry) -> None:
        self._lister = lister
        self._parts = catalogue, lister, authorizer, registry

    def handles(self, attrs: AdmissionAttributes) -> bool:
        # These are exempt, so that a policy can always be removed and cannot block authentication or authorization.
        is_policy = attrs.group == GROUP and "admissionpolic" in attrs.resource
        return not is_policy and not admission_rules.is_review(attrs.group, attrs.resource)


class ValidatingAdmissionPolicy(_PolicyPlugin):
    name = "ValidatingAdmissionPolicy"

    @cached_property
    def _validator(self) -> "Validator":
        from kubette.kube_apiserver.extensions.policies.validating import Validator

        return Validator(*self._parts)

    async def validate(self, attrs: AdmissionAttributes) -> None:
        if bindings := await self._lister.list(GROUP, "validatingadmissionpolicybindings"):
            await self._validator.validate(
                attrs, await self._lister.list(GROUP, "validatingadmissionpolicies"), bindings
            )


class MutatingAdmissionPolicy(_PolicyPlugin):
    name = "MutatingAdmissionPolicy"

    @cached_property
    def _mutator(self) -> "Mutator":
        from kubette.kube_apiserver.extensions.policies.mutating import Mutator

        return Mutator(*self._parts)

    async def admit(self, attrs: AdmissionAttributes) -> None:
        if bindings := await self._lister.list(GROUP, "mutatingadmissionpolicybindings"):
            await self._mutator.mutate(attrs, await self._lister.list(GROUP, "mutatingadmissionpolicies"), bindings)
