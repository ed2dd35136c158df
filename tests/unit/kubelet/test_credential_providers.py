"""Mistakes in the configuration of image credential providers, and plugins that misbehave."""

import json
from pathlib import Path
from typing import Any

import pytest

from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.kubelet.credential_providers import configuration, node_logins, plugin

API_VERSION = "credentialprovider.kubelet.k8s.io/v1"
GOOD = f"""\
apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- name: plugin
  apiVersion: {API_VERSION}
  matchImages: ["*.example"]
  defaultCacheDuration: 1h
"""


def load(directory: Path, text: str, script: str = "") -> configuration.Configuration:
    (directory / "plugin").write_text(f"#!/bin/sh\n{script}\n")
    (directory / "plugin").chmod(0o755)
    (directory / "providers.yaml").write_text(text)
    return configuration.load(str(directory), str(directory), 34, allows_tokens=True)


@pytest.mark.parametrize(
    ("old", "new", "message", "line"),
    [
        ("name: plugin", "name: other", "/other did not exist", 4),
        ("name: plugin", "name: ../plugin", "provider name cannot contain '/'", 4),
        ("matchImages", "matchImage", 'strict decoding error: unknown field "providers[0].matchImage"', 6),
        ("  defaultCacheDuration: 1h\n", "", "providers.defaultCacheDuration: Required value", 4),
        ("1h", "soon", 'time: invalid duration "soon"', 7),
        ("1h\n", "1h\n  tokenAttributes: {}\n", "providers.tokenAttributes.requireServiceAccount: Required value", 8),
    ],
)
def test_a_mistake_is_named_with_its_line(tmp_path: Path, old: str, new: str, message: str, line: int) -> None:
    with pytest.raises(ConfigError) as raised:
        load(tmp_path, GOOD.replace(old, new))
    assert message in str(raised.value)
    assert str(raised.value).endswith(f"({tmp_path}/providers.yaml, line {line})")


def printing(**changed: Any) -> str:
    response = {"kind": "CredentialProviderResponse", "apiVersion": API_VERSION, "cacheKeyType": "Image"}
    return f"echo '{json.dumps(response | changed)}'"


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("echo secret", "error reading GVK from response"),
        ("echo why >&2; exit 3", "exit status 3: why"),
        (printing(cacheDuration="soon"), "error decoding credential provider plugin response"),
        ("yes", "its output is larger than"),
        (printing(apiVersion="v1"), "did not match expected apiVersion"),
        (printing(auth={"a": {"auth": "secret"}}), "error decoding credential provider plugin response"),
        (printing(cacheKeyType="Pod"), "did not return a valid cacheKeyType: Pod"),
    ],
)
async def test_a_bad_response_is_refused_and_not_quoted(tmp_path: Path, script: str, message: str) -> None:
    [provider] = load(tmp_path, GOOD, script).providers
    with pytest.raises(plugin.PluginError, match=message) as raised:
        await plugin.ask(provider, "a.example/b", "", {})
    assert "secret" not in str(raised.value)


def test_each_rule_of_a_provider_is_checked(tmp_path):
    def document(*changes):
        good = {"name": "plugin", "apiVersion": API_VERSION, "matchImages": ["a"], "defaultCacheDuration": "0s"}
        providers = [good | change for change in changes]
        return json.dumps(
            {"apiVersion": "kubelet.config.k8s.io/v1", "kind": "CredentialProviderConfig", "providers": providers}
        )

    def token(needed=(), optional=(), **changes):
        good = {"serviceAccountTokenAudience": "a", "requireServiceAccount": True, "cacheType": "Token"}
        keys = {"requiredServiceAccountAnnotationKeys": needed, "optionalServiceAccountAnnotationKeys": optional}
        return {"tokenAttributes": good | keys | changes}

    for words, text in {
        "at least 1 item in plugins": document(),
        "duplicate provider name": document({}, {}),
        "cannot contain spaces": document({"name": "a b"}),
        "cannot be '..'": document({"name": ".."}),
        "permission denied": document({"name": "providers.yaml"}),
        "apiVersion: Required": document({"apiVersion": ""}),
        "apiVersion: Unsupported": document({"apiVersion": "v1"}),
        "at least 1 item in matchImages": document({"matchImages": []}),
        "match image is invalid": document({"matchImages": ["a:port"]}),
        "greater than or equal to 0": document({"defaultCacheDuration": "-1s"}),
        "only supported for": document(token() | {"apiVersion": f"{API_VERSION}beta1"}),
        "Audience: Required": document(token(serviceAccountTokenAudience="")),
        "requireServiceAccount cannot be false": document(token(["a"], requireServiceAccount=False)),
        "both required and optional": document(token(["a"], ["a"])),
        "Duplicate value": document(token(["a", "a"])),
        "Invalid value": document(token([], ["a b"])),
        "cacheType: Required": document(token(cacheType="")),
        "cacheType: Unsupported": document(token(cacheType="Pod")),
    }.items():
        with pytest.raises(ConfigError, match=words):
            load(tmp_path, text)
    [provider] = load(tmp_path, document(token([], ["a"], requireServiceAccount=False))).providers
    assert provider.token == configuration.TokenAttributes("a", False, True, [], ["a"])
    with pytest.raises(ConfigError, match="feature gate is disabled"):
        configuration.load(f"{tmp_path}/providers.yaml", str(tmp_path), 34, allows_tokens=False)


def test_a_node_has_the_logins_of_its_first_readable_config_json(tmp_path):
    def auths(user):
        return json.dumps({"auths": {"one.test": {"username": user}, "two.test": {"username": "other"}}})

    for name, text in {"damaged": "{", "first": auths("first"), "second": auths("second")}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "config.json").write_text(text)
    directories = [tmp_path / name for name in ("missing", "damaged", "first", "second")]
    assert [login.username for login in node_logins.lookup(directories, "one.test/app")] == ["first"]
    assert node_logins.lookup(directories, "three.test/app") == []
