"""Flags of the API server that guides use: --runtime-config, --admission-control, CORS and HSTS."""

from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from harness.kube_api import api_in_process
from kubette.component_base.run import StartupError
from kubette.kube_apiserver import config
from kubette.kube_apiserver.filters import browser_headers
from kubette.program_options.kube_apiserver import options as api_options


async def test_only_what_the_runtime_config_leaves_on_is_served(tmp_path: Path) -> None:
    wanted = "batch/v1/jobs=true,apps/v1/daemonsets=false,api/all=false,api/v1=true,apps/v1,apiregistration.k8s.io/v1"
    async with api_in_process.serving(
        tmp_path, [f"--runtime-config={wanted}", "--enable-priority-and-fairness=false"]
    ) as api:
        groups = {group["name"] for group in (await api("GET", "/apis")).body["groups"]}
        assert groups == {"apiregistration.k8s.io", "apps", "batch"}
        resources = (await api("GET", "/apis/batch/v1")).body["resources"]
        assert [resource["name"] for resource in resources] == ["jobs", "jobs/status"]
        for path, status in (
            ("/api/v1/pods", 200),
            ("/apis/apps/v1/deployments", 200),
            ("/apis/apps/v1/daemonsets", 404),
            ("/apis/batch/v1/cronjobs", 404),
            ("/apis/rbac.authorization.k8s.io/v1/roles", 404),
            ("/apis/rbac.authorization.k8s.io/v1", 404),
        ):
            assert (await api("GET", path)).status == status, path


@pytest.mark.parametrize(
    ("flag", "text"),
    [
        ("--runtime-config=api/all=false", "invalid runtime-config with only api/all=false"),
        ("--runtime-config=api/beta=no", "invalid value api/beta=no"),
        ("--runtime-config=batch", "runtime-config invalid key batch"),
        ("--runtime-config=bach/v1=false", "unknown api groups bach/v1"),
        ("--runtime-config=batch/v9=false", "group version batch/v9 that has not been registered"),
        ("--runtime-config=batch/v1/CronJob=false", "resource is always lowercase plural"),
        ("--runtime-config=resource.k8s.io/v1beta1=true", "not supported by kubette: only the stable APIs"),
        ("--cors-allowed-origins=example.com", "does not pin to start/end of host"),
        ("--strict-transport-security-directives=forever", "allowed values: max-age"),
        ("--kubernetes-service-node-port=443", "30000-32767 doesn't contain 443"),
    ],
)
def test_a_bad_value_is_named(flag: str, text: str) -> None:
    with pytest.raises(StartupError, match=text):
        config.load(
            api_options.flag_set().parse(["--etcd-servers=http://127.0.0.1:1", "--advertise-address=192.0.2.1", flag])
        )


async def test_admission_control_names_the_only_plugins(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path, ["--admission-control=AlwaysPullImages"]) as api:
        pod = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "web", "image": "nginx:1"}]}}
        spec = (await api("POST", "/api/v1/namespaces/default/pods", pod)).body["spec"]
    assert spec["containers"][0]["imagePullPolicy"] == "Always"
    assert "tolerations" not in spec


async def test_only_an_allowed_origin_gets_the_cors_headers() -> None:
    async def unauthorized(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=401)

    handle = browser_headers.added(unauthorized, [r"//example\.com(:|$)"], ["max-age=60", "preload"])
    allowed = await handle(make_mocked_request("OPTIONS", "/api", {"Origin": "https://example.com"}))
    assert allowed.status == 204
    assert allowed.headers["Access-Control-Allow-Origin"] == "https://example.com"
    other = await handle(make_mocked_request("OPTIONS", "/api", {"Origin": "https://example.com.test"}))
    assert other.status == 401
    assert "Access-Control-Allow-Origin" not in other.headers
    assert other.headers["Strict-Transport-Security"] == "max-age=60; preload"
