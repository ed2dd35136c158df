"""The PodSecurity plugin refuses pods, warns about templates, and checks existing pods when a namespace becomes
stricter.
"""

import asyncio
from collections.abc import Iterable
from typing import Any

from kubette.apimachinery import field_errors, k8s, meta, status
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.component_base.monitoring import metrics
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.admission import configuration as files
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.admission.pod_security import checks, configuration, policy
from kubette.kube_apiserver.admission.pod_security.configuration import Configuration
from kubette.kube_apiserver.admission.pod_security.policy import PREFIX, PRIVILEGED, Policy, Standard
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

PODS_MAX = 3000  # the most pods that are checked when a namespace's labels change
PODS_AT_ONCE = 100  # pods checked before yielding to other requests

# Where the pod, or its template, is in each kind.
_TEMPLATES = {
    ("", "pods"): (),
    ("", "podtemplates"): ("template",),
    ("", "replicationcontrollers"): ("spec", "template"),
    ("apps", "replicasets"): ("spec", "template"),
    ("apps", "deployments"): ("spec", "template"),
    ("apps", "statefulsets"): ("spec", "template"),
    ("apps", "daemonsets"): ("spec", "template"),
    ("batch", "jobs"): ("spec", "template"),
    ("batch", "cronjobs"): ("spec", "jobTemplate", "spec", "template"),
}
# The subresources that do not change what a pod may do.
_HARMLESS = frozenset({"exec", "attach", "binding", "eviction", "log", "portforward", "proxy", "status"})


