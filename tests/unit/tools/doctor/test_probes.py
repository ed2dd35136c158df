"""What the doctor chooses to try, and what it makes of the responses."""

import asyncio
import json
import socket
from dataclasses import replace
from typing import Any

import dns.message
import dns.rcode
import dns.rrset
import pytest

from kubette.client import resources
from kubette.client.resources import Discovered, Resource
from kubette.tools.doctor import machine_report, reading
from kubette.tools.doctor.facts import Container, Facts, Outcome
from kubette.tools.doctor.probes import from_machines, progress, samples, targets, writes

from . import healthy
from .healthy import NOW, obj, stamp

WIDGETS: Resource = Resource("example.com", "v1", "widgets", "Widget")
ITEMS: dict[Resource, list[Any]] = {
    resources.SECRETS: [],
    resources.PODS: [obj("web", "default")],
    resources.DEPLOYMENTS: [obj("web", "default"), obj("shop", "team")],
    WIDGETS: [obj("first", "team")],
}
SERVED = [Discovered(resource, frozenset({"create", "list"})) for resource in ITEMS]


def with_objects(**lists: list[Any]) -> Facts:
    return replace(healthy.facts(), objects={**healthy.objects(), **lists})


def dry_runs(operation: str, group: str, resource: str, apiservices: tuple = (), **fields: Any) -> list[writes.Write]:
    rule = {"operations": [operation], "apiGroups": [group], "resources": [resource]}
    facts = with_objects(
        validatingwebhookconfigurations=[obj("guard", webhooks=[{"name": "a.example.com", "rules": [rule], **fields}])],
        namespaces=[obj("default"), obj("team", labels={"guarded": "yes"})],
        apiservices=list(apiservices),
    )
    (gate,) = writes.gates(facts)
    return writes.candidates(gate, facts, SERVED, ITEMS)


@pytest.mark.parametrize(
    ("operation", "group", "resource", "expected"),
    [
        ("CREATE", "", "secrets", ["create secrets in team"]),
        ("UPDATE", "", "secrets", []),
        ("DELETE", "apps", "*", ["delete deployments.apps in team"]),
        ("UPDATE", "*", "deployments/scale", ["update deployments.apps/scale in team"]),
        ("CREATE", "example.com", "*", ["create widgets.example.com in team"]),
        ("CONNECT", "", "pods/exec", []),
    ],
)
def test_dry_runs_follow_a_webhooks_rules(operation: str, group: str, resource: str, expected: list[str]) -> None:
    found = dry_runs(operation, group, resource, namespaceSelector={"matchLabels": {"guarded": "yes"}})
    assert list(map(str, found)) == expected


def test_a_dry_run_has_the_labels_that_a_webhook_selects() -> None:
    selector = {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["db"]}]}
    (write,) = dry_runs("CREATE", "", "pods", objectSelector=selector)
    assert write.body["metadata"]["labels"] == {"tier": "db"}


def test_an_aggregated_api_gets_no_write() -> None:
    aggregated = obj("v1.example.com", spec={"group": "example.com", "service": {"name": "api"}})
    assert dry_runs("*", "example.com", "*", apiservices=(aggregated,)) == []


@pytest.mark.parametrize(
    ("code", "message", "outcome"),
    [
        (500, 'failed calling webhook "a": x509', Outcome.FAILED),
        (422, "ValidatingAdmissionPolicy 'a' denied request: failed to configure policy: no kind", Outcome.FAILED),
        (500, "etcdserver: request timed out", Outcome.FAILED),
        (500, 'admission webhook "a" denied the request: no', Outcome.WORKED),
        (
            422,
            "ValidatingAdmissionPolicy 'a' denied request: expression resulted in error: no such key",
            Outcome.WORKED,
        ),
        (403, "exceeded quota: small", Outcome.WORKED),
        (403, "violates PodSecurity", Outcome.UNTRIED),
        (400, 'admission webhook "b" denied the request', Outcome.UNTRIED),
    ],
)
def test_a_deliberate_refusal_is_no_failure(code: int, message: str, outcome: Outcome) -> None:
    assert writes.judge(writes.Gate("a", "a", ()), code, message) is outcome


def test_a_sample_of_a_custom_resource_has_its_required_fields() -> None:
    spec = {"type": "object", "required": ["size"], "properties": {"size": {"type": "integer", "minimum": 3}}}
    schema = {"openAPIV3Schema": {"required": ["spec"], "properties": {"spec": spec}}}
    assert samples.of_definition({"spec": {"versions": [{"name": "v1", "schema": schema}]}}, "v1") == {
        "spec": {"size": 3}
    }


@pytest.mark.parametrize(("edited_s_ago", "controllers"), [(60, ["deployment"]), (1, [])])
def test_a_controller_is_behind_only_after_it_has_had_time(edited_s_ago: float, controllers: list[str]) -> None:
    deployment = obj("web", "default", status={"observedGeneration": 1})
    deployment["metadata"] |= {"generation": 2, "managedFields": [{"time": stamp(edited_s_ago)}]}
    assert [lag.controller for lag in progress.lags(with_objects(deployments=[deployment]))] == controllers


def lookups(facts: Facts) -> list[targets.Lookup]:
    return [one for one in targets.plan(facts, facts.machines[1]) if isinstance(one, targets.Lookup)]


