"""The kubelet's own API: who may ask, logs, streams and usage."""

import json
import time
from pathlib import Path

import pytest
from aiohttp import web
from cryptography import x509

from harness.nodes.kubelet_in_process import GIB, container, pod
from kubette.apimachinery import timestamps
from kubette.cri import api_pb2
from kubette.kubelet.node import machine

pytestmark = pytest.mark.slow

UPGRADE = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}


def test_each_port_serves_only_what_its_configuration_allows(bare):
    bare.start(readOnlyPort=10255, enableDebuggingHandlers=False, authentication={"anonymous": {"enabled": True}})
    assert bare.ask("/pods", token="wrong") == (401, "Unauthorized")
    forbidden = "Forbidden (user=system:anonymous, verb=get, resource=nodes, subresource(s)=[pods proxy])\n"
    assert bare.ask("/pods", token="") == (403, forbidden)
    assert bare.ask("/logs/") == (405, "Debug endpoints are disabled.\n")
    for port, codes in {10248: [200, 404, 404, 404], 10255: [200, 200, 200, 404], 10250: [200] * 4}.items():
        assert [bare.ask(path, port=port)[0] for path in ("/healthz", "/metrics/slis", "/pods/", "/configz")] == codes
    shown = json.loads(bare.ask("/configz")[1])["kubeletconfig"]
    defaults = {"syncFrequency": "1m0s", "maxPods": 110, "containerLogMaxSize": "10Mi", "cpuCFSQuota": True}
    assert shown.items() >= (defaults | {"serializeImagePulls": True, "enforceNodeAllocatable": ["pods"]}).items()
    assert shown["evictionHard"]["memory.available"] == "100Mi"
    assert shown.keys() & {"kind", "providerID"} == {"kind"}
    bare.refused = ["reviews"]
    assert [bare.ask("/pods")[0], bare.ask("/stats/summary")[0], bare.ask("/pods", token="new")[0]] == [200, 500, 401]
    bare.advance(31)
    assert [bare.ask("/pods")[0], bare.ask("/pods", token="")[0]] == [200, 500]
    certificate = (bare.root / "pki/kubelet.crt").read_text()
    names = x509.load_pem_x509_certificate(certificate.encode()).extensions[0].value
    assert list(names) == [x509.DNSName("n1")]
    bare.runtime.failures["ListContainers"] = ("UNAVAILABLE", "down")
    bare.launch()
    assert (bare.root / "pki/kubelet.crt").read_text() == certificate
    assert bare.ask("/healthz", port=10248)[0] == 500
    assert "PLEG is not healthy: pleg has yet to be successful" in bare.conditions("n1", "Node")["Ready"]


def test_logs_are_served_from_the_right_attempt_and_rotated(bare):
    def write(text):
        path = Path(bare.runtime.latest()["status"].log_path)
        path.write_text(text)
        return path

    bare.start(containerLogMaxSize="50")
    bare.create(pod(container(), container("stuck", image="missing")))
    old = "2020-01-01T00:00:00Z"
    write(f"{old} stdout F before\n")
    bare.exit(1)
    log = write(f"{old} stdout F one\n{timestamps.format_time(time.time())} stderr F two\n")
    expected = {
        "web/main": (200, "one\ntwo\n"),
        "web/main?previous=true&timestamps=1": (200, f"{old} before\n"),
        "web/main?previous=false&tailLines=1": (200, "two\n"),
        "web/main?tailLines=0": (200, ""),
        "web/main?limitBytes=1": (200, "o"),
        "web/main?sinceSeconds=5": (200, "two\n"),
        f"web/main?sinceTime={old}": (200, "one\ntwo\n"),
        "web/main?sinceTime=2020-01-01T00:00:01Z": (200, "two\n"),
        "web/main?stream=Stdout": (200, "one\n"),
        "web/main?limitBytes=0": (400, 'limitBytes: Invalid value: "0": must be greater than or equal to 1\n'),
        "web/stuck": (400, 'container "stuck" in pod "web" is waiting to start: trying and failing to pull image\n'),
        "web/stuck?previous=1": (400, 'previous terminated container "stuck" in pod "web" not found\n'),
        "web/none": (404, 'container "none" not found in pod "web"\n'),
        "none/main": (404, 'pod "none" does not exist\n'),
    }
    assert {path: bare.ask(f"/containerLogs/default/{path}") for path in expected} == expected
    listing = '<pre>\n<a href="containers/">containers/</a>\n<a href="pods/">pods/</a>\n</pre>\n'
    assert [bare.ask("/logs/"), bare.ask("/logs/none")] == [(200, listing), (404, "404 page not found\n")]
    assert bare.ask(f"/logs/{log.relative_to(bare.directory / 'log')}") == (200, log.read_text())
    bare.advance(10)
    assert (log.read_text(), len(list(log.parent.glob("1.log.*")))) == ("", 1)
    bare.loop.call_later(3, write, f"{old} stdout F last\n")
    bare.loop.call_later(4, bare.runtime.end, bare.runtime.latest(), 1)
    for query in ("?follow=true", ""):
        assert bare.ask(f"/containerLogs/default/web/main{query}") == (200, "last\n")
    log.unlink()
    assert bare.ask("/containerLogs/default/web/main")[0] == 400


