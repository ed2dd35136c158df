"""Pure: defaults and validation of a `clientConfig`, which says how to reach a webhook."""

import re

from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.walk import Field

_FORM = "; desired format: https://host[/path]"
# RFC 3986, appendix B.
_URL = (
    r"(?s)(?:(?P<scheme>[A-Za-z][A-Za-z0-9+.-]*):)?(?://(?:(?P<user>[^/?#]*)@)?(?P<host>[^/"
    r"?#]*))?(?P<path>[^?#]*)\??(?P<query>[^#]*)#?(?P<fragment>.*)"
)

REVIEW_VERSIONS = ("v1", "v1beta1")  # of AdmissionReview and of ConversionReview


def default(config: k8s.AdmissionregistrationWebhookClientConfig) -> None:
    if config.get("service") is not None:
        config["service"].setdefault("port", 443)


def validate(config: k8s.AdmissionregistrationWebhookClientConfig, path: str) -> Errors:
    url = config.get("url")
    service = config.get("service")
    if (url is None) == (service is None):
        return [field_errors.required(path, "exactly one of url or service is required")]
    return _service(service, child(path, "service")) if service is not None else _url(config["url"], child(path, "url"))


def review_versions(understood: Field) -> Errors:
    """Check the review versions that a webhook understands. The list must not be empty."""
    errors: Errors = []
    seen = set()
    for version in understood:
        errors += version.invalid("duplicate version") if version.value in seen else version.text(names.dns1035_label)
        seen.add(version.value)
    if seen.isdisjoint(REVIEW_VERSIONS):
        errors += understood.invalid(f"must include at least one of {', '.join(REVIEW_VERSIONS)}")
    return errors


def _url(url: str, path: str) -> Errors:
    parts = re.fullmatch(_URL, url)
    assert parts is not None, "every part may be empty"
    if why := _unparsable(parts):
        return [
            field_errors.required(
                path, f"url must be a valid URL: parse {field_errors.show(url.partition('#')[0])}: {why}{_FORM}"
            )
        ]
    scheme = (parts["scheme"] or "").lower()
    faults = (
        (scheme != "https", scheme, "'https' is the only allowed URL scheme" + _FORM),
        (not parts["host"], "", "host must be specified" + _FORM),
        (parts["user"] is not None, parts["user"], "user information is not permitted in the URL"),
        (parts["fragment"], parts["fragment"], "fragments are not permitted in the URL"),
        (parts["query"], parts["query"], "query parameters are not permitted in the URL"),
    )
    return [field_errors.invalid(path, value, text) for applies, value, text in faults if applies]


def _unparsable(parts: re.Match[str]) -> str:
    """Return why Go's url.Parse refuses the URL, or "" if it does not."""
    host = parts["host"] or ""
    if re.search(r"[\x00-\x1f\x7f]", parts.string):
        return "net/url: invalid control character in URL"
    if parts.string.startswith(":"):
        return "missing protocol scheme"
    if not parts["scheme"] and ":" in parts["path"].partition("/")[0]:
        return "first path segment in URL cannot contain colon"
    if host.startswith("[") and "]" not in host:
        return "missing ']' in host"
    if "[" in host[1:]:
        return "invalid IP-literal"
    _, colon, port = host.rpartition("]")[2].partition(":")
    if colon and not re.fullmatch("[0-9]*", port):
        return f"invalid port {field_errors.show(colon + port)} after host"
    if odd := re.search(r"[ \\^`{|}]", host):
        return f"invalid character {field_errors.show(odd[0])} in host name"
    if odd := re.search(r"%(?![0-9A-Fa-f]{2}).{0,2}", host + parts["path"]):
        return f"invalid URL escape {field_errors.show(odd[0])}"
    if odd := re.search("%(?!25)[0-7].", host):
        return f"invalid URL escape {field_errors.show(odd[0])}"
    return _ip_literal_problem(host[1:].partition("]")[0]) if host.startswith("[") else ""


def _ip_literal_problem(literal: str) -> str:
    address = literal.partition("%")[0]
    if not field_checks.is_ip(address):
        return f"invalid host: ParseAddr({field_errors.show(literal)}): unable to parse IP"
    return "" if ":" in address else "invalid IP-literal"


def _service(service: k8s.AdmissionregistrationServiceReference, path: str) -> Errors:
    # Upstream swaps name and namespace in these errors.
    errors = [
        field_errors.required(child(path, blamed))
        for name, blamed in (("namespace", "name"), ("name", "namespace"))
        if not service.get(name)
    ]
    port = service.get("port", 443)
    given = service.get("path") or "/"
    errors += [
        field_errors.invalid(child(path, "port"), port, f"port is not valid: {text}")
        for text in names.port_number(port)
    ]
    if given == "/":
        return errors
    texts = [] if given.startswith("/") else ["must start with a '/'"]
    for index, step in enumerate(given[1:].removesuffix("/").split("/")):
        texts += (
            [f"segment[{index}]: {text}" for text in names.dns1123_subdomain(step)]
            if step
            else [f"segment[{index}] may not be empty"]
        )
    return errors + [field_errors.invalid(child(path, "path"), given, text) for text in texts]