@pytest.mark.parametrize("address", ["10.96.2.2", "::ffff:10.96.2.2"])
def test_the_newest_service_is_looked_up(address: str) -> None:
    newest = obj("shop", "team", age_s=60, spec={"clusterIP": address})
    (lookup,) = lookups(with_objects(services=[*healthy.objects()["services"], newest]))
    assert lookup == targets.Lookup("shop.team.svc.cluster.local", "10.96.0.10", "10.96.2.2")


def test_a_lookup_may_fail_where_a_network_policy_guards_dns() -> None:
    deny = obj("deny", "kube-system", spec={"podSelector": {}, "policyTypes": ["Ingress"]})
    (lookup,) = lookups(with_objects(networkpolicies=[deny]))
    assert "network policy" in lookup.excuse


async def test_a_service_is_not_blamed_for_its_endpoint(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(from_machines, "RETRY_S", 0)
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        closed = unused.getsockname()
        async with server:
            listening = server.sockets[0].getsockname()
            outcomes = [
                (await from_machines.try_patiently(targets.Connection("web", *service, (endpoint,))))[0]
                for service, endpoint in ((listening, listening), (closed, listening), (closed, closed))
            ]
    assert outcomes == [Outcome.WORKED, Outcome.FAILED, Outcome.UNTRIED]


def test_a_target_without_a_result_is_untried() -> None:
    plan = [targets.Connection("a", "a", 1), targets.Connection("b", "b", 1)]
    probes = from_machines.read("node01", plan, 'a warning\n[1, "worked", ""]\n')
    assert [probe.outcome for probe in probes] == [Outcome.UNTRIED, Outcome.WORKED]


def test_a_container_that_ended_with_the_last_boot_has_not_crashed() -> None:
    old = Container("etcd", "etcd-a", "kube-system", "CONTAINER_EXITED", 0, created=NOW - 100)
    crashed = replace(old, name="kube-scheduler", created=NOW - 5)
    assert machine_report.of_this_boot((old, crashed), booted=NOW - 40) == (crashed,)


@pytest.fixture
def one_patient_attempt(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(from_machines, "RETRY_S", 0)
    monkeypatch.setattr(from_machines, "ATTEMPT_S", 60)
    monkeypatch.setattr(from_machines, "REQUEST_S", 60)


@pytest.mark.usefixtures("one_patient_attempt")
@pytest.mark.parametrize(
    ("wanted", "code", "addresses", "cause"),
    [
        ("10.96.0.1", "NOERROR", ["10.96.0.2", "10.96.0.1"], ""),
        ("fd00::1", "NOERROR", ["fd00::1"], ""),
        ("10.96.0.1", "NOERROR", ["10.96.0.2"], "the response does not have the Service's address 10.96.0.1"),
        ("10.96.0.1", "NOERROR", [], "no address"),
        ("10.96.0.1", "NXDOMAIN", [], "NXDOMAIN"),
    ],
)
async def test_a_lookup_must_return_the_services_address(
    monkeypatch: pytest.MonkeyPatch, wanted: str, code: str, addresses: list[str], cause: str
) -> None:
    class Server(asyncio.DatagramProtocol):
        def datagram_received(self, data: bytes, client: Any) -> None:
            response = dns.message.make_response(dns.message.from_wire(data))
            response.set_rcode(dns.rcode.from_text(code))
            (question,) = response.question
            response.answer = [dns.rrset.from_text(question.name, 5, "IN", question.rdtype, one) for one in addresses]
            server.sendto(response.to_wire(), client)

    server, _ = await asyncio.get_running_loop().create_datagram_endpoint(Server, ("127.0.0.1", 0))
    monkeypatch.setattr(from_machines, "_DNS_PORT", server.get_extra_info("sockname")[1])
    outcome, detail = await from_machines.try_patiently(targets.Lookup("web.test", "127.0.0.1", wanted))
    server.close()
    assert outcome is (Outcome.FAILED if cause else Outcome.WORKED)
    assert detail.partition(": ")[2] == cause


@pytest.mark.usefixtures("one_patient_attempt")
@pytest.mark.parametrize(
    ("response", "cause"),
    [
        (b"HTTP/1.1 200 OK\r\n\r\n", ""),
        (b"HTTP/1.1 503 Service Unavailable\r\n\r\n", "503 Service Unavailable"),
        (b"", "EOF"),
        (b"SSH-2.0\r\n\r\n", "malformed HTTP response"),
    ],
)
async def test_kube_proxy_is_judged_only_if_its_health_port_is_open(
    monkeypatch: pytest.MonkeyPatch, response: bytes, cause: str
) -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)
        writer.close()

    target = targets.ProxyHealth("kube-proxy", "127.0.0.1")
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        monkeypatch.setattr(from_machines, "_PROXY_HEALTH_PORT", port.getsockname()[1])
        assert (await from_machines.try_patiently(target))[0] is Outcome.UNTRIED
        async with await asyncio.start_server(respond, sock=port):
            outcome, detail = await from_machines.try_patiently(target)
    assert outcome is (Outcome.FAILED if cause else Outcome.WORKED)
    assert detail.partition(": ")[2] == cause


def test_a_kubeconfigs_server_is_that_of_its_current_context() -> None:
    document = {
        "clusters": [{"name": name, "cluster": {"server": f"https://{name}"}} for name in ("old", "new")],
        "contexts": [{"name": "admin", "context": {"cluster": "new"}}],
    }
    assert reading.kubeconfig_server(json.dumps({**document, "current-context": "admin"})) == "https://new"
    assert reading.kubeconfig_server(json.dumps(document)) == "https://old"
    for broken in ("", "[", "text", "clusters: []", "clusters: [7]"):
        assert reading.kubeconfig_server(broken) == ""
