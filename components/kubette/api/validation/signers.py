"""Pure: the rules for a signer's name, and for the annotations that a pod passes to its signer."""

from collections.abc import Callable

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import Errors

_SIGNER_LENGTH_MAX = 571
_ANNOTATIONS_BYTES_MAX = 256 * 1024


def signer_name(signer: str, path: str) -> Errors:
    """Check that the name has the form `example.com/signer-name`."""
    if not signer:
        return [field_errors.required(path)]
    domain, *rest = signer.split("/")
    if len(rest) != 1:
        return [
            field_errors.invalid(
                path, signer, "must be a fully qualified domain and path of the form 'example.com/signer-name'"
            )
        ]
    errors = rules.bytes_at_most(names.SUBDOMAIN_LENGTH_MAX)(domain, path)
    errors += _first_bad_label(Field(domain, path), names.dns1123_label)
    if "." not in domain:
        errors += Field(domain, path).invalid("should be a domain with at least two segments separated by dots")
    errors += _first_bad_label(Field(rest[0], path), names.dns1123_subdomain)
    if len(signer) > _SIGNER_LENGTH_MAX:
        errors.append(field_errors.too_long(path, _SIGNER_LENGTH_MAX))
    return errors


def _first_bad_label(name: Field, check: Callable[[str], list[str]]) -> Errors:
    for label in name.value.split("."):
        if problems := check(label):
            preface = f"validating label {field_errors.show(label)}: "
            return [error for problem in problems for error in name.invalid(preface + problem)]
    return []


def user_annotations(found: dict[str, str], path: str) -> Errors:
    errors: Errors = []
    for name in found:
        key = Field(name.lower(), path)
        malformed = key.text(names.qualified_name) if key else key.required()
        if not malformed and "/" not in name:
            malformed = key.invalid('must be a domain-prefixed key (such as "acme.io/foo")')
        errors += malformed
    return errors + rules.bytes_at_most(_ANNOTATIONS_BYTES_MAX)("".join([*found, *found.values()]), path)
