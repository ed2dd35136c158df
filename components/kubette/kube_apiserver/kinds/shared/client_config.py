"""Pure: defaults and validation of a `clientConfig`, which says how to reach a webhook."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx import go_urls

_FORM = "; desired format: https://host[/path]"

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


def _url(text: str, path: str) -> Errors:
    try:
        url = go_urls.parse(text)
    except ValueError as error:
        return [field_errors.required(path, f"url must be a valid URL: {error}{_FORM}")]
    faults = (
        (url.scheme != "https", url.scheme, "'https' is the only allowed URL scheme" + _FORM),
        (not url.host, "", "host must be specified" + _FORM),
        (url.user is not None, url.user, "user information is not permitted in the URL"),
        (url.fragment, go_urls.unescaped(url.fragment), "fragments are not permitted in the URL"),
        (url.query, url.query, "query parameters are not permitted in the URL"),
    )
    return [field_errors.invalid(path, value, detail) for applies, value, detail in faults if applies]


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
    rest = given.encode()[1:].decode(errors="replace")  # Go cuts off a byte, and not a character.
    for index, step in enumerate(rest.removesuffix("/").split("/")):
        texts += (
            [f"segment[{index}]: {text}" for text in names.dns1123_subdomain(step)]
            if step
            else [f"segment[{index}] may not be empty"]
        )
    return errors + [field_errors.invalid(child(path, "path"), given, text) for text in texts]
