"""The plugins MutatingAdmissionWebhook and ValidatingAdmissionWebhook.

Mutating webhooks are asked one after another, in the order of their configurations' names, each with the previous one's
result. Validating webhooks are called all at once. Configurations are read from the watch cache at each request:
nothing is derived from them that could be out of date.
"""

import asyncio
import contextlib
import os
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

import orjson

from kubette.api import admission_rules, changes
from kubette.apimachinery import k8s, meta, patch, status
from kubette.apimachinery.objects import Object
from kubette.component_base import logs, version
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kube_apiserver.admission import configuration, matching
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin, Version, forbidden
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.extensions.webhooks import review
from kubette.kube_apiserver.extensions.webhooks.client import UnusableClientConfig, WebhookClient, WebhookError
from kubette.kube_apiserver.extensions.webhooks.credentials import Credentials
from kubette.kube_apiserver.extensions.webhooks.metrics import Metrics
from kubette.kube_apiserver.extensions.webhooks.review import NoVerdict, Verdict
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.clock import Clock

log = logs.logger(__name__)


_ANNOTATIONS = "webhook.admission.k8s.io"
_CONFIGURATIONS = {
    "WebhookAdmissionConfiguration": "apiserver.config.k8s.io/v1",
    "WebhookAdmission": "apiserver.config.k8s.io/v1alpha1",
}


@dataclass(frozen=True, slots=True)
class Means:
    """The dependencies that both webhook plugins share."""

    lister: Lister
    authorizer: Authorizer
    client: WebhookClient
    metrics: Metrics
    clock: Clock
    skips_reviews: bool = False


class Invocation(NamedTuple):
    """A webhook that a request concerns, and the AdmissionRequest for it."""

    hook: k8s.MutatingWebhook  # A validating webhook has the same fields, except for `reinvocationPolicy`.
    version: Version
    request: Object


class _Webhooks(Plugin):
    resource = ""
    step = ""
    may_patch = False

    def __init__(self, means: Means, document: object) -> None:
        self._means = means
        try:
            self._credentials = Credentials(_kubeconfig_path(document))
        except ShapeError as error:
            raise configuration.unusable(self.name, error) from error

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if self._means.skips_reviews and admission_rules.is_review(attrs.group, attrs.resource):
            return False
        return not matching.is_exempt(attrs)

    @contextlib.contextmanager
    def _waiting(self, attrs: AdmissionAttributes) -> Iterator[None]:
        began = self._means.clock.monotonic()
        try:
            yield
        finally:
            attrs.request.waited_for_webhooks(self._means.clock.monotonic() - began)

    async def _hooks(self) -> list[tuple[str, k8s.MutatingWebhook]]:
        """Return all webhooks, each with the name of its configuration."""
        found = await self._means.lister.list(matching.GROUP, self.resource)
        return [(meta.name(one), hook) for one in sorted(found, key=meta.name) for hook in one.get("webhooks") or ()]

    async def _invocation(self, attrs: AdmissionAttributes, hook: k8s.MutatingWebhook) -> Invocation | None:
        version = matching.by_rules(attrs, hook.get("rules") or (), hook["matchPolicy"])
        if version is None or not matching.by_object(attrs, hook.get("objectSelector")):
            return None
        if not await matching.by_namespace(attrs, hook.get("namespaceSelector"), self._means.lister):
            return None
        request = {"uid": str(uuid.uuid4()), **matching.admission_request(attrs, version)}
        request["object"] = await attrs.request.shown(attrs.object, version)
        request["oldObject"] = await attrs.request.shown(attrs.old_object, version)
        return Invocation(hook, version, request) if await self._meets_conditions(attrs, hook, request) else None

    async def _meets_conditions(self, attrs: AdmissionAttributes, hook: k8s.MutatingWebhook, request: Object) -> bool:
        if not hook.get("matchConditions"):
            return True
        from kubette.kube_apiserver.auth.match_conditions import ConditionError
        from kubette.kube_apiserver.expressions import match_conditions
        from kubette.kube_apiserver.expressions.admission import Inputs

        inputs = Inputs(request["object"], request["oldObject"], request, attrs.user, self._means.authorizer)
        try:
            return await match_conditions.matches(hook["matchConditions"], inputs)
        except ConditionError as error:
            if hook["failurePolicy"] == "Ignore":
                return False
            raise forbidden(attrs, str(error)) from error

    async def _call(self, attrs: AdmissionAttributes, invocation: Invocation, failed_open_key: str) -> list[Object]:
        """Call the webhook and return its patch, if any. Raises the error that the client should get."""
        name = invocation.hook["name"]
        means = self._means
        # stored by a release that had v1beta1
        if attrs.dry_run and invocation.hook["sideEffects"] not in ("None", "NoneOnDryRun"):
            raise status.bad_request(f'admission webhook "{name}" does not support dry run')
        began = means.clock.monotonic()

        def count(code: int, rejection: str = "") -> None:
            means.metrics.called(name, self.step, attrs.operation, means.clock.monotonic() - began, code, rejection)

        try:
            verdict = await self._ask(invocation)
        except NoVerdict as error:
            if invocation.hook["failurePolicy"] != "Ignore":
                log.warning("Failed calling webhook, failing closed", webhook=name, err=error)
                count(error.code, "calling_webhook_error")
                raise status.internal(f'failed calling webhook "{name}": {error}') from error
            log.warning("Failed calling webhook, failing open", webhook=name, err=error)
            count(error.code)
            means.metrics.failed_open(name, self.step)
            attrs.annotate(failed_open_key, name)
            return []
        for key, value in verdict.annotations.items():
            attrs.annotate(key, value)
        for warning in verdict.warnings:
            attrs.warn(warning)
        if verdict.refusal is not None:
            count(verdict.refusal.code, "no_error")
            raise verdict.refusal
        count(200)
        return verdict.patch

    async def _ask(self, invocation: Invocation) -> Verdict:
        hook = invocation.hook
        asked = review.question(hook, invocation.request)
        try:
            answer = await self._means.client.post(
                hook["clientConfig"], asked, hook["timeoutSeconds"], self._credentials
            )
        except UnusableClientConfig as error:
            raise NoVerdict(f"could not get REST client: {error}", error.code) from error
        except WebhookError as error:
            raise NoVerdict(f"failed to call webhook: {error}", error.code) from error
        try:
            return review.verdict(hook["name"], asked, answer, may_patch=self.may_patch)
        except review.UndecodablePatch as error:
            if changes.FAILURE_POLICY_COVERS_PATCHES.is_in(version.minor()):
                raise
            raise status.internal(error.cause) from None