class PodSecurity(Plugin):
    name = "PodSecurity"

    def __init__(self, lister: Lister, release_minor: int, document: object, registry: metrics.Registry) -> None:
        """Read the configuration, and register the metrics.

        Raises StartupError when the configuration cannot be used.
        """
        self._lister = lister
        self._minor = release_minor
        self._config = configure(document)
        resource = ("request_operation", "resource", "subresource")
        self._evaluations = registry.counter(
            "pod_security_evaluations_total",
            "[ALPHA] Checks of a pod or a pod template against a Pod Security level, by their verdict.",
            ("decision", "policy_level", "policy_version", "mode", *resource),
        )
        self._exemptions = registry.counter(
            "pod_security_exemptions_total",
            "[ALPHA] Requests that skipped Pod Security because its configuration exempts them.",
            resource,
        )
        self._errors = registry.counter(
            "pod_security_errors_total",
            "[ALPHA] Pod Security checks that met an error, such as an invalid label on the namespace.",
            ("fatal", *resource),
        )

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if attrs.operation not in (Operation.create, Operation.update):
            return False
        if (attrs.group, attrs.resource) == ("", "pods"):
            return attrs.subresource not in _HARMLESS
        return not attrs.subresource and (
            (attrs.group, attrs.resource) == ("", "namespaces") or (attrs.group, attrs.resource) in _TEMPLATES
        )

    async def validate(self, attrs: AdmissionAttributes) -> None:
        if attrs.resource == "namespaces":
            await self._namespace(attrs)
        else:
            await self._pod(attrs)

    async def _pod(self, attrs: AdmissionAttributes) -> None:
        obj = attrs.object
        is_pod = attrs.resource == "pods"
        assert obj is not None
        if attrs.namespace in self._config.namespaces:
            return self._exempt(attrs, "namespace")
        if attrs.user.name in self._config.usernames:
            return self._exempt(attrs, "user")
        namespace: k8s.Namespace | None = await self._lister.get("", "namespaces", "", attrs.namespace)
        if namespace is None:
            self._errors.inc("true", *_labels(attrs))
            if is_pod:
                raise status.internal(f'failed to lookup namespace "{attrs.namespace}"')
            return None
        wanted, faults = policy.of_labels(meta.labels(namespace), self._config.defaults)
        if not faults and (wanted.is_privileged() if is_pod else wanted.audit.level == wanted.warn.level == PRIVILEGED):
            if is_pod:
                self._count("allow", wanted.enforce, "enforce", attrs)
                attrs.annotate(PREFIX + "enforce-policy", str(Standard()))
            return None
        if is_pod and attrs.old_object is not None and not is_significant(obj, attrs.old_object):
            return None
        template: Any = obj
        for field in _TEMPLATES[attrs.group, attrs.resource]:
            template = (template or {}).get(field)
        if template is None:
            return None
        pod: k8s.PodTemplateSpec = template
        metadata = pod.get("metadata") or {}
        spec = pod.get("spec") or {}
        if spec.get("runtimeClassName") in self._config.runtime_classes:
            return self._exempt(attrs, "runtimeClass")
        if faults:
            self._errors.inc("false", *_labels(attrs))
            attrs.annotate(PREFIX + "error", f"Failed to parse policy: {field_errors.joined(faults)}")
        return self._evaluate(attrs, wanted, metadata, spec, is_enforced=is_pod)

    def _evaluate(
        self, attrs: AdmissionAttributes, wanted: Policy, metadata: k8s.ObjectMeta, spec: k8s.PodSpec, is_enforced: bool
    ) -> None:
        """Check a pod against the namespace's three standards. Raises Forbidden."""
        found: dict[Standard, str] = {}

        def violations(standard: Standard) -> str:
            if standard not in found:
                found[standard] = _sentence(checks.violations(standard, self._minor, metadata, spec))
            return found[standard]

        refused = ""
        if is_enforced:
            refused = violations(wanted.enforce)
            attrs.annotate(PREFIX + "enforce-policy", str(wanted.enforce))
            self._count("deny" if refused else "allow", wanted.enforce, "enforce", attrs)
        if violations(wanted.audit):
            attrs.annotate(
                PREFIX + "audit-violations", f'would violate PodSecurity "{wanted.audit}": {violations(wanted.audit)}'
            )
            self._count("deny", wanted.audit, "audit", attrs)
        if refused:
            raise forbidden(attrs, f'violates PodSecurity "{wanted.enforce}": {refused}')
        if violations(wanted.warn):
            attrs.warn(f'would violate PodSecurity "{wanted.warn}": {violations(wanted.warn)}')
            self._count("deny", wanted.warn, "warn", attrs)

    def _exempt(self, attrs: AdmissionAttributes, reason: str) -> None:
        attrs.annotate(PREFIX + "exempt", reason)
        self._exemptions.inc(*_labels(attrs))

    def _count(self, decision: str, standard: Standard, mode: str, attrs: AdmissionAttributes) -> None:
        version = str(standard).partition(":")[2]
        if standard.level == PRIVILEGED:
            version = policy.LATEST
        elif standard.minor is not None and standard.minor > self._minor:
            version = "future"
        self._evaluations.inc(decision, standard.level, version, mode, *_labels(attrs))

    async def _namespace(self, attrs: AdmissionAttributes[k8s.Namespace]) -> None:
        """Check a namespace's labels, and warn of the pods that a stricter standard would refuse.

        Raises Invalid for invalid labels.
        """
        assert attrs.object is not None
        labels = meta.labels(attrs.object)
        old = attrs.old_object
        wanted, faults = policy.of_labels(labels, self._config.defaults)
        before, old_faults = (
            policy.of_labels(meta.labels(old), self._config.defaults) if old is not None else (None, [])
        )
        if faults and faults != old_faults:
            raise status.invalid(attrs.kind, attrs.name, faults)
        if before is not None:
            new = wanted.enforce
            past = before.enforce
            if (
                new == past
                or new.level == PRIVILEGED
                or (new.minor == past.minor and not policy.is_stricter(new.level, past.level))
            ):
                return
        if attrs.name in self._config.namespaces:
            ignored = exempt_policy(wanted, self._config.defaults, labels)
            if ignored is not None:
                attrs.warn(
                    f'namespace "{attrs.name}" is exempt from Pod Security, and the policy ({ignored}) will be ignored'
                )
        elif before is not None:
            for text in await self._existing(attrs.name, wanted.enforce):
                attrs.warn(text)

    async def _existing(self, namespace: str, standard: Standard) -> list[str]:
        """Return warnings about the existing pods that violate a new level. Those pods keep running."""
        pods = [
            pod
            for pod in await self._lister.list("", "pods", namespace)
            if pod["spec"].get("runtimeClassName") not in self._config.runtime_classes
        ]
        names: dict[str, list[str]] = {}
        for number, pod in enumerate(one_of_each_first(pods)[:PODS_MAX]):
            if number % PODS_AT_ONCE == PODS_AT_ONCE - 1:
                await asyncio.sleep(0)
            found = checks.violations(standard, self._minor, pod["metadata"], pod["spec"])
            if found:
                names.setdefault(", ".join(one.reason for one in found), []).append(meta.name(pod))
        texts = []
        if len(pods) > PODS_MAX:
            texts.append(
                f"new PodSecurity enforce level only checked against the first {PODS_MAX} of {len(pods)} existing pods"
            )
        if names:
            texts.append(
                f'existing pods in namespace "{namespace}" violate the new PodSecurity enforce level "{standard}"'
            )
        return texts + sorted(f"{_named(found)}: {reasons}" for reasons, found in names.items())