def test_streams_reach_the_runtime_without_the_clients_credentials(node):
    async def refuse(request):
        return web.Response(status=418, text=f"{request.path_qs} {request.headers.get('Authorization')}")

    node.serve_http("127.0.0.1", 9000, refuse)
    uid = node.create(pod(container(), container("done", args=["exit", "0"]), restartPolicy="Never"))
    passed = (418, "/stream?token=1 None")
    expected = {
        "/exec/default/web/main?command=ls&command=-l&output=1&error=1": passed,
        f"/attach/default/web/{uid}/main?input=1&error=1&tty=1": passed,
        "/portForward/default/web?port=1,65535": passed,
        "/exec/default/web/other-uid/main?output=1": (404, "pod does not exist"),
        "/exec/default/web/done?output=1": (500, 'container not found ("done")'),
        "/exec/default/web/main?tty=1": (400, "you must specify at least 1 of stdin, stdout, stderr"),
        "/portForward/default/none": (404, "pod does not exist"),
        "/run/default/web/main?cmd=false": (200, "out errcommand terminated with exit code 1\n"),
        "/run/default/web/main": (400, "missing cmd parameter"),
        "/run/default/none/main": (404, "pod does not exist"),
    }
    for port in ("0", "65536", "web"):
        expected[f"/portForward/default/web?port={port}"] = (400, f'unable to parse "{port}" as a port')
    for method in ("GET", "POST"):
        assert {path: node.ask(path, method, **UPGRADE) for path in expected} == expected
    main = node.runtime.latest()
    assert node.runtime.stream_requests[:3] == [
        api_pb2.ExecRequest(container_id=main["status"].id, cmd=["ls", "-l"], stdout=True, stderr=True),
        api_pb2.AttachRequest(container_id=main["status"].id, stdin=True, tty=True),
        api_pb2.PortForwardRequest(pod_sandbox_id=main["sandbox"], port=[1, 65535]),
    ]
    [running] = json.loads(node.ask("/runningpods/")[1])["items"]
    assert [one["name"] for one in running["spec"]["containers"]] == ["main"]
    assert node.metrics("kubelet_running", "kubelet_working", 'kubelet_active_pods{static=""', "kubelet_pleg_h") == {
        "kubelet_running_pods": 1,
        'kubelet_running_containers{container_state="running"}': 1,
        'kubelet_running_containers{container_state="exited"}': 1,
        'kubelet_working_pods{config="desired",lifecycle="sync",static=""}': 1,
        'kubelet_active_pods{static=""}': 1,
        "kubelet_pleg_healthy": 1,
    }
    for step in ("pod_start", "pod_worker_start", "run_podsandbox", "cgroup_manager"):
        seconds = node.metrics(*(f"kubelet_{step}_duration_seconds_{part}" for part in ("sum", "count")))
        assert sorted(map(round, seconds.values())) == [0, 1]


def measured_pod(node, monkeypatch):
    monkeypatch.setattr(machine, "usage", lambda: machine.Usage(0, 9.0, 1, 20, 3, 4, 5, 6))
    node.runtime.usage["main"] = {
        "cpu": {"usage_core_nano_seconds": {"value": 2 * 10**9}},
        "memory": {"rss_bytes": {"value": 1 << 20}, "available_bytes": {"value": 5}, "page_faults": {"value": 3}},
        "writable_layer": {"used_bytes": {"value": 1000}, "inodes_used": {"value": 10}},
    }
    mounts = [{"name": name, "mountPath": name} for name in ("disk", "ram")]
    main = container(resources={"limits": {"cpu": "500m", "memory": "1Gi"}}, volumeMounts=mounts)
    volumes = [{"name": "disk"}, {"name": "ram", "emptyDir": {"medium": "Memory"}}]
    return node.create(pod(main, container("idle"), volumes=volumes))