class MutatingAdmissionWebhook(_Webhooks):
    name = "MutatingAdmissionWebhook"
    resource = "mutatingwebhookconfigurations"
    step = "admit"
    may_patch = True

    async def admit(self, attrs: AdmissionAttributes) -> None:
        hooks = await self._hooks()
        if not hooks:
            return
        again = attrs.reinvocation(self.name)
        again.begin(attrs.object)
        for index, (owner, hook) in enumerate(hooks):
            who = (owner, hook["name"])
            if again.is_due(who) and (invocation := await self._invocation(attrs, hook)):
                changed = await self._mutate(
                    attrs, invocation, owner, f"{_ANNOTATIONS}/round_{again.round}_index_{index}"
                )
                again.invoked(who, changed=changed, if_needed=hook["reinvocationPolicy"] == "IfNeeded")
        again.end(attrs.object)

    async def _with_patch(self, attrs: AdmissionAttributes, invocation: Invocation, operations: list[Object]) -> Object:
        try:
            return await attrs.request.taken(_patched(invocation, operations), invocation.version, attrs.object)
        except status.ApiError:
            self._means.metrics.unusable_patch(invocation.hook["name"], attrs.operation)
            raise

    async def _mutate(self, attrs: AdmissionAttributes, invocation: Invocation, owner: str, key: str) -> bool:
        """Call a mutating webhook, apply its patch, and return whether the object changed."""
        before = attrs.object
        who = {"configuration": owner, "webhook": invocation.hook["name"]}
        try:
            with self._waiting(attrs):
                operations = await self._call(attrs, invocation, f"failed-open.mutation.{key}")
            if operations:
                attrs.object = await self._with_patch(attrs, invocation, operations)
                if attrs.records_bodies:
                    attrs.annotate(
                        f"patch.{key}",
                        orjson.dumps({**who, "patch": operations, "patchType": review.JSON_PATCH}).decode(),
                    )
        finally:
            changed = attrs.object != before
            attrs.annotate(f"mutation.{key}", orjson.dumps({**who, "mutated": changed}).decode())
        return changed


class ValidatingAdmissionWebhook(_Webhooks):
    name = "ValidatingAdmissionWebhook"
    resource = "validatingwebhookconfigurations"
    step = "validating"

    async def validate(self, attrs: AdmissionAttributes) -> None:
        invocations = [one for _, hook in await self._hooks() if (one := await self._invocation(attrs, hook))]
        if not invocations:
            return
        calls = (
            self._call(attrs, one, f"failed-open.validating.{_ANNOTATIONS}/round_0_index_{index}")
            for index, one in enumerate(invocations)
        )
        # Wait for all webhooks, so that one's warnings are returned along with another's denial.
        with self._waiting(attrs):
            outcomes = await asyncio.gather(*calls, return_exceptions=True)
        for outcome in outcomes:
            if isinstance(outcome, BaseException):
                raise outcome


def _patched(invocation: Invocation, operations: list[Object]) -> Object:
    """Apply a webhook's patch. A patch that does not apply fails the request, whatever the failure policy."""
    if invocation.request["object"] is None:
        name = invocation.hook["name"]
        raise status.internal(
            f'admission webhook "{name}" attempted to modify the object, which is not supported for this operation'
        )
    try:
        return patch.json_patch(invocation.request["object"], operations)
    except patch.PatchError as error:
        raise status.internal(str(error)) from None


def _kubeconfig_path(document: object) -> str:
    if document is None:
        return ""
    kind = (
        "WebhookAdmission"
        if isinstance(document, dict) and document.get("kind") == "WebhookAdmission"
        else "WebhookAdmissionConfiguration"
    )
    schema = configuration.document(kind, kubeConfigFile=configuration.TEXT)
    path: str = configuration.decode(document, schema, frozenset({_CONFIGURATIONS[kind]})).get("kubeConfigFile", "")
    if not os.path.isabs(path):
        raise ShapeError(f'kubeConfigFile: Invalid value: "{path}": must be an absolute file path')
    return path
