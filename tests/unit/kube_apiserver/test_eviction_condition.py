"""A pod that is evicted says so."""

from pathlib import Path

import pytest

from harness.kube_api.api_in_process import serving
from kubette.apimachinery import meta

PODS = "/api/v1/namespaces/default/pods"


@pytest.mark.slow
async def test_an_eviction_that_takes_place_leaves_its_condition(tmp_path: Path) -> None:
    async with serving(tmp_path) as api:
        pod = (
            await api(
                "POST",
                PODS,
                {
                    "metadata": {"name": "web"},
                    "spec": {"nodeName": "a", "containers": [{"name": "web", "image": "nginx"}]},
                },
            )
        ).body

        async def evict(**options: object) -> tuple[int, str | None]:
            eviction = {
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": "web"},
                "deleteOptions": options,
            }
            code = (await api("POST", f"{PODS}/web/eviction", eviction)).status
            return code, (meta.condition((await api("GET", f"{PODS}/web")).body, "DisruptionTarget") or {}).get(
                "reason"
            )

        assert await evict(dryRun=["All"]) == (201, None)
        assert await evict(preconditions={"resourceVersion": "1"}) == (409, None)
        assert await evict(preconditions={"resourceVersion": meta.resource_version(pod)}) == (
            201,
            "EvictionByEvictionAPI",
        )
