"""Pure: an EncryptionConfiguration (apiserver.config.k8s.io/v1): which resources are encrypted in etcd, how, and with
which keys.

Counterpart upstream: apis/apiserver/validation/validation_encryption.go. Error messages never contain keys.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, child
from kubette.component_base.cli import flags
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import ShapeError, Struct
from kubette.stdx import go_base64, go_urls
from kubette.stdx.go_quoting import quoted

STRICT_SINCE_MINOR = 31  # Earlier releases ignore unknown fields.
# EncryptionConfig in v1 is accepted too. Many files have copied that old mistake in upstream's documentation.
KINDS = (("apiserver.config.k8s.io/v1", "EncryptionConfiguration"), ("v1", "EncryptionConfig"))
PROVIDERS = {"aesgcm": "AESGCM", "aescbc": "AESCBC", "secretbox": "Secretbox", "identity": "Identity", "kms": "KMS"}
KEY_SIZES = {"aesgcm": (16, 24, 32), "aescbc": (16, 24, 32), "secretbox": (32,)}
KMS_TIMEOUT = "3s"
KMS_CACHE_SIZE = 1000
ANY = "*"
_WITHOUT_API = ("apiserveripinfo", "serviceipallocations", "servicenodeportallocations")

_KEYS = {"keys": [Struct("Key", {"name": str, "secret": str})]}
_KMS = {"apiVersion": str, "name": str, "endpoint": str, "timeout": str, "cachesize": versioned_config.INT32}
_PROVIDER = {
    "aesgcm": Struct("AESConfiguration", _KEYS),
    "aescbc": Struct("AESConfiguration", _KEYS),
    "secretbox": Struct("SecretboxConfiguration", _KEYS),
    "identity": Struct("IdentityConfiguration", {}),
    "kms": Struct("KMSConfiguration", _KMS),
}
_RULE = Struct("ResourceConfiguration", {"resources": [str], "providers": [Struct("ProviderConfiguration", _PROVIDER)]})
_DOCUMENT = Struct("EncryptionConfiguration", {"resources": [_RULE]})


@dataclass(frozen=True, slots=True, order=True)
class GroupResource:
    """A resource such as `secrets` or `deployments.apps`. `*.` is the core group, `*.apps` a group, and `*.*` all."""

    group: str
    resource: str

    @classmethod
    def parse(cls, text: str) -> "GroupResource":
        resource, _, group = text.partition(".")
        return cls(group, resource)

    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group or self.resource == ANY else self.resource


EVERYTHING = GroupResource(ANY, ANY)


@dataclass(frozen=True, slots=True)
class Key:
    name: str
    secret: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Kms:
    """The name and the endpoint of a KMS plugin."""

    api_version: str
    name: str
    endpoint: str
    timeout_s: float
    cache_size: int = KMS_CACHE_SIZE


@dataclass(frozen=True, slots=True)
class Provider:
    """One way to encrypt: a kind of PROVIDERS, with keys or a plugin that has them."""

    kind: str
    keys: tuple[Key, ...] = ()
    kms: Kms | None = None


@dataclass(frozen=True, slots=True)
class Rule:
    """The providers for some resources. The first one encrypts, and any of them may decrypt."""

    resources: tuple[GroupResource, ...]
    providers: tuple[Provider, ...]


def load(document: object, is_reloaded: bool = False, minor: int = NEWEST_MINOR) -> list[Rule]:
    """Validate a configuration document and return its rules. Raises ShapeError."""
    _check_type(document)
    document, unknown = versioned_config.unmarshal(document, _DOCUMENT, "v1")
    if unknown and minor >= STRICT_SINCE_MINOR:
        raise ShapeError(versioned_config.strict_decoding_error(unknown))
    if errors := _validate(document.get("resources") or [], is_reloaded):
        raise ShapeError(versioned_config.aggregate(errors))
    return [_rule(one) for one in document["resources"]]


def check_together(rules: Sequence[Rule], allows_kms_v1: bool = False) -> None:
    """Raise ShapeError if a rule is masked by an earlier one, or uses KMSv1 without its feature gate."""
    seen: set[GroupResource] = set()
    for rule in rules:
        for resource in rule.resources:
            for earlier in (GroupResource(resource.group, ANY), EVERYTHING):
                if earlier in seen:
                    raise ShapeError(f'resource "{resource}" is masked by earlier rule "{earlier}"')
            seen.add(resource)
        versions = {provider.kms.api_version for provider in rule.providers if provider.kms is not None}
        if "v1" in versions and not allows_kms_v1:
            raise ShapeError(
                "KMSv1 is deprecated and will only receive security updates going forward. Use KMSv2 instead.  "
                "Set --feature-gates=KMSv1=true to use the deprecated KMSv1 feature."
            )


def _rule(rule: dict[str, Any]) -> Rule:
    return Rule(tuple(map(GroupResource.parse, rule["resources"])), tuple(map(_provider, rule["providers"])))


def _provider(provider: dict[str, Any]) -> Provider:
    ((kind, given),) = provider.items()
    if kind == "kms":
        api_version = given.get("apiVersion") or "v1"
        timeout_s = flags.parse_duration(given.get("timeout") or KMS_TIMEOUT)
        cache_size = given.get("cachesize", KMS_CACHE_SIZE)
        return Provider(kind, kms=Kms(api_version, given["name"], given["endpoint"], timeout_s, cache_size))
    return Provider(kind, tuple(Key(key["name"], go_base64.decode(key["secret"])) for key in given.get("keys", ())))


def _check_type(document: object) -> None:
    found = document if isinstance(document, dict) else {}
    api_version = found.get("apiVersion")
    kind = found.get("kind")
    for name, value in (("Kind", kind), ("apiVersion", api_version)):
        if not value:
            raise ShapeError(f"Object '{name}' is missing in the configuration")
    if (api_version, kind) not in KINDS:
        raise ShapeError(f'no kind "{kind}" is registered for version "{api_version}"')


def _at_least_one(path: str, what: str = "") -> FieldError:
    return field_errors.required(path, f"at least one {what or path} is required")


def _validate(rules: Sequence[dict[str, Any]], is_reloaded: bool) -> list[FieldError]:
    if not rules:
        return [_at_least_one("resources")]
    errors: list[FieldError] = []
    plugins: set[str] = set()
    for number, rule in enumerate(rules):
        path = child("resources", number)
        names = rule.get("resources") or []
        providers = rule.get("providers") or []
        resources_path = child(path, "resources")
        providers_path = child(path, "providers")
        if not names:
            errors.append(_at_least_one(resources_path))
        errors += _validate_overlap(names, resources_path)
        for position, name in enumerate(names):
            if complaint := _complaint(name):
                errors.append(field_errors.invalid(child(resources_path, position), name, complaint))
        if not providers:
            errors.append(_at_least_one(providers_path))
        for position, provider in enumerate(providers):
            errors += _validate_provider(provider, child(providers_path, position), plugins, is_reloaded)
    return errors


def _validate_overlap(names: Sequence[str], path: str) -> list[FieldError]:
    errors = []
    found = Counter(map(GroupResource.parse, names))
    if any(count > 1 for count in found.values()):
        errors.append(field_errors.invalid(path, list(names), "the same resource cannot be specified multiple times"))
    groups = Counter(one.group for one in found)
    if len(found) > 1 and (EVERYTHING in found or any(one.resource == ANY and groups[one.group] > 1 for one in found)):
        why = (
            "using overlapping resources such as 'secrets' and '*.' in the same resource list is not allowed as "
            "they will be masked"
        )
        errors.append(field_errors.invalid(path, list(names), why))
    return errors


def _complaint(name: str) -> str:
    """Return why the name of a resource is invalid, or an empty string if it is valid."""
    parsed = GroupResource.parse(name)
    if name.lower() != name:
        return "resource name should not contain capital letters"
    if name == ANY:
        return "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources"
    if name in _WITHOUT_API:
        return "resources which do not have REST API/s cannot be encrypted"
    if parsed.group == "events.k8s.io":
        return (
            "'*.events.k8s.io' objects are stored using the 'events' API group in etcd. Use 'events' instead "
            "in the config file"
        )
    if parsed.group == "extensions":
        return "'extensions' group has been removed and cannot be used for encryption"
    if parsed.group == ANY and parsed.resource != ANY:
        return "encrypting the same resource across groups is not supported"
    return ""


def _validate_provider(provider: dict[str, Any], path: str, plugins: set[str], is_reloaded: bool) -> list[FieldError]:
    given = [kind for kind in PROVIDERS if provider.get(kind) is not None]
    if len(given) != 1:
        shown = {name: "REDACTED" if kind in given else None for kind, name in PROVIDERS.items()}
        why = "more than one provider specified in a single element, should split into different list elements"
        if not given:
            why = "provider does not contain any of the expected providers: KMS, AESGCM, AESCBC, Secretbox, Identity"
        return [field_errors.invalid(path, shown, why)]
    (kind,) = given
    path = child(path, kind)
    if kind == "kms":
        errors = _validate_kms(provider[kind], path, plugins, is_reloaded)
        plugins.add(provider[kind].get("name") or "")
        return errors
    return (
        _validate_keys(provider[kind].get("keys") or [], child(path, "keys"), KEY_SIZES[kind])
        if kind in KEY_SIZES
        else []
    )


def _validate_keys(keys: Sequence[dict[str, str]], path: str, sizes: tuple[int, ...]) -> list[FieldError]:
    if not keys:
        return [_at_least_one(path, "keys")]
    errors = []
    for number, key in enumerate(keys):
        where = child(path, number)
        if not key.get("name"):
            errors.append(field_errors.required(child(where, "name"), "name is a mandatory field for a key"))
        if not key.get("secret"):
            errors.append(field_errors.required(child(where, "secret"), "secret is a mandatory field for a key"))
            continue
        try:
            size = len(go_base64.decode(key["secret"]))
        except ValueError:
            errors.append(field_errors.invalid(child(where, "secret"), "REDACTED", "secrets must be base64 encoded"))
            continue
        if size not in sizes:
            why = f"secret is not of the expected length, got {size}, expected one of [{' '.join(map(str, sizes))}]"
            errors.append(field_errors.invalid(child(where, "secret"), "REDACTED", why))
    return errors


def _validate_kms(given: dict[str, Any], path: str, plugins: set[str], is_reloaded: bool) -> list[FieldError]:
    errors = []
    name = given.get("name") or ""
    endpoint = given.get("endpoint") or ""
    api_version = given.get("apiVersion") or "v1"
    is_first_version = api_version == "v1"
    if not name:
        errors.append(field_errors.required(child(path, "name"), "name is a mandatory field for a provider"))
    if not is_first_version and ":" in name:
        errors.append(
            field_errors.invalid(child(path, "name"), name, f"invalid KMS provider name {name}, must not contain ':'")
        )
    if name in plugins and (is_reloaded or not is_first_version):
        errors.append(
            field_errors.invalid(child(path, "name"), name, f"duplicate KMS provider name {name}, names must be unique")
        )
    timeout = given.get("timeout") or KMS_TIMEOUT
    try:
        if flags.parse_duration(timeout) <= 0:
            errors.append(field_errors.invalid(child(path, "timeout"), timeout, "timeout should be a positive value"))
    except ValueError as error:
        raise ShapeError(str(error)) from None
    if not endpoint:
        errors.append(field_errors.invalid(child(path, "endpoint"), "", "endpoint is a mandatory field for a kms"))
    elif why := _endpoint_problem(endpoint):
        errors.append(field_errors.invalid(child(path, "endpoint"), endpoint, why))
    cache_size = given.get("cachesize")
    if cache_size is not None and not is_first_version:
        errors.append(field_errors.invalid(child(path, "cachesize"), cache_size, "cachesize is not supported in v2"))
    elif cache_size == 0:
        errors.append(
            field_errors.invalid(
                child(path, "cachesize"), cache_size, "cachesize should be a positive value, or negative to disable"
            )
        )
    if api_version not in ("v1", "v2"):
        # upstream's, word for word
        why = "unsupported apiVersion apiVersion for KMS provider, only v1 and v2 are supported"
        errors.append(field_errors.invalid(child(path, "apiVersion"), api_version, why))
    return errors


def _endpoint_problem(endpoint: str) -> str:
    try:
        scheme = go_urls.parse(endpoint).scheme
    except ValueError as error:
        return f"invalid endpoint for kms provider, error: {error}"
    return "" if scheme == "unix" else f"unsupported scheme {quoted(scheme)} for KMS provider, only unix is supported"
