"""EncryptionConfiguration: what is taken, and what is refused in upstream's words."""

import base64
from typing import Any

import pytest

from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kube_apiserver.encryption import configuration
from kubette.kube_apiserver.encryption.configuration import GroupResource

SECRET = base64.b64encode(b"k" * 32).decode()
KEY = {"name": "key1", "secret": SECRET}
AESCBC = {"aescbc": {"keys": [KEY]}}
IDENTITY: dict[str, Any] = {"identity": {}}
PLUGIN = {"apiVersion": "v2", "name": "vault", "endpoint": "unix:///run/kms.sock"}
TYPE = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}


def document(resources: Any = ("secrets",), providers: Any = (AESCBC, IDENTITY)) -> dict[str, Any]:
    return {**TYPE, "resources": [{"resources": list(resources), "providers": list(providers)}]}


def refusal(given: Any, is_reloaded: bool = False) -> str:
    with pytest.raises(ShapeError) as caught:
        configuration.check_together(configuration.load(given, is_reloaded))
    return str(caught.value)


def test_a_configuration_says_who_encrypts_what() -> None:
    (rule,) = configuration.load(document(["secrets", "*.apps"], [AESCBC, {"kms": PLUGIN}, IDENTITY]))
    assert list(map(str, rule.resources)) == ["secrets", "*.apps"]
    cbc, kms, identity = rule.providers
    assert (cbc.kind, cbc.keys[0].name, cbc.keys[0].secret) == ("aescbc", "key1", b"k" * 32)
    assert kms.kms is not None
    assert (kms.kms.name, kms.kms.timeout_s) == ("vault", 3.0)
    assert identity.kind == "identity"
    assert "kkk" not in repr(rule)  # it may end in a log


def test_a_key_may_have_line_breaks() -> None:
    [key] = AESCBC["aescbc"]["keys"]
    block = {"aescbc": {"keys": [{**key, "secret": key["secret"] + "\n"}]}}
    (rule,) = configuration.load(document(["secrets"], [block]))
    assert rule.providers[0].keys[0].secret == b"k" * 32


def test_the_kind_of_older_files_is_taken() -> None:
    assert configuration.load({**document(), "apiVersion": "v1", "kind": "EncryptionConfig"})


@pytest.mark.parametrize(
    ("text", "group", "resource"),
    [("secrets", "", "secrets"), ("*.", "", "*"), ("*.apps", "apps", "*"), ("*.*", "*", "*")],
)
def test_resources_are_named_as_upstream_names_them(text: str, group: str, resource: str) -> None:
    assert GroupResource.parse(text) == GroupResource(group, resource)
    assert str(GroupResource.parse(text)) == text


FIRST = "resources[0].providers[0]"
OVERLAP = (
    "using overlapping resources such as 'secrets' and '*.' in the same resource list is not allowed as "
    "they will be masked"
)


