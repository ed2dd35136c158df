"""Pure: the variables of a container (upstream's `ValidateEnv`, `ValidateEnvFrom`)."""

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds.pod_spec import downward_references

Errors = list[FieldError]


def variables(variables: list[Object], path: str) -> Errors:
    errors: Errors = []
    for index, variable in enumerate(variables):
        where = child(path, index)
        name = variable.get("name") or ""
        if not name:
            errors.append(field_errors.required(child(where, "name")))
        else:
            errors += [field_errors.invalid(child(where, "name"), name, text) for text in names.env_name(name)]
        source = variable.get("valueFrom")
        if source is not None:
            errors += _env_source(variable, source, child(where, "valueFrom"))
    return errors


def _env_source(variable: Object, source: Object, path: str) -> Errors:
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
    if len(kinds) > 1:
        errors.append(field_errors.invalid(path, "", "may not have more than one field specified at a time"))
    for kind in kinds:
        reference = source[kind]
        where = child(path, kind)
        if kind == "fieldRef":
            errors += downward_references.field(reference, downward_references.IN_VARIABLES, where)
        elif kind == "resourceFieldRef":
            errors += downward_references.resource(reference, where, in_file=False)
        elif kind in ("configMapKeyRef", "secretKeyRef"):
            errors += [
                field_errors.invalid(child(where, "name"), reference.get("name") or "", text)
                for text in names.dns1123_subdomain(reference.get("name") or "")
            ]
            if not reference.get("key"):
                errors.append(field_errors.required(child(where, "key")))
            else:
                errors += [
                    field_errors.invalid(child(where, "key"), reference["key"], text)
                    for text in names.config_key(reference["key"])
                ]
    return errors


def sources(sources: list[Object], path: str) -> Errors:
    errors: Errors = []
    for index, source in enumerate(sources):
        where = child(path, index)
        if source.get("prefix"):
            errors += [
                field_errors.invalid(child(where, "prefix"), source["prefix"], text)
                for text in names.env_name(source["prefix"])
            ]
        kinds = [name for name in ("configMapRef", "secretRef") if source.get(name) is not None]
        if not kinds:
            errors.append(field_errors.invalid(path, "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(kinds) > 1:
            errors.append(field_errors.invalid(path, "", "may not have more than one field specified at a time"))
        for kind in kinds:
            name = source[kind].get("name") or ""
            if not name:
                errors.append(field_errors.required(child(child(where, kind), "name")))
            else:
                errors += [
                    field_errors.invalid(child(child(where, kind), "name"), name, text)
                    for text in names.dns1123_subdomain(name)
                ]
    return errors
