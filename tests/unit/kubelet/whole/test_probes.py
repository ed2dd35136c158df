"""When probes run, what they send, and what follows from their results."""

import asyncio

import pytest
from aiohttp import web

from harness.nodes.kubelet_in_process import NODE_IP, command, container, pod
from kubette.component_base import version
from kubette.kubelet.probes import handlers, http_probe

pytestmark = pytest.mark.slow

POD_IP = "127.10.0.2"


def serve(node, host):
    """Serve `/STATUS?to=LOCATION` and `/hang` on port 80, and return the list of requests."""
    requests = []

    async def handle(request):
        requests.append(request)
        if request.path == "/hang":
            await asyncio.Event().wait()
        return web.Response(
            status=int(request.path[1:]), text="body", headers={"Location": request.query.get("to", "")}
        )

    node.serve_http(host, 80, handle)
    return requests


def test_the_startup_probe_comes_first_and_a_failed_liveness_probe_restarts(node):
    node.runtime.exit_codes |= {"up": 1, "alive": 1}
    main = container(
        env=[{"name": "CHECK", "value": "up"}],
        startupProbe=command("$(CHECK)", initialDelaySeconds=2, periodSeconds=3),
        livenessProbe=command("alive", periodSeconds=4, failureThreshold=2, terminationGracePeriodSeconds=7),
    )
    uid = node.create(pod(main))
    node.advance(3.5)
    assert node.status()["containerStatuses"][0].items() >= {"started": False, "ready": False}.items()
    del node.runtime.exit_codes["up"]
    node.advance(3)
    assert node.conditions()["Ready"] == "True"
    node.advance(9)
    steps = ["0s start", "3s up", "6s up", "8s alive", "12s alive", "12s stop within 7s", "12s start", "15s up"]
    assert [one.replace("main: ", "") for one in node.runtime.history()] == steps
    assert node.warnings() == [f"Unhealthy: {kind} probe failed: out err" for kind in ("Startup", "Liveness")]
    series = f'prober_probe_total{{container="main",namespace="default",pod="web",pod_uid="{uid}",probe_type='
    assert node.metrics("prober_probe_total", path="/metrics/probes") == {
        series + '"Startup",result="failed"}': 1,
        series + '"Startup",result="successful"}': 2,
        series + '"Liveness",result="failed"}': 2,
    }
    assert list(node.metrics("prober_probe_duration_seconds_count", path="/metrics/probes").values()) == [2]
    node.delete()
    assert node.ask("/metrics/probes") == (200, "")


def test_only_the_readiness_probe_goes_on_while_a_pod_terminates(node):
    readiness = command("ready", periodSeconds=2, failureThreshold=2)
    node.create(
        pod(container(args=["stubborn"], readinessProbe=readiness, livenessProbe=command("alive", periodSeconds=1)))
    )
    node.delete()
    node.runtime.history()
    node.runtime.exit_codes["ready"] = 1
    node.advance(3)
    assert node.conditions()["Ready"] == "True"
    node.advance(2)
    assert node.conditions()["Ready"] == "False ContainersNotReady containers with unready status: [main]"
    assert node.runtime.history() == ["0s main: ready", "2s main: ready"]


def test_a_sync_probes_only_the_unready_containers_of_its_pod_at_once(node):
    node.create(pod(container(readinessProbe=command("false")), container("ready", readinessProbe=command("true"))))
    node.create(pod(container("other", readinessProbe=command("false")), name="other"))
    node.runtime.history()
    node.patch("Pod", "web", metadata={"labels": {"a": "b"}})
    assert node.runtime.history() == ["0s main: false"]


def test_a_refused_startup_probe_of_every_second_counts_only_after_the_first_second(node):
    probe = {"tcpSocket": {"port": 80}, "failureThreshold": 1, "periodSeconds": 1}
    node.create(pod(initContainers=[container("proxy", restartPolicy="Always", startupProbe=probe)]))
    node.advance(1.5)
    assert node.runtime.history() == ["0s proxy: start", "1s proxy: stop within 30s", "1s proxy: start"]
    assert node.warnings() == [f"Unhealthy: Startup probe failed: dial tcp {POD_IP}:80: connect: connection refused"]
    assert node.phases() == {"web": "Pending"}
    serve(node, POD_IP)
    node.advance(0.1)
    assert node.runtime.running() == ["main", "proxy"]


@pytest.mark.more
def test_an_initial_delay_lasts_until_the_next_tick(node):
    node.create(pod(container(readinessProbe=command("ready", initialDelaySeconds=2, periodSeconds=5))))
    node.advance(4)
    assert node.runtime.history() == ["0s main: start"]
    node.advance(3)
    assert node.runtime.history() == ["0s main: ready"]


@pytest.mark.more
def test_the_failures_of_a_crashed_container_count_against_the_next(node):
    node.create(pod(container(livenessProbe=command("false", periodSeconds=2, failureThreshold=2))))
    node.advance(3)
    node.exit(1)
    node.advance(2)
    assert node.runtime.history()[2:5] == ["3s main: start", "4s main: false", "4s main: stop within 30s"]


