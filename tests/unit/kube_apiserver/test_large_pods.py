"""Pods that are too large to be meant are refused before the server works on them."""

import json
from pathlib import Path

import pytest

from harness.kube_api import api_in_process

pytestmark = pytest.mark.slow

PODS = "/api/v1/namespaces/default/pods"


async def test_a_huge_environment_or_a_host_of_containers_is_too_large(tmp_path: Path) -> None:
    one = {"name": "c", "image": "x"}
    many = {"containers": [{"name": f"{number}", "image": "x"} for number in range(100_000)]}
    huge = {"containers": [{**one, "env": [{"name": "A", "value": "x" * (10 << 20)}]}]}
    async with api_in_process.serving(tmp_path) as api:
        for path, spec in (
            (PODS, huge),
            (PODS, many),
            ("/apis/batch/v1/namespaces/default/cronjobs", {"jobTemplate": {"spec": {"template": {"spec": many}}}}),
        ):
            body = json.dumps({"metadata": {"name": "p"}, "spec": spec}, separators=(",", ":")).encode()
            assert (len(body) > 3 << 20) == (spec is huge)  # the limit of a body does not catch the others
            assert (await api("POST", path, body)).status == 413
        assert (await api("POST", PODS, {"metadata": {"name": "p"}, "spec": {"containers": [one]}})).status == 201
        some = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "p"},
            "spec": {"initContainers": many["containers"][:10_001]},
        }
        for form in ("merge-patch+json", "strategic-merge-patch+json", "apply-patch+yaml"):
            assert (
                await api("PATCH", f"{PODS}/p?fieldManager=test", some, content_type=f"application/{form}")
            ).status == 413
