"""Decides whether a request matches a webhook or a policy, and builds the AdmissionRequest for them."""

from collections.abc import Mapping, Sequence
from typing import Any

from kubette.api import admission_rules
from kubette.apimachinery import k8s, meta, selectors, status
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Version
from kubette.kube_apiserver.lister import Lister

GROUP = "admissionregistration.k8s.io"


def is_exempt(attrs: AdmissionAttributes) -> bool:
    """Return whether the request configures admission. It is then exempt, so that a mistake can always be undone."""
    return attrs.group == GROUP


def by_rules(attrs: AdmissionAttributes, given: Sequence[Mapping[str, Any]], match_policy: str) -> Version | None:
    """Return the version in which the rules want to see the request, or None if no rule matches."""
    request = attrs.request
    is_namespaced = bool(attrs.namespace) and not is_about_namespace(attrs)

    def first_of(versions: Sequence[Version]) -> Version | None:
        for rule in given:
            if admission_rules.covers_name(rule, attrs.name):
                for version in versions:
                    if admission_rules.covers(
                        rule, attrs.operation, version.resource, request.subresource, is_namespaced=is_namespaced
                    ):
                        return version
        return None

    return first_of([request.asked]) or (first_of(request.equivalents) if match_policy == "Equivalent" else None)


def by_object(attrs: AdmissionAttributes, selector: k8s.LabelSelector | None) -> bool:
    """Return whether an `objectSelector` matches the new or old object. The options of a CONNECT cannot have labels."""
    if not selector:
        return True
    wanted = selectors.from_label_selector(selector)
    return any(
        one is not None and "metadata" in one and wanted.matches(meta.labels(one))
        for one in (attrs.object, attrs.old_object)
    )


async def by_namespace(attrs: AdmissionAttributes, selector: k8s.LabelSelector | None, lister: Lister) -> bool:
    """Return whether a `namespaceSelector` selects the request. Raises NotFound.

    A Namespace is matched by its own labels. Every other cluster-scoped object is selected.
    """
    if not selector or not (attrs.namespace or is_about_namespace(attrs)):
        return True
    if is_about_namespace(attrs):
        namespace = attrs.old_object if attrs.subresource or attrs.operation is Operation.delete else attrs.object
    else:
        namespace = await lister.get("", "namespaces", "", attrs.namespace)
    if namespace is None:
        raise status.not_found("namespaces", attrs.namespace)
    return selectors.from_label_selector(selector).matches(meta.labels(namespace))


def is_about_namespace(attrs: AdmissionAttributes) -> bool:
    return attrs.resource == "namespaces" and not attrs.group


def admission_request(attrs: AdmissionAttributes, version: Version) -> Object:
    """Return the AdmissionRequest without its `uid`, `object` and `oldObject`."""
    request = attrs.request
    user = attrs.user
    who = {
        "username": user.name,
        "uid": user.uid,
        "groups": list(user.groups),
        "extra": {key: list(values) for key, values in user.extra.items()},
    }
    told = {
        "kind": version.kind._asdict(),
        "resource": version.resource._asdict(),
        "subResource": request.subresource,
        "requestKind": request.asked.kind._asdict(),
        "requestResource": request.asked.resource._asdict(),
        "requestSubResource": request.subresource,
        "name": attrs.name,
        "namespace": attrs.name if is_about_namespace(attrs) else attrs.namespace,
        "operation": attrs.operation.value,
        "userInfo": {name: value for name, value in who.items() if value},
        "dryRun": attrs.dry_run,
        "options": request.options(),
    }
    return {name: value for name, value in told.items() if value != ""}