@pytest.mark.more
@pytest.mark.parametrize(
    ("age_s", "condition", "expected"), [(11, "True", "True"), (11, "False", "False"), (5, "True", "False")]
)
def test_a_new_kubelet_trusts_only_a_ready_pod_whose_container_is_not_new(node, age_s, condition, expected):
    node.create(pod(container(readinessProbe=command("ready"))))
    node.advance(age_s)
    node.stop()
    node.runtime.exit_codes["ready"] = 1
    node.patch("Pod", "web/status", status={"conditions": [{"type": "Ready", "status": condition}]})
    node.launch()
    assert node.conditions()["Ready"].split()[0] == expected
    node.advance(11)
    assert node.conditions()["Ready"].split()[0] == expected


@pytest.mark.more
def test_a_new_kubelet_ends_a_startup_probe_that_has_never_passed(node):
    node.create(pod(container(startupProbe=command("false", failureThreshold=30))))
    node.advance(11)
    node.launch()
    assert node.status()["containerStatuses"][0]["started"]


@pytest.mark.usefixtures("release_1_37")
def test_a_timeout_is_a_failure_but_an_error_or_a_warning_is_none(node):
    serve(node, POD_IP)
    probes = {
        "slow": command("hang", timeoutSeconds=2),
        "grpc": {"grpc": {"port": 1}},
        "unnamed": {"httpGet": {"port": "web"}},
        "moved": {"httpGet": {"port": 80, "path": "/300"}},
    }
    once = {"periodSeconds": 3, "failureThreshold": 1}
    node.create(
        pod(*(container(name, livenessProbe=one | once) for name, one in probes.items()), restartPolicy="Never")
    )
    node.advance(5.5)
    assert node.runtime.running() == ["moved", "unnamed"]
    assert sorted(one.replace("Unhealthy: Liveness probe ", "") for one in node.warnings()) == [
        "ProbeWarning: Liveness probe warning: Probe terminated redirects, Response body: body",
        'errored and resulted in unknown state: port "web" not found',
        'failed: command timed out: "hang" timed out after 2s',
        f'failed: timeout: failed to connect service "{POD_IP}:1" within 1s: context deadline exceeded',
    ]


def test_probes_and_hooks_on_the_host_network_ask_the_node_with_their_headers(node):
    requests = serve(node, NODE_IP)
    given = {"x-a": "1", "X-A": "2", "accept": "", "Content-Length": "5"}
    headers = [{"name": name, "value": value} for name, value in given.items()]
    hooks = {
        "postStart": {"httpGet": {"port": 80, "path": "/500"}},
        "preStop": {"httpGet": {"port": 80, "path": "/201", "scheme": "HTTPS"}},
    }
    probe = {"httpGet": {"port": "web", "path": "200", "httpHeaders": headers}}
    ports = [{"name": "other", "containerPort": 81}, {"name": "web", "containerPort": 80}]
    node.create(pod(container(lifecycle=hooks, readinessProbe=probe, ports=ports), hostNetwork=True))
    node.delete()
    release = "{}.{}".format(*version.major_minor())
    common = {"Host": f"{NODE_IP}:80", "Connection": "close"}
    of_hook = common | {"User-Agent": f"kube-lifecycle/{release}", "Accept": "*/*"}
    of_probe = common | {"User-Agent": f"kube-probe/{release}", "X-A": "1, 2"}
    assert {one.path: dict(one.headers) for one in requests} == {"/500": of_hook, "/200": of_probe, "/201": of_hook}
    assert [one.partition(":")[0] for one in node.warnings()] == ["LifecycleHTTPFallback"]


def test_an_http_probe_follows_redirects_on_its_own_host(bare):
    serve(bare, POD_IP)
    expected = {
        "/200": "Success ",
        "/299": "Success ",
        "/399": "Success Probe terminated redirects, Response body: body",
        "/400": "Failure HTTP probe failed with statuscode: 400",
        "/200?to=/500": "Success ",
        "/302?to=/307?to=/503": "Failure HTTP probe failed with statuscode: 503",
        f"/302?to=http://{POD_IP}/200": "Success ",
        "/302?to=http://other.test/500": "Success Probe terminated redirects, Response body: body",
        f"/302?to=ftp://{POD_IP}": 'Failure unsupported protocol scheme "ftp"',
        f"/302?to=https://{POD_IP}:80": "Failure http: server gave HTTP response to HTTPS client",
        "/302?to=" * 9 + "/200": "Success ",
        "/302?to=" * 10 + "/200": "Failure stopped after 10 redirects",
        "/hang": "Failure context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
    }

    def probe(path):
        request = http_probe.request_of({"port": 80, "path": path}, {}, POD_IP)
        outcome = bare.run(handlers.http(request, 1, None, None))
        return f"{outcome.result} " + outcome.message.removeprefix(f'Get "{request.url}": ')

    assert {path: probe(path) for path in expected} == expected


@pytest.mark.more
def test_a_frozen_https_server_fails_a_patient_probe_after_ten_seconds(bare):
    bare.loop.listeners[POD_IP, 443] = asyncio.Protocol
    request = http_probe.request_of({"port": 443, "scheme": "HTTPS"}, {}, POD_IP)
    began = bare.loop.time()
    outcome = bare.run(handlers.http(request, 15, None, None))
    assert outcome.message == f'Get "{request.url}": net/http: TLS handshake timeout'
    assert round(bare.loop.time() - began) == 10