def test_the_summary_adds_up_containers_logs_and_volumes(node, monkeypatch):
    def summary(query=""):
        return json.loads(node.ask(f"/stats/summary{query}")[1])

    uid = measured_pod(node, monkeypatch)
    assert summary("?only_cpu_and_memory=true")["node"].keys() == {"nodeName", "startTime", "cpu", "memory", "swap"}
    assert summary()["node"]["rlimit"].items() >= {"maxpid": 1000, "curproc": 100}.items()
    node.advance(4)
    node.runtime.usage["main"]["cpu"]["usage_core_nano_seconds"]["value"] += 10**9
    node.runtime.failures["ListPodSandboxStats"] = ("UNKNOWN", "a sandbox has stopped")
    (node.mounted("/disk") / "not-yet-counted").touch()
    [found] = summary()["pods"]
    assert found["podRef"] == {"name": "web", "namespace": "default", "uid": uid}
    assert round(found["cpu"]["usageNanoCores"] / 1e6) == 250
    assert found["memory"].items() >= {"workingSetBytes": 20 << 20, "rssBytes": 1 << 20, "pageFaults": 3}.items()
    assert [one["memory"].get("availableBytes") for one in found["containers"]] == [5, None]
    assert {one["name"]: one["inodesUsed"] for one in found["volume"]} == {"disk": 1, "ram": 1}
    assert found["ephemeral-storage"]["inodesUsed"] == 10 + 2 * 2 + 1  # The layer, two logs in directories, `disk`.
    assert (found["process_stats"], found["network"]["rxBytes"]) == ({"process_count": 2}, 7)
    assert len(node.metrics("kubelet_container_log_filesystem_used_bytes")) == 2
    node.runtime.failures["ListContainers"] = ("UNAVAILABLE", "down")
    assert [node.ask(path)[0] for path in ("/stats/summary", "/metrics")] == [500, 200]


def test_usage_metrics_have_series_for_the_node_the_pod_and_its_containers(node, monkeypatch):
    uid = measured_pod(node, monkeypatch)
    started = int(time.time())
    of_pod = 'namespace="default",pod="web"'
    assert node.metrics("node", "pod", "resource", "container_cpu", "container_start", path="/metrics/resource") == {
        "node_cpu_usage_seconds_total": 9,
        "node_memory_working_set_bytes": 3,
        "node_swap_usage_bytes": 6,
        f"pod_cpu_usage_seconds_total{{{of_pod}}}": 2,
        f"pod_memory_working_set_bytes{{{of_pod}}}": 20 << 20,
        f"pod_swap_usage_bytes{{{of_pod}}}": 0,
        f'container_cpu_usage_seconds_total{{container="main",{of_pod}}}': 2,
        f'container_cpu_usage_seconds_total{{container="idle",{of_pod}}}': 0,
        f'container_start_time_seconds{{container="main",{of_pod}}}': started,
        f'container_start_time_seconds{{container="idle",{of_pod}}}': started,
        "resource_scrape_error": 0,
    }
    assert f"\nnode_swap_usage_bytes 6 {started}" in node.ask("/metrics/resource")[1]
    samples = node.metrics("container", "machine", path="/metrics/cadvisor")

    def having(label):
        return {
            key.partition("{")[0].removeprefix("container_"): value for key, value in samples.items() if label in key
        }

    common = {"cpu_usage_seconds_total": 2, "last_seen": started, "memory_rss": 1 << 20, "memory_swap": 0}
    memory = {"memory_usage_bytes": 20 << 20, "memory_working_set_bytes": 20 << 20, "memory_cache": 19 << 20}
    assert having(f'id="/kubepods/pod{uid}"') == common | memory
    limits = {
        "spec_cpu_period": 100_000,
        "spec_cpu_quota": 50_000,
        "spec_cpu_shares": 512,
        "spec_memory_limit_bytes": GIB,
    }
    own = {"fs_usage_bytes": 1000, "fs_limit_bytes": having('id="/"')["fs_limit_bytes"], "start_time_seconds": started}
    assert having('container="main"').items() >= (common | limits | own).items()
    assert having('container="main",failure_type="pgfault"') == {"memory_failures_total": 3}
    assert "spec_cpu_quota" not in having('container="idle"')
    assert having('id="/"').items() >= {"cpu_usage_seconds_total": 9, "memory_cache": 16}.items()
    assert having("boot_id") == {"machine_cpu_cores": 4, "machine_memory_bytes": 8 * GIB, "machine_swap_bytes": 0}
    assert having("scrape_error") == {"machine_scrape_error": 0, "scrape_error": 0}
