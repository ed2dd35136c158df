"""Mistakes in the configuration of image credential providers, and plugins that misbehave."""

import json
from pathlib import Path
from typing import Any

import pytest

from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.kubelet.credential_providers import configuration, plugin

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
