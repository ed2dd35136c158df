"""Pure: role bindings: who has a role."""

from kubette.api.changes import Change
from kubette.api.validation import field_checks
from kubette.api.validation.rules import struct, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy

_SAYS_IMMUTABLE = Change(37)
_RBAC = "rbac.authorization.k8s.io"


class RoleBindingStrategy(Strategy[k8s.RoleBinding]):
    name_check = staticmethod(names.path_segment)
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Role", "Age", "Users*", "Groups*", "ServiceAccounts*")

    def default(self, obj: k8s.RoleBinding) -> None:
        role = obj["roleRef"] = obj.get("roleRef") or {}
        role["apiGroup"] = role.get("apiGroup") or _RBAC
        for subject in obj.get("subjects") or []:
            if not subject.get("apiGroup") and subject.get("kind") in ("User", "Group"):
                subject["apiGroup"] = _RBAC

    def validate_spec(self, obj: k8s.RoleBinding) -> Errors:
        role = Field(obj)["roleRef"]
        kinds = ("Role", "ClusterRole") if self.kind.namespaced else ("ClusterRole",)
        errors = role.check(struct(apiGroup=word(_RBAC), kind=word(*kinds), name=field_checks.segment))
        for subject in Field(obj)["subjects"]:
            errors += subject.check(_subject, namespaced=self.kind.namespaced)
        return errors

    def validate_transition(self, obj: k8s.RoleBinding, old: k8s.RoleBinding) -> Errors:
        if obj.get("roleRef") == old.get("roleRef"):
            return []
        return Field(obj)["roleRef"].invalid(
            field_errors.IMMUTABLE if _SAYS_IMMUTABLE.is_in(self.minor) else "cannot change roleRef"
        )

    def cells(self, obj: k8s.RoleBinding, now: float) -> list[object]:
        role = obj.get("roleRef") or {}
        return [cells.name(obj), f"{role.get('kind')}/{role.get('name')}", cells.age(obj, now), *_subjects(obj)]


def _subject(subject: k8s.Subject, path: str, *, namespaced: bool) -> Errors:
    errors: Errors = []
    if not subject.get("name"):
        errors.append(field_errors.required(child(path, "name")))
    match subject.get("kind"):
        case "ServiceAccount":
            if subject.get("name"):
                errors += field_errors.malformed(child(path, "name"), subject["name"], names.dns1123_subdomain)
            if subject.get("apiGroup"):
                errors.append(field_errors.not_supported(child(path, "apiGroup"), subject["apiGroup"], [""]))
            if not subject.get("namespace") and not namespaced:
                errors.append(field_errors.required(child(path, "namespace")))
        case "User" | "Group":
            if subject.get("apiGroup") != _RBAC:
                errors.append(
                    field_errors.not_supported(child(path, "apiGroup"), subject.get("apiGroup") or "", [_RBAC])
                )
        case kind:
            errors.append(
                field_errors.not_supported(child(path, "kind"), kind or "", ("ServiceAccount", "User", "Group"))
            )
    return errors


def _subjects(obj: k8s.RoleBinding) -> list[str]:
    users = []
    groups = []
    accounts = []
    for subject in obj.get("subjects") or []:
        match subject.get("kind"):
            case "User":
                users.append(str(subject.get("name")))
            case "Group":
                groups.append(str(subject.get("name")))
            case "ServiceAccount":
                accounts.append(f"{subject.get('namespace')}/{subject.get('name')}")
    return [", ".join(users), ", ".join(groups), ", ".join(accounts)]
