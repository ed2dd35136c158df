"""An installation that cannot work, or whose kubectl is not upstream's, is refused before anything starts."""

import hashlib
import importlib.util

import pytest

from kubette.cluster import config, lifecycle
from kubette.machines.errors import ClusterError
from kubette.machines.host import official_kubectl


@pytest.fixture(autouse=True)
def own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.mark.slow
def test_the_pinned_package_has_upstreams_kubectl():
    try:
        assert official_kubectl.checked().is_file()
    except ClusterError as error:
        pytest.fail(
            "for a new kubectl, change its pin in pyproject.toml, put its release and upstream's checksums into "
            f"components/kubette/machines/host/official_kubectl.py, and run scripts/lock: {error}"
        )


def test_a_kubectl_that_changes_after_its_check_stops_the_next_boot(tmp_path, monkeypatch):
    program = tmp_path / "kubectl"
    program.write_bytes(b"genuine")
    monkeypatch.setattr(official_kubectl, "location", lambda: program)
    monkeypatch.setattr(official_kubectl, "SHA256", {"amd64": hashlib.sha256(b"genuine").hexdigest()})
    assert official_kubectl.checked() == program
    official_kubectl.SHA256.clear()
    assert official_kubectl.checked() == program, "the same file was read again"

    program.write_bytes(b"replaced")
    for _ in range(2):
        with pytest.raises(ClusterError, match="it is not the official kubectl"):
            lifecycle.check_host(config.plan(config.ClusterConfig()))


@pytest.mark.parametrize("is_installed", [True, False])
def test_a_release_without_schemas_is_refused_before_the_boot(tmp_path, monkeypatch, is_installed):
    empty = importlib.util.spec_from_file_location("kubernetes_validate", tmp_path / "__init__.py")
    monkeypatch.setattr(importlib.util, "find_spec", lambda _: empty if is_installed else None)
    with pytest.raises(ClusterError, match=r"schemas of release v1\.30.*kubernetes-validate"):
        lifecycle.check_host(config.plan(config.ClusterConfig(kubernetes_version="v1.30.0")))
