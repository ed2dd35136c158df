"""Pure: looks at who holds dangerous rights, beyond the policy that Kubernetes itself makes.

Only a person can judge whether a subject needs a right, so that gives a warning. It is a failure when everybody has it,
or when it came by a change to a default role.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from kubette.api import policy_rules
from kubette.apimachinery.objects import Object
from kubette.stdx import shell_quoting
from kubette.stdx.mappings import without_keys
from kubette.tools.audit.check import Look, Shortfall
from kubette.tools.audit.facts import Facts

_EVERYBODY = (
    "Group system:authenticated",
    "Group system:unauthenticated",
    "Group system:serviceaccounts",
    "User system:anonymous",
)
_NEEDED = "only you can tell whether this is needed"
_ADMIN = "cluster-admin"
_MASTERS = "system:masters"


@dataclass(frozen=True, slots=True)
class Name:
    kind: str
    name: str
    namespace: str = ""

    def __str__(self) -> str:
        return f"{self.kind.lower()} {self.name}" + (f" -n {self.namespace}" if self.namespace else "")


def _edit(name: Name) -> str:
    flags = ["-n", name.namespace] if name.namespace else []
    return shell_quoting.command("kubectl edit", name.kind.lower(), name.name, flags=flags)


@dataclass(frozen=True, slots=True)
class Grant:
    binding: Name
    role: Name
    subject: str

    @property
    def is_to_everybody(self) -> bool:
        """Return whether the subject is everybody, or `default`, which is the account of every pod that names none."""
        return self.subject in _EVERYBODY or (
            self.subject.startswith("ServiceAccount ") and self.subject.endswith("/default")
        )


def _name(obj: Object) -> Name:
    return Name(obj["kind"], obj["metadata"]["name"], obj["metadata"].get("namespace", ""))


def _roles(objects: Iterable[Object]) -> dict[Name, Object]:
    return {_name(one): one for one in objects if one["kind"] in ("Role", "ClusterRole")}


def _grants(objects: Iterable[Object]) -> Iterator[Grant]:
    for binding in (one for one in objects if "roleRef" in one):
        name = _name(binding)
        reference = binding["roleRef"]
        role = Name(reference["kind"], reference["name"], name.namespace if reference["kind"] == "Role" else "")
        for subject in binding.get("subjects") or ():
            account = f"{subject.get('namespace') or name.namespace}/" if subject["kind"] == "ServiceAccount" else ""
            yield Grant(name, role, f"{subject['kind']} {account}{subject['name']}")


def _added_grants(facts: Facts) -> list[Grant]:
    defaults = set(_grants(facts.defaults))
    return [grant for grant in _grants(facts.objects or ()) if grant not in defaults]


def _granted(grant: Grant, what: str) -> Shortfall:
    remedy = f"bind a narrower role where one is needed, then remove that subject: {_edit(grant.binding)}"
    return Shortfall(str(grant.binding), f"{grant.subject} {what}", remedy, "" if grant.is_to_everybody else _NEEDED)


def _widened(facts: Facts, has: Callable[[Object], bool], what: str) -> Iterator[Shortfall]:
    """Report default roles that have gained a permission. Aggregated roles are skipped, as they are meant to grow."""
    defaults = _roles(facts.defaults)
    for name, role in _roles(facts.objects or ()).items():
        default = defaults.get(name)
        # Most roles are unchanged, and comparing them is much cheaper than asking what they allow.
        if default is None or "aggregationRule" in default or role.get("rules") == default.get("rules"):
            continue
        if has(role) and not has(default):
            yield Shortfall(str(name), f"this default role was changed, and {what}", f"remove the rule: {_edit(name)}")


def _of_the_api(look: Callable[[Facts], Iterable[Shortfall]]) -> Look:
    return lambda facts: [] if facts.objects is None else [None, *look(facts)]


def right(verbs: str, group: str, resources: str, what: str) -> Look:
    """Build a check for any of these verbs on any of these resources, even for one name. `what` follows "may"."""
    wanted = [
        {"verbs": [verb], "apiGroups": [group], "resources": [resource]}
        for verb in verbs.split()
        for resource in resources.split()
    ]

    def has(role: Object) -> bool:
        rules = [without_keys(rule, ["resourceNames"]) for rule in role.get("rules") or ()]
        return len(policy_rules.uncovered(rules, wanted)) < len(wanted)

    def look(facts: Facts) -> Iterator[Shortfall]:
        yield from _widened(facts, has, f"may {what}")
        roles = _roles(facts.objects or ())
        for grant in _added_grants(facts):
            # Administrators have every permission, and a separate check covers them.
            if grant.role.name != _ADMIN and has(roles.get(grant.role, {})):
                yield _granted(grant, f"may {what}, by {grant.role}")

    return _of_the_api(look)


def any_of(*looks: Look) -> Look:
    return lambda facts: [found for look in looks for found in look(facts)]


@_of_the_api
def administrators(facts: Facts) -> Iterator[Shortfall]:
    return (
        _granted(grant, f"is {_ADMIN}") for grant in _added_grants(facts) if grant.role == Name("ClusterRole", _ADMIN)
    )


@_of_the_api
def wildcards(facts: Facts) -> Iterator[Shortfall]:
    def of(role: Object) -> list[Object]:
        return [rule for rule in role.get("rules") or () if _has_wildcard(rule)]

    defaults = _roles(facts.defaults)
    of_everybody = {grant.role for grant in _grants(facts.objects or ()) if grant.is_to_everybody}
    for name, role in _roles(facts.objects or ()).items():
        made = defaults.get(name)
        for rule in of(role):
            if made is None or policy_rules.uncovered(made["rules"], [rule]):
                is_wrong = name in of_everybody or (made is not None and "aggregationRule" not in made)
                remedy = f"name what is needed: {_edit(name)}"
                yield Shortfall(
                    str(name), f"it has the rule {policy_rules.describe(rule)}", remedy, "" if is_wrong else _NEEDED
                )


def _has_wildcard(rule: Object) -> bool:
    return any("*" in (rule.get(key) or ()) for key in ("verbs", "apiGroups", "resources"))


@_of_the_api
def default_accounts(facts: Facts) -> Iterator[Shortfall]:
    for account in facts.objects or ():
        name = _name(account)
        if (name.kind, name.name) == ("ServiceAccount", "default") and account.get(
            "automountServiceAccountToken"
        ) is not False:
            remedy = (
                """kubectl patch serviceaccount default -n NAMESPACE -p '{"automountServiceAccountToken": false}'"""
            )
            yield Shortfall(
                name.namespace,
                "pods get the token of the account default",
                remedy,
                "this is Kubernetes' default for these accounts",
            )


def masters(facts: Facts) -> Iterator[Shortfall | None]:
    """Report kubeconfigs in system:masters. kubeadm's super-admin.conf is the one meant for emergencies."""
    for machine in facts.machines:
        for path, groups in machine.admin_groups.items():
            remedy = (
                f"issue its certificate for another group, and bind that group to {_ADMIN}, because a binding "
                "can be deleted"
            )
            excuse = "without a second, ordinary administrator this one is also the one for emergencies"
            is_wrong = _MASTERS in groups and not path.endswith("/super-admin.conf")
            yield Shortfall(machine.name, f"{path} is of {_MASTERS}", remedy, excuse) if is_wrong else None
