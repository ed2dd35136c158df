"""Where upstream changed a rule between releases, the API server follows the release of its cluster."""

import pytest

from harness import api_in_process

JOBS = "/apis/batch/v1/namespaces/default/jobs"
STRATEGIC = "application/strategic-merge-patch+json"
CONTAINER = {"name": "c", "image": "a"}
STARTED = "2025-01-01T00:00:00Z"
SUSPENDED = [{"type": "Suspended", "status": "True"}]


@pytest.fixture
async def api(tmp_path, minor, monkeypatch):
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", f"v1.{minor}.0")
    async with api_in_process.serving(tmp_path) as served:
        yield served


async def create(api, path, spec, name="a", **metadata):
    return await api("POST", path, {"metadata": {"name": name, **metadata}, "spec": spec})


async def patch(api, path, **body):
    return await api("PATCH", path, body, content_type=STRATEGIC)


@pytest.mark.parametrize("minor", [35, 36])
async def test_the_template_of_a_suspended_job(api, minor):
    async def may_change(**pod):
        answer = await patch(api, f"{JOBS}/a", spec={"template": {"spec": pod}})
        return answer.status == 200

    def requesting(cpu):
        return [CONTAINER | {"resources": {"requests": {"cpu": cpu}}}]

    template = {"spec": {"restartPolicy": "Never", "containers": [CONTAINER]}}
    await create(api, JOBS, {"suspend": True, "template": template})
    assert await may_change(nodeSelector={"a": "1"})
    assert await may_change(containers=requesting("1")) == (minor >= 36)
    assert not await may_change(containers=[CONTAINER | {"image": "b"}])

    await patch(api, f"{JOBS}/a/status", status={"startTime": STARTED, "active": 1, "conditions": SUSPENDED})
    assert not await may_change(nodeSelector={"a": "2"})
    assert not await may_change(containers=requesting("2"))

    await patch(api, f"{JOBS}/a/status", status={"active": 0})
    assert await may_change(nodeSelector={"a": "2"}) == (minor >= 36)
    assert await may_change(containers=requesting("2")) == (minor >= 36)

    await patch(api, f"{JOBS}/a", spec={"suspend": False})
    assert not await may_change(containers=requesting("3"))
    refused = await patch(api, f"{JOBS}/a/status", status={"startTime": None})
    assert ("immutable for unsuspended job" in refused.body["message"]) == (minor >= 36)
