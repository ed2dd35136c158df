"""Pure: makes webhook configurations and CRDs lead to a URL (envtest's webhook.go and crd.go).

envtest asks the suite's scheme which kinds are convertible. We have only the program, so we ask that to convert an
empty object.
"""

import base64
import copy
import json

from kubette.apimachinery.objects import Object
from kubette.stdx import go_urls
from kubette.stdx.mappings import get_in

API_VERSION = "admissionregistration.k8s.io/v1"
KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
CONVERSION_PATH = "/convert"
# With these words, controller-runtime's /convert refuses a kind that is not in its scheme, or that has no hub.
_OF_FOREIGN_KIND = ("is registered for version", "is not convertible to")


def redirected(configuration: Object, url: str, certificate: bytes) -> Object:
    """Return the configuration with the URL in place of each Service. A webhook that has a URL keeps it."""
    result = copy.deepcopy(configuration)
    for webhook in result.get("webhooks") or ():
        if service := get_in(webhook, "clientConfig", "service"):
            webhook["clientConfig"] = _client_config(url + (service.get("path") or ""), certificate)
    return result


def is_of_another_operator(existing: Object, configuration: Object) -> bool:
    """Return whether an existing configuration belongs to another operator.

    All kubebuilder projects give their configurations the same names, until kustomize adds a prefix.
    """
    return _webhook_names(existing).isdisjoint(_webhook_names(configuration))


def with_longer_name(configuration: Object) -> Object:
    name = f"{configuration['metadata']['name']}-{min(_webhook_names(configuration))}"
    return {**configuration, "metadata": {**configuration["metadata"], "name": name}}


def _webhook_names(configuration: Object) -> set[str]:
    return {str(webhook.get("name")) for webhook in configuration.get("webhooks") or ()}


def conversion_client(definition: Object) -> Object:
    """Return the `clientConfig` of a CRD's conversion webhook, which is empty if it has none."""
    return get_in(definition, "spec", "conversion", "webhook", "clientConfig") or {}


def conversion_path(definition: Object) -> str:
    client = conversion_client(definition)
    declared = get_in(client, "service", "path") or go_urls.parse_or_empty(client.get("url") or "").path
    return str(declared or CONVERSION_PATH)


def conversion_question(definition: Object) -> Object:
    """Return a ConversionReview that asks for an empty object of the stored version in another version."""
    spec = definition["spec"]
    stored = next(version["name"] for version in spec["versions"] if version["storage"])
    other = next(version["name"] for version in spec["versions"] if not version["storage"])
    empty = {"apiVersion": f"{spec['group']}/{stored}", "kind": spec["names"]["kind"], "metadata": {"name": "probe"}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "ConversionReview",
        "request": {"uid": "kubette", "desiredAPIVersion": f"{spec['group']}/{other}", "objects": [empty]},
    }


def knows_kind(status: int, body: bytes) -> bool:
    """Judge the response to that question. A conversion that refuses the empty object still knows its kind."""
    try:
        result = json.loads(body)["response"]["result"]
        message = str(result.get("message", ""))
    except (ValueError, LookupError, TypeError, AttributeError):  # This is no review, but a page such as that of a 404.
        return False
    return status == 200 and not any(words in message for words in _OF_FOREIGN_KIND)


def conversion_patch(definition: Object, url: str, certificate: bytes) -> list[Object]:
    """Return the JSON patch that leads a CRD's conversions to the URL."""
    versions = get_in(definition, "spec", "conversion", "webhook", "conversionReviewVersions") or ["v1", "v1beta1"]
    client = _client_config(url + conversion_path(definition), certificate)
    conversion = {"strategy": "Webhook", "webhook": {"clientConfig": client, "conversionReviewVersions": versions}}
    return [{"op": "add", "path": "/spec/conversion", "value": conversion}]


def _client_config(url: str, certificate: bytes) -> Object:
    return {"url": url, "caBundle": base64.b64encode(certificate).decode()}
