"""Pure: names that are a domain and a path, such as `acme.io/foo`."""

import re

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError

_HTTP_PATH = r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+"


def domain_prefixed_path(value: str, path: str) -> list[FieldError]:
    if not value:
        return [field_errors.required(path)]
    host, _, rest = value.partition("/")
    if not host or not rest:
        return [field_errors.invalid(path, value, 'must be a domain-prefixed path (such as "acme.io/foo")')]
    errors = [field_errors.invalid(path, host, text) for text in names.dns1123_subdomain(host)]
    if not re.fullmatch(_HTTP_PATH, rest):
        errors.append(field_errors.invalid(path, rest, names.regex_error("Invalid path", _HTTP_PATH)))
    return errors