@pytest.mark.parametrize(
    ("given", "text"),
    [
        ({}, "Object 'Kind' is missing in the configuration"),
        ({**TYPE, "kind": "Policy"}, 'no kind "Policy" is registered for version "apiserver.config.k8s.io/v1"'),
        (TYPE, "resources: Required value: at least one resources is required"),
        (document([]), "resources[0].resources: Required value: at least one resources[0].resources is required"),
        (
            document(providers=[]),
            "resources[0].providers: Required value: at least one resources[0].providers is required",
        ),
        (
            document(["secrets", "secrets"]),
            (
                'resources[0].resources: Invalid value: ["secrets","secrets"]: the same resource cannot be '
                "specified multiple times"
            ),
        ),
        (document(["secrets", "*."]), f'resources[0].resources: Invalid value: ["secrets","*."]: {OVERLAP}'),
        (document(["secrets", "*.*"]), f'resources[0].resources: Invalid value: ["secrets","*.*"]: {OVERLAP}'),
        (
            document(["Secrets"]),
            'resources[0].resources[0]: Invalid value: "Secrets": resource name should not contain capital letters',
        ),
        (
            document(["*"]),
            (
                "resources[0].resources[0]: Invalid value: \"*\": use '*.' to encrypt all the resources from core API "
                "group or *.* to encrypt all resources"
            ),
        ),
        (
            document(["pods.*"]),
            (
                'resources[0].resources[0]: Invalid value: "pods.*": encrypting the same resource across groups '
                "is not supported"
            ),
        ),
        (
            document(providers=[{**AESCBC, **IDENTITY}]),
            f'{FIRST}: Invalid value: {{"AESCBC":"REDACTED","AESGCM":null,"Identity":"REDACTED","KMS":null,'
            '"Secretbox":null}: '
            "more than one provider specified in a single element, should split into different list elements",
        ),
        (
            document(providers=[{"aesgcm": {"keys": []}}]),
            f"{FIRST}.aesgcm.keys: Required value: at least one keys is required",
        ),
        (
            document(providers=[{"aescbc": {"keys": [{"name": "key1", "secret": "c2hvcnQ="}]}}]),
            (
                f'{FIRST}.aescbc.keys[0].secret: Invalid value: "REDACTED": secret is not of the expected length, got '
                "5, expected one of [16 24 32]"
            ),
        ),
        (
            document(providers=[{"secretbox": {"keys": [{"name": "key1", "secret": "not base64!"}]}}]),
            f'{FIRST}.secretbox.keys[0].secret: Invalid value: "REDACTED": secrets must be base64 encoded',
        ),
        (
            document(providers=[{"aescbc": {"keys": [{"secret": SECRET}, {"name": "key2"}]}}]),
            f"[{FIRST}.aescbc.keys[0].name: Required value: name is a mandatory field for a key, "
            f"{FIRST}.aescbc.keys[1].secret: Required value: secret is a mandatory field for a key]",
        ),
        (
            document(providers=[{"kms": {**PLUGIN, "endpoint": "tcp://127.0.0.1:1"}}]),
            (
                f'{FIRST}.kms.endpoint: Invalid value: "tcp://127.0.0.1:1": unsupported scheme "tcp" for KMS provider, '
                "only unix is supported"
            ),
        ),
        (
            document(providers=[{"kms": {**PLUGIN, "apiVersion": "v1"}}]),
            "KMSv1 is deprecated and will only receive security updates going forward. Use KMSv2 instead.  "
            "Set --feature-gates=KMSv1=true to use the deprecated KMSv1 feature.",
        ),
        (
            document(providers=[{"aescbc": {"key": [KEY]}}]),
            f'strict decoding error: unknown field "{FIRST}.aescbc.key"',
        ),
        (
            {**TYPE, "resources": "secrets"},
            (
                "json: cannot unmarshal string into Go struct field EncryptionConfiguration.resources of type "
                "[]v1.ResourceConfiguration"
            ),
        ),
        (
            {**TYPE, "resources": [*document(["*.*"])["resources"], *document()["resources"]]},
            'resource "secrets" is masked by earlier rule "*.*"',
        ),
    ],
)
def test_what_is_wrong_is_said_in_upstreams_words(given: dict[str, Any], text: str) -> None:
    assert refusal(given) == text


def test_two_plugins_of_one_name_are_refused() -> None:
    text = (
        'resources[0].providers[1].kms.name: Invalid value: "vault": duplicate KMS provider name vault, '
        "names must be unique"
    )
    assert refusal(document(providers=[{"kms": PLUGIN}, {"kms": PLUGIN}])) == text


def test_a_refusal_names_the_field_at_fault() -> None:
    for resource in ("events.events.k8s.io", "a.extensions", "serviceipallocations"):
        assert refusal(document([resource])).startswith(f'resources[0].resources[0]: Invalid value: "{resource}"')
    for provider, fault in (
        ({}, ": Invalid value"),
        ({"aescbc": {"keys": [KEY | {"name": ""}]}}, ".aescbc.keys[0].name: Required value"),
        ({"kms": PLUGIN | {"name": ""}}, ".kms.name: Required value"),
        ({"kms": PLUGIN | {"name": "a:b"}}, ".kms.name: Invalid value"),
        ({"kms": PLUGIN | {"timeout": "0s"}}, ".kms.timeout: Invalid value"),
        ({"kms": PLUGIN | {"endpoint": ""}}, ".kms.endpoint: Invalid value"),
        ({"kms": PLUGIN | {"cachesize": 1}}, ".kms.cachesize: Invalid value"),
        ({"kms": PLUGIN | {"apiVersion": "v1", "cachesize": 0}}, ".kms.cachesize: Invalid value"),
        ({"kms": PLUGIN | {"apiVersion": "v3"}}, ".kms.apiVersion: Invalid value"),
    ):
        assert FIRST + fault in refusal(document(providers=[provider]))
