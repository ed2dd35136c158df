"""Pure: the variables of a container (upstream's `ValidateEnv`, `ValidateEnvFrom`)."""

from kubette.api.pod_spec import downward_references
from kubette.api.validation import field_checks
from kubette.apimachinery import field_errors, k8s, names, repeated_parts
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx.mappings import get_in


@repeated_parts.skips_known_valid
def variables(variables: list[k8s.EnvVar], path: str) -> Errors:
    errors: Errors = []
    for index, variable in enumerate(variables):
        where = child(path, index)
        name = variable.get("name") or ""
        errors += field_checks.required_name(name, child(where, "name"), names.env_name)
        source = variable.get("valueFrom")
        if source is not None:
            errors += _env_source(variable, source, child(where, "valueFrom"))
    return errors


def _env_source(variable: k8s.EnvVar, source: k8s.EnvVarSource, path: str) -> Errors:
    errors: Errors = []
    kinds = [
        name
        for name in ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")
        if source.get(name) is not None
    ]
    if not kinds:
        text = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        return [field_errors.invalid(path, "", text)]
    if variable.get("value"):
        errors.append(field_errors.invalid(path, "", "may not be specified when `value` is not empty"))
    elif len(kinds) > 1:
        errors.append(field_errors.invalid(path, "", "may not have more than one field specified at a time"))
    for kind in kinds:
        reference = get_in(variable, "valueFrom", kind)
        where = child(path, kind)
        if kind == "fieldRef":
            errors += downward_references.field(reference, downward_references.IN_VARIABLES, where)
        elif kind == "resourceFieldRef":
            errors += downward_references.resource(reference, where, in_file=False)
        elif kind in ("configMapKeyRef", "secretKeyRef"):
            errors += field_errors.malformed(child(where, "name"), reference.get("name") or "", names.dns1123_subdomain)
            errors += field_checks.required_name(reference.get("key"), child(where, "key"), names.config_key)
    return errors


def sources(sources: list[k8s.EnvFromSource], path: str) -> Errors:
    errors: Errors = []
    for index, source in enumerate(sources):
        where = child(path, index)
        if source.get("prefix"):
            errors += field_errors.malformed(child(where, "prefix"), source["prefix"], names.env_name)
        kinds = [name for name in ("configMapRef", "secretRef") if source.get(name) is not None]
        if not kinds:
            errors.append(field_errors.invalid(path, "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(kinds) > 1:
            errors.append(field_errors.invalid(path, "", "may not have more than one field specified at a time"))
        for kind in kinds:
            name = get_in(source, kind, "name") or ""
            errors += field_checks.required_name(name, child(child(where, kind), "name"), _source_name)
    return errors


def _source_name(name: str) -> list[str]:
    """Check the name as upstream does, which takes it for a prefix."""
    return names.dns1123_subdomain(names.mask_trailing_dash(name))
