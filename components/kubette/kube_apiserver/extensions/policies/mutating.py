"""Runs MutatingAdmissionPolicies. Each mutation gets the result of the previous one, with defaults applied."""

from kubette.api.cel.admission import Expression
from kubette.api.cel.program import BUDGET
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.status import ApiError
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Version, forbidden
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.auth.match_conditions import ConditionError
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.expressions.admission import OutOfBudget, evaluate
from kubette.kube_apiserver.expressions.match_conditions import matches
from kubette.kube_apiserver.extensions.policies import patches
from kubette.kube_apiserver.extensions.policies.check_metrics import CheckMetrics
from kubette.kube_apiserver.extensions.policies.invocations import Denial, Invocation, Invocations
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.clock import SYSTEM_CLOCK

_PATCHERS = {"ApplyConfiguration": patches.with_configuration, "JSONPatch": patches.with_json_patch}


class Mutator:
    def __init__(self, catalogue: Catalogue, lister: Lister, authorizer: Authorizer, registry: Registry) -> None:
        self._catalogue = catalogue
        self._invocations = Invocations(catalogue, lister, authorizer)
        self._metrics = CheckMetrics(registry, "mutating")

    async def mutate(self, attrs: AdmissionAttributes, policies: list[Object], bindings: list[Object]) -> None:
        invocations, denials = await self._invocations.of(attrs, policies, bindings)
        rounds = attrs.reinvocation("MutatingAdmissionPolicy")
        rounds.begin(attrs.object)
        has_mutated = False
        for invocation in invocations:
            policy = invocation.policy
            binding = meta.name(invocation.binding)
            before = attrs.object
            who = binding, meta.name(invocation.params or {})
            try:
                if not rounds.is_due(who) or not await matches(
                    policy.spec.get("matchConditions", ()), await self._invocations.inputs(attrs, invocation)
                ):
                    continue
            except ConditionError as error:
                errors = [str(error)]
            else:
                errors = [
                    await self._timed(attrs, invocation, *mutation)
                    for mutation in policy.mutations
                    if before is not None
                ]
                has_mutated |= not all(errors)
                rounds.invoked(
                    who, changed=attrs.object != before, if_needed=policy.spec["reinvocationPolicy"] == "IfNeeded"
                )
            denials += [
                Denial(policy.name, binding, error, "Invalid")
                for error in errors
                if error and not policy.ignores_failures
            ]
        # Unlike a webhook, a policy that asks for reinvocation runs again after any mutation, including its own.
        rounds.invoked(None, changed=has_mutated, if_needed=False)
        rounds.end(attrs.object)
        if denials:
            raise _refusal(attrs, denials)

    async def _timed(
        self, attrs: AdmissionAttributes, invocation: Invocation, patch_type: str, expression: Expression
    ) -> str:
        """Apply a mutation and record its duration. Return why it failed, or an empty string."""
        began = SYSTEM_CLOCK.monotonic()
        problem = ""
        try:
            await self._apply(attrs, invocation, patch_type, expression)
        except (patches.MutationError, OutOfBudget) as error:
            problem = str(error)
        self._metrics.observe(
            SYSTEM_CLOCK.monotonic() - began, invocation.policy.name, meta.name(invocation.binding), problem
        )
        return problem

    async def _apply(
        self, attrs: AdmissionAttributes, invocation: Invocation, patch_type: str, expression: Expression
    ) -> None:
        inputs = await self._invocations.inputs(attrs, invocation)
        assert inputs.object is not None
        (result,), _ = await evaluate([expression], inputs, invocation.policy.variables, BUDGET)
        if result.error:
            raise patches.MutationError(result.error)
        changed = _PATCHERS[patch_type](inputs.object, result.value, self._schema(invocation.version))
        if changed is not inputs.object:
            attrs.object = await attrs.request.taken(changed, invocation.version, attrs.object)

    def _schema(self, version: Version) -> Schema:
        """Return the schema of the request's body. A subresource's kind may differ from that of its resource."""
        current = self._catalogue.current
        definition = current.find(*version.resource)
        return (
            definition.schema
            if definition and definition.kind.gvk == version.kind
            else current.schemas.for_gvk(*version.kind)
        ) or Schema("deduced")


def _refusal(attrs: AdmissionAttributes, denials: list[Denial]) -> ApiError:
    causes = []
    for policy, binding, message, _ in denials:
        who = f"'{policy}' with binding '{binding}'" if binding else f'"{policy}"'
        causes.append({"message": f"policy {who} denied request: {message}"})
    return ApiError(
        403, denials[0].reason or "Forbidden", causes[0]["message"], {**forbidden(attrs, "").details, "causes": causes}
    )
