"""`kubette up` warns of a kubectl that Kubernetes does not support with the cluster."""

import json
import shlex
import socket
import sys
from pathlib import Path

import pytest

from kubette.api import releases
from kubette.cli import kubectl_skew
from kubette.machines.host import official_kubectl

CLUSTER = f"v{official_kubectl.RELEASE}"
MINOR = releases.parse(CLUSTER).minor
OURS = Path("/my env/bin/kubectl")

pytestmark = pytest.mark.root  # Not every computer gives an ordinary user namespaces.


def kubectl(directory: Path, version: str, before: str = "") -> str:
    program = directory / "kubectl"
    printed = json.dumps({"clientVersion": {"gitVersion": version}, "kustomizeVersion": "v5.0.4"})
    program.write_text(f"#!/bin/sh\n{before}\necho '{printed}'\n")
    program.chmod(0o755)
    return str(program)


@pytest.mark.parametrize(("apart", "is_warned"), [(-2, True), (-1, False), (1, False), (2, True)])
def test_a_kubectl_may_be_one_minor_version_away(tmp_path: Path, apart: int, is_warned: bool) -> None:
    found = kubectl(tmp_path, f"v1.{MINOR + apart}.3-eks-1a2b")
    complaint = kubectl_skew.complaint(found, OURS, CLUSTER)
    assert bool(complaint) == is_warned
    if is_warned:
        assert complaint.startswith(f"your PATH finds kubectl v1.{MINOR + apart}.3 at {found}, but the cluster is")
        assert shlex.split(complaint.rpartition(": ")[2]) == ["alias", f"kubectl='{OURS}'"]


def test_our_own_kubectl_is_not_proposed_for_a_cluster_that_it_does_not_fit() -> None:
    complaint = kubectl_skew.complaint(str(OURS), OURS, f"v1.{MINOR - 2}.0")
    assert complaint.endswith(f"Install kubectl v1.{MINOR - 2}.")


@pytest.mark.parametrize(("version", "before"), [("v0.0.0-master", ""), ("v1.20.0", "exit 1"), ("v1.20.0", "sleep 60")])
def test_a_kubectl_that_does_not_tell_its_release_gets_no_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str, before: str
) -> None:
    monkeypatch.setattr(kubectl_skew, "TIMEOUT_S", 0.1)
    assert kubectl_skew.complaint(kubectl(tmp_path, version, before), OURS, CLUSTER) == ""


def test_a_wrapper_around_kubectl_reaches_no_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kubectl_skew, "TIMEOUT_S", 30.0)
    with socket.create_server(("127.0.0.1", 0)) as server:
        dial = f"import socket; socket.create_connection({server.getsockname()})"
        found = kubectl(tmp_path, "v1.20.0", before=shlex.join([sys.executable, "-c", dial]))
        assert "v1.20.0" in kubectl_skew.complaint(found, OURS, CLUSTER)
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
