"""The objects that a binding gives its policy as `params`, and who may name them."""

from kubette.apimachinery import field_errors, go_values, gvk, k8s, meta, selectors, status
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin
from kubette.kube_apiserver.admission.matching import GROUP
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP, Authorizer, AuthzAttributes, UserInfo
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.lister import Lister
from kubette.kube_apiserver.storage import keys


class Misconfigured(Exception):
    """A policy cannot be evaluated; its failure policy decides."""


def definition_of(catalogue: Catalogue, param_kind: k8s.ParamKind) -> Definition | None:
    kind = catalogue.current.table.by_kind(*gvk.of(param_kind))
    found = catalogue.current.find(*kind.gvr) if kind else None
    return found if found and found.store is not None else None


async def collect(source: Definition, reference: k8s.ParamRef, request_namespace: str) -> list[Object]:
    """Return the parameter objects that a binding selects.

    Raises Misconfigured, and ApiError when they cannot be read.
    """
    namespace = reference.get("namespace") or (request_namespace if source.kind.namespaced else "")
    if source.kind.namespaced and not namespace:
        raise Misconfigured("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources")
    if namespace and not source.kind.namespaced:
        raise Misconfigured("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
    store = source.store
    assert store is not None
    if not store.cacher.ready:
        await store.wait_ready()
    if name := reference.get("name"):
        named = store.cacher.items.get(keys.relative_key(store.kind, namespace, name)) or await store.find(
            namespace, name
        )
        records = [named] if named else []
    else:
        selector = selectors.from_label_selector(reference.get("selector"))
        records = [
            one
            for key in store.cacher.select(namespace)
            if selector.matches(meta.labels((one := store.cacher.items[key]).shared()))
        ]
    if not records and reference.get("parameterNotFoundAction") == "Deny":
        raise Misconfigured("no params found for policy binding with `Deny` parameterNotFoundAction")
    return [source.to_served(one.shared()) for one in await source.read(records)]


def _described(user: UserInfo) -> str:
    return (
        f"user &{{{user.name} {user.uid} [{' '.join(user.groups)}] "
        f"{go_values.text({key: list(values) for key, values in user.extra.items()})}}}"
    )


class ParamAccess(Plugin):
    """Requires that a user who names a policy's parameters may read them.

    A policy's message can reveal its parameters, which may be Secrets. This check cannot be switched off.
    """

    name = "ParamAccess"

    def __init__(self, catalogue: Catalogue, lister: Lister, authorizer: Authorizer) -> None:
        self._catalogue = catalogue
        self._lister = lister
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.group == GROUP and PRIVILEGED_GROUP not in attrs.user.groups

    async def validate(self, attrs: AdmissionAttributes) -> None:
        spec = (attrs.object or {}).get("spec", {})
        old = (attrs.old_object or {}).get("spec", {})
        # Every update of a binding is checked, because upstream compares the pointers inside its paramRef.
        if "paramRef" not in spec and spec.get("paramKind") == old.get("paramKind"):
            return
        for name, objection_to in (("paramKind", self._objection_to_kind), ("paramRef", self._objection_to_reference)):
            if name in spec and (objection := await objection_to(attrs, spec)):
                raise status.invalid(
                    f"{attrs.kind}.{GROUP}", attrs.name, [field_errors.forbidden(f"spec.{name}", objection)]
                )

    async def _may(
        self, user: UserInfo, verb: str, param_kind: k8s.ParamKind | None, namespace: str, name: str
    ) -> bool:
        """Return whether the user may access the parameters. A kind that is not known yet is checked as a wildcard."""
        group, version, _ = gvk.of(param_kind) if param_kind else ("*", "*", "")
        source = definition_of(self._catalogue, param_kind) if param_kind else None
        asked = AuthzAttributes(
            user, verb, group, version, source.kind.resource if source else "*", "", namespace, name
        )
        return (await self._authorizer.authorize(asked)).allowed

    async def _objection_to_kind(self, attrs: AdmissionAttributes, spec: Object) -> str:
        if await self._may(attrs.user, "get", spec["paramKind"], "*", "*"):
            return ""
        named = "kind={kind}, apiVersion={apiVersion}".format(**spec["paramKind"])
        return (
            f'{_described(attrs.user)} must have "get" permission on all objects of the referenced paramKind ({named})'
        )

    async def _objection_to_reference(self, attrs: AdmissionAttributes, spec: Object) -> str:
        policy = await self._lister.get(
            GROUP, attrs.resource.replace("policybindings", "policies"), "", spec["policyName"]
        )
        kind = policy["spec"].get("paramKind") if policy else None
        reference = spec["paramRef"]
        verb = "get" if reference.get("name") else "list"
        if await self._may(attrs.user, verb, kind, reference.get("namespace", ""), reference.get("name", "")):
            return ""
        lacking = f'{_described(attrs.user)} does not have "{verb}" permission'
        if policy is None:
            unknown = f"get policy {spec['policyName']}"
        elif kind and definition_of(self._catalogue, kind) is None:
            unknown = f"resolve paramKind &{{{kind['apiVersion']} {kind['kind']}}}"
        else:
            return f"{lacking} on the object referenced by paramRef"
        return (
            f"unable to {unknown} to determine minimum required permissions and {lacking} for all groups, "
            "versions and resources"
        )