def configure(document: object) -> Configuration:
    if document is None:
        return configuration.load({})
    try:
        given = files.decode(
            document, files.document("PodSecurityConfiguration", **configuration.FIELDS), configuration.API_VERSIONS
        )
    except ShapeError as error:
        raise files.unusable(PodSecurity.name, error) from None
    defaults, exemptions = configuration.faults(given)
    if defaults or exemptions:
        why = (
            f"configuration error: {field_errors.joined(defaults)}"
            if defaults
            else f"invalid: {field_errors.joined(exemptions)}"
        )
        raise StartupError(
            f'failed to apply admission: failed to initialize admission plugin "PodSecurity": PodSecurity {why}'
        )
    return configuration.load(given)


def _labels(attrs: AdmissionAttributes) -> tuple[str, str, str]:
    return attrs.operation.lower(), "pod" if attrs.resource == "pods" else "controller", attrs.subresource


def _sentence(found: list[checks.Violation]) -> str:
    return ", ".join(map(str, found))


def _named(pods: list[str]) -> str:
    """Name the first pod, and say how many others there are."""
    others = len(pods) - 1
    return min(pods) + (f" (and {others} other pod{'s' if others > 1 else ''})" if others else "")


def is_significant(pod: k8s.Pod, old: k8s.Pod) -> bool:
    """Return whether an update adds containers or changes images, so that the pod must be checked again."""

    def images(found: k8s.Pod, field: str) -> list[str | None]:
        return [one.get("image") for one in get_in(found, "spec", field) or ()]

    if any(images(pod, field) != images(old, field) for field in ("containers", "initContainers")):
        return True
    known = {one["name"]: one.get("image") for one in old["spec"].get("ephemeralContainers") or ()}
    return any(known.get(one["name"]) != one.get("image") for one in pod["spec"].get("ephemeralContainers") or ())


def one_of_each_first(pods: Iterable[k8s.Pod]) -> list[k8s.Pod]:
    """Put one pod of each controller first, so that a limit leaves out only similar pods."""
    seen: set[str] = set()
    first: list[k8s.Pod] = []
    copies: list[k8s.Pod] = []
    for pod in pods:
        owner = meta.controller_of(pod)
        uid = owner["uid"] if owner else ""
        (copies if uid and uid in seen else first).append(pod)
        seen.add(uid)
    return first + copies


def exempt_policy(wanted: Policy, defaults: Policy, labels: dict[str, str]) -> str | None:
    """Describe the policy labels that an exempt namespace ignores, or return None if they need no warning."""
    if wanted.is_privileged() or wanted.equals(defaults):
        return None
    return ", ".join(
        f"{mode}={standard}"
        for mode, standard in zip(policy.MODES, wanted, strict=True)
        if standard.level != PRIVILEGED and (PREFIX + mode in labels or f"{PREFIX}{mode}-version" in labels)
    )
