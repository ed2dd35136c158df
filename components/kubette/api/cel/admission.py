"""Pure: the variables that expressions of webhooks and admission policies may use, and their result types."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.api.cel.checker import JSON_PATCH, Environment, usable_minor
from kubette.api.cel.library.authorizer import Asking, ResourceCheck
from kubette.api.cel.program import Program, Unusable, field_error
from kubette.api.cel.types import BOOL, DYN, INT, NULL, OPTIONAL, STRING, TIMESTAMP, Type, list_of, map_of, object_of
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.field_errors import FieldError

VARIABLES_TYPE = "kubernetes.variables"


def _declared(type_name: str, strings: str = "", /, **others: Type) -> Type:
    return object_of(f"kubernetes.{type_name}", {**dict.fromkeys(strings.split(), STRING), **others})


_STRINGS = list_of(STRING)
_LABELS = map_of(STRING, STRING)
_KIND = _declared("GroupVersionKind", "group version kind")
_RESOURCE = _declared("GroupVersionResource", "group version resource")
_REQUEST = _declared(
    "AdmissionRequest",
    "subResource requestSubResource name namespace operation",
    kind=_KIND,
    requestKind=_KIND,
    resource=_RESOURCE,
    requestResource=_RESOURCE,
    userInfo=_declared("UserInfo", "username uid", groups=_STRINGS, extra=map_of(STRING, _STRINGS)),
    dryRun=BOOL,
    options=DYN,
)
_NAMESPACE = _declared(
    "Namespace",
    metadata=_declared(
        "NamespaceMetadata",
        "name generateName namespace UID resourceVersion",
        labels=_LABELS,
        annotations=_LABELS,
        creationTimestamp=TIMESTAMP,
        deletionTimestamp=TIMESTAMP,
        deletionGracePeriodSeconds=INT,
        generation=INT,
        finalizers=_STRINGS,
    ),
    spec=_declared("NamespaceSpec", finalizers=_STRINGS),
    status=_declared(
        "NamespaceStatus",
        "phase",
        conditions=list_of(_declared("NamespaceCondition", "status type message reason", lastTransitionTime=TIMESTAMP)),
    ),
)
_AUTHORIZER = {"authorizer": Type(Asking.cel_type), "authorizer.requestResource": Type(ResourceCheck.cel_type)}


class Expression(NamedTuple):
    """A compiled expression, or the reason why it does not compile."""

    text: str
    program: Program | None
    problem: str = ""

    def errors(self, path: str) -> list[FieldError]:
        return [field_error(path, self.text, self.problem)] if self.problem else []


def _of_variable(found: Type) -> Type:
    """Return the type of a variable, in which a type that JSON cannot express becomes `dyn`."""
    if found.name in ("list", "map"):
        return Type(found.name, tuple(map(_of_variable, found.params)))
    return DYN if found.find_field or "." in found.name or found.name in (OPTIONAL, "type") else found


@dataclass(slots=True)
class Compiler:
    """Compiles the expressions of one webhook or policy."""

    params: Type | None = None
    has_variables: bool = False
    object: Type = DYN
    minor: int | None = None  # The release that validates the expressions, or None for stored ones.
    stored: Collection[str] = ()
    variables: dict[str, Expression] = field(default_factory=dict)

    def compile(self, text: str, *results: Type, has_authorizer: bool = True, has_patches: bool = False) -> Expression:
        """Compile an expression. `results` are its allowed types; if there are none, any type is allowed."""
        names = {"object": self.object, "oldObject": self.object, "request": _REQUEST, "namespaceObject": _NAMESPACE}
        if self.params:
            names["params"] = self.params
        if has_authorizer:
            names |= _AUTHORIZER
        if self.has_variables:
            known = {
                name: _of_variable(one.program.type) if one.program else DYN for name, one in self.variables.items()
            }
            names["variables"] = object_of(VARIABLES_TYPE, known)
        minor = NEWEST_MINOR if self.minor is None else usable_minor(self.minor, text in self.stored)
        try:
            program = Program(text, Environment(names, minor, has_patches))
        except Unusable as error:
            return Expression(text, None, str(error))
        if results and program.type not in results:
            wanted = " ".join(one.full_name for one in results)
            return Expression(
                text,
                None,
                f"must evaluate to {f'one of [{wanted}]' if results[1:] else wanted} but got {program.type.full_name}",
            )
        return Expression(text, program)

    def condition(self, text: str) -> Expression:
        return self.compile(text, BOOL)

    def message(self, text: str) -> Expression:
        return self.compile(text, STRING, has_authorizer=False)

    def annotation(self, text: str) -> Expression:
        return self.compile(text, STRING, NULL)

    def patch(self, patch_type: str, text: str) -> Expression:
        return self.compile(
            text, list_of(JSON_PATCH) if patch_type == "JSONPatch" else Type("Object"), has_patches=True
        )

    def define(self, name: str, text: str) -> Expression:
        """Compile a variable, and make it available to the expressions that are compiled after it."""
        self.variables[name] = self.compile(text)
        return self.variables[name]
