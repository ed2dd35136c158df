"""What leads from the host into a cluster: LoadBalancer Services, configured ports and the add-ons.

The tests share one cluster with one worker. The last one restarts it.
"""

import dataclasses
import http.client
import json
import re
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.images import addon_images, debian_images
from harness.images.oci_images import Layout, skopeo
from harness.kube_api import gateway_crds
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from kubette.machines import attachments, layout
from kubette.tools.addons import ingress, registry

pytestmark = pytest.mark.needs("curl")

FINALIZER = "service.kubernetes.io/load-balancer-cleanup"
HOST_PORT = 7080  # of pod "red", on its node


def server(name: str, node: str, **port: Any) -> dict[str, Any]:
    container = {
        "name": "server",
        "image": "registry.k8s.io/e2e-test-images/agnhost:2.53",
        "args": ["netexec", "--http-port=8080", "--udp-port=8081"],
        "ports": [{"containerPort": 8080, **port}],
    }
    pod = {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": pod}


def service(name: str, app: str, port: int, **more: Any) -> dict[str, Any]:
    ports = [
        {"name": "tcp", "port": port, "targetPort": 8080},
        {"name": "udp", "port": port, "targetPort": 8081, "protocol": "UDP"},
    ]
    wanted = {"type": "LoadBalancer", "selector": {"app": app}, "ports": ports, **more}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": wanted}


@pytest.fixture(scope="module")
def front(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    """It has the pods "red" on node01 and "blue" on the control plane, which respond with their names."""
    cluster = new_cluster("front")
    cluster.boot_prepared(workers=1)
    cluster.kubectl.wait("create", "serviceaccount/default")
    cluster.kubectl.apply(server("red", "node01", hostPort=HOST_PORT), server("blue", "controlplane"))
    cluster.kubectl.wait("condition=Ready", "pod/red", "pod/blue")
    yield cluster
    cluster.remove()


def address_of(cluster: Cluster, name: str) -> str:
    return eventually(lambda: cluster.kubectl.jsonpath("{.status.loadBalancer.ingress[0].ip}", "service", name))


def by_http(host: str, port: int, virtual_host: str = "example") -> str:
    connection = http.client.HTTPConnection(host, port, timeout=3)
    try:
        connection.request("GET", "/hostname", headers={"Host": virtual_host})
        return connection.getresponse().read().decode().strip()
    finally:
        connection.close()


def by_udp(host: str, port: int) -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.settimeout(1)
        sock.connect((host, port))
        sock.send(b"hostname")
        return sock.recv(100).decode().strip()


def expect(name: str, ask: Callable[..., str], *where: Any) -> None:
    eventually(lambda: ask(*where), lambda answer: answer == name, what=f"{name} at {where}")


def expect_failure(error: type[OSError], host: str, port: int) -> None:
    def fails() -> bool:
        try:
            by_http(host, port)
        except error:
            return True
        return False

    eventually(fails, what=f"{error.__name__} at {host}:{port}")


def events_of(cluster: Cluster, name: str) -> str:
    selector = f"--field-selector=involvedObject.name={name}"
    return cluster.kubectl.jsonpath("{range .items[*]}{.reason}: {.message}; {end}", "events", selector)


def test_services_with_one_port_respond_at_their_own_addresses_on_the_host_and_inside(front: Cluster) -> None:
    port = free_port()
    front.kubectl.apply(
        service("a-plain", "red", port),
        service("b-local", "blue", port, externalTrafficPolicy="Local"),
        service("c-direct", "blue", port, allocateLoadBalancerNodePorts=False),
    )
    for name, pod in (("a-plain", "red"), ("b-local", "blue"), ("c-direct", "blue")):
        address = address_of(front, name)
        expect(pod, by_http, address, port)
        expect(pod, by_udp, address, port)
        curl = f"curl -sS -m 3 {address}:{port}/hostname"
        expect(pod, front.kubectl.exec, "red", curl)
        expect(pod, front.typed, "node01", curl)
    # The route to these addresses does not open a pod's own loopback to its neighbours.
    assert front.kubectl.exec("red", "ip route get 127.0.0.1 from 10.244.0.99 iif eth0 || echo dropped") == "dropped\n"
    assert by_http("127.0.0.1", port) == "red"
    assert f"127.0.0.1:{port}/TCP leads to port {port} of Service default/a-plain" in front("status")
    assert front.kubectl.json("get", "service", "a-plain")["metadata"]["finalizers"] == [FINALIZER]
    assert "EnsuredLoadBalancer: Ensured load balancer" in events_of(front, "a-plain")

    first = address_of(front, "a-plain")
    front.kubectl("patch", "service", "a-plain", "-p", '{"spec": {"type": "ClusterIP"}}')
    expect("blue", by_http, "127.0.0.1", port)
    expect_failure(ConnectionRefusedError, first, port)
    eventually(lambda: not front.kubectl.jsonpath("{.metadata.finalizers}", "service", "a-plain"))
    front.kubectl("patch", "service", "a-plain", "-p", '{"spec": {"type": "LoadBalancer"}}')
    expect("red", by_http, address_of(front, "a-plain"), port)

    front.kubectl("patch", "service", "a-plain", "-p", '{"spec": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}}')
    expect_failure(ConnectionError, address_of(front, "a-plain"), port)
    front.kubectl("delete", "service", "a-plain", "b-local", "c-direct")
    expect_failure(ConnectionRefusedError, "127.0.0.1", port)


def test_a_load_balancer_leaves_out_an_excluded_worker_but_not_a_cordoned_one(front: Cluster) -> None:
    label = "node.kubernetes.io/exclude-from-external-load-balancers"
    port = free_port()
    front.kubectl.apply(service("local", "red", port, externalTrafficPolicy="Local"), service("plain", "red", port))
    local = address_of(front, "local")
    front.kubectl("cordon", "node01")
    try:
        expect("red", by_http, local, port)

        front.kubectl("label", "node", "node01", f"{label}=")
        expect_failure(ConnectionError, local, port)
        expect("red", by_http, address_of(front, "plain"), port)
        # A node port does not belong to the load balancer.
        node_port = front.kubectl.jsonpath("{.spec.ports[0].nodePort}", "service", "local")
        expect("red", by_http, "127.0.0.1", int(node_port))
        eventually(lambda: "UpdatedLoadBalancer: Updated load balancer with new hosts" in events_of(front, "local"))

        front.kubectl("label", "node", "node01", f"{label}=false", "--overwrite")
        expect("red", by_http, local, port)
    finally:
        front.kubectl("label", "node", "node01", f"{label}-")
        front.kubectl("uncordon", "node01")
        front.kubectl("delete", "service", "local", "plain")


def test_services_of_other_controllers_are_left_alone(front: Cluster) -> None:
    kubectl = front.kubectl
    kubectl.apply(
        service("classy", "red", free_port(), loadBalancerClass="example.com/other"),
        service("elsewhere", "red", free_port(), loadBalancerIP="192.0.2.7"),
        service("cleared", "red", free_port()),
        service("replaced", "red", free_port()),
    )
    for name, entries in (("cleared", None), ("replaced", [{"ip": "192.0.2.1"}])):
        address_of(front, name)
        patch = json.dumps({"status": {"loadBalancer": {"ingress": entries}}})
        kubectl("patch", "service", name, "--subresource=status", "--type=merge", "-p", patch)
    # The controller takes Services in order, so it has seen the others when this one has an address.
    kubectl.apply(service("last", "red", free_port()))
    address_of(front, "last")
    template = "{range .items[*]}{.metadata.name}={.status.loadBalancer.ingress[0].ip} {end}"
    addresses = kubectl.jsonpath(template, "service", "classy", "elsewhere", "cleared", "replaced")
    assert addresses.split() == ["classy=", "elsewhere=", "cleared=", "replaced=192.0.2.1"]
    assert "192.0.2.7 is not in this cluster's range" in events_of(front, "elsewhere")
    kubectl("delete", "service", "classy", "elsewhere", "cleared", "replaced", "last")


def test_no_address_is_given_out_while_metallb_is_installed(front: Cluster) -> None:
    kubectl = front.kubectl
    kubectl.apply(service("earlier", "red", free_port()))
    address_of(front, "earlier")
    kubectl("create", "service", "clusterip", "metallb-webhook-service", "--tcp=443")
    kubectl.apply(service("any", "red", free_port()), service("fixed", "red", free_port(), loadBalancerIP="192.0.2.7"))
    # The controller takes Services in order, so it has seen the others when it has removed this one's finalizer.
    kubectl("delete", "service", "earlier")
    assert kubectl.jsonpath("{..finalizers}{..ingress}", "service", "any", "fixed") == ""
    assert "SyncLoadBalancerFailed" not in events_of(front, "fixed")
    kubectl("delete", "service", "fixed", "metallb-webhook-service")
    assert address_of(front, "any").startswith("127.56.")
    kubectl("delete", "service", "any")


@pytest.mark.needs("openssl")
def test_a_webhook_may_have_a_ca_with_the_serial_number_zero(front: Cluster) -> None:
    """MetalLB's CA has that number, about which the library cryptography warns."""
    made = "openssl req -x509 -newkey ed25519 -nodes -keyout /dev/null -subj /CN=ca -set_serial 0 2>/dev/null"
    client = {"url": "https://localhost:1", "caBundle": front.typed("node01", f"{made} | base64 -w0").strip()}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    definition = {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"kind": "Peer", "plural": "peers"},
        "versions": [version],
        "conversion": {"strategy": "Webhook", "webhook": {"clientConfig": client, "conversionReviewVersions": ["v1"]}},
    }
    kind = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    front.kubectl.apply({**kind, "metadata": {"name": "peers.example.com"}, "spec": definition})
    front.kubectl.wait("condition=Established", "crd/peers.example.com")
    assert "serial number" not in front.kubectl("logs", "-n", "kube-system", "kube-apiserver-controlplane")
    front.kubectl("delete", "crd/peers.example.com")


def test_a_port_that_is_taken_is_served_by_another_one_that_is_named(front: Cluster) -> None:
    port = free_port()
    address = f"127.56.{front.api_port % 256}.200"
    with socket.create_server((address, port)):
        front.kubectl.apply(service("crowded", "red", port, loadBalancerIP=address))
        pattern = rf"port {port}/TCP of Service default/crowded cannot be opened .* use {address}:(\d+) instead"
        found = eventually(lambda: re.search(pattern, events_of(front, "crowded")))
        assert found
        assert found[0] in front("status")
        expect("red", by_http, address, int(found[1]))
        front.kubectl("delete", "service", "crowded")


ROUTE = """
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: blue}
spec:
  parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: traefik, namespace: kubette-ingress}]
  hostnames: [blue.test]
  rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      backendRefs: [{group: "", kind: Service, name: blue, port: 80, weight: 1}]
"""


@pytest.mark.needs("traefik")
def test_ingresses_and_routes_respond_on_localhost(front: Cluster, tmp_path: Path) -> None:
    missing = front.run("addon", "enable", "ingress")
    assert missing.returncode == 1
    assert f"When {ingress.ADDON.image} can be pulled, or you have loaded it" in missing.stderr
    front("load", "--tag", ingress.ADDON.image, str(addon_images.traefik(tmp_path / "traefik")))
    printed = front("addon", "enable", "ingress")
    assert "Ingress only: HTTPRoutes need the Gateway API's CRDs, and the cluster is offline." in printed
    url = re.search(r"respond at http://localhost(?::(\d+))?", printed)
    assert url, printed
    port = int(url[1] or 80)
    front.kubectl.apply(service("red", "red", 80, type="ClusterIP"), service("blue", "blue", 80, type="ClusterIP"))
    front.kubectl("create", "ingress", "red", "--rule=red.test/*=red:tcp")
    expect("red", by_http, "localhost", port, "red.test")

    crds = tmp_path / "crds.yaml"
    crds.write_text(gateway_crds.definitions())
    assert "HTTPRoutes respond there" in front("addon", "enable", "ingress", f"--gateway-api-file={crds}")
    front.kubectl("apply", "-f", "-", stdin=ROUTE)
    expect("blue", by_http, "localhost", port, "blue.test")
    assert re.search(r"ingress +enabled +http://localhost", front("addon", "list"))

    front("addon", "disable", "ingress")
    assert re.search(r"ingress +disabled", front("addon", "list"))
    assert not front.kubectl("get", "ingressclasses,gatewayclasses", "-o", "name")
    assert front.kubectl("get", "httproutes", "-o", "name")


@pytest.mark.needs("docker-registry", "skopeo")
def test_an_image_pushed_to_the_announced_registry_runs_under_the_same_name(front: Cluster, tmp_path: Path) -> None:
    front.kubectl("create", "configmap", "local-registry-hosting", "--namespace=kube-public")
    assert "was not made by kubette" in front.run("addon", "enable", "registry").stderr
    front.kubectl("delete", "configmap", "local-registry-hosting", "--namespace=kube-public")

    front("load", "--tag", registry.ADDON.image, str(addon_images.registry(tmp_path / "registry")))
    port = free_port()
    host = f"localhost:{port}"
    assert host in front("addon", "enable", "registry", f"--port={port}")
    announced = front.kubectl.in_namespace("kube-public").json("get", "configmap", "local-registry-hosting")
    assert f'host: "{host}"' in announced["data"]["localRegistryHosting.v1"]
    image = debian_images.app(Layout(tmp_path / "app"), "pushed")
    skopeo("copy", "--dest-tls-verify=false", image, f"docker://{host}/app:dev")
    front.kubectl("run", "pushed", f"--image={host}/app:dev", "--restart=Never")
    expect("pushed\n", front.kubectl, "logs", "pushed")


def test_a_restart_keeps_addresses_and_opens_the_configured_ports(front: Cluster) -> None:
    port = free_port()
    front.kubectl.apply(service("other", "red", port), service("kept", "blue", free_port()))
    kept = front.kubectl.json("get", "service", "kept")["spec"]["ports"][0]
    address = address_of(front, "kept")
    front.kubectl("delete", "service", "other")
    front("down")

    any_node = attachments.PortMapping(free_port(), HOST_PORT)
    to_service = attachments.PortMapping(free_port(), kept["port"], protocol="UDP")
    taken = attachments.PortMapping(free_port(), HOST_PORT)
    place = layout.Layout(front.home / front.name)
    stored = place.load()
    machines = (stored.machines[0], dataclasses.replace(stored.machines[1], ports=(taken,)))
    place.save(dataclasses.replace(stored, machines=machines, ports=(any_node, to_service), listen_address="127.0.0.2"))
    with socket.create_server(("127.0.0.1", taken.host_port)):
        done = front.run("up")
        assert done.returncode == 1
        warning = re.search(rf"port {taken.host_port}/TCP cannot be opened .* use 127.0.0.1:(\d+) instead", done.stderr)
        assert warning
        expect("red", by_http, "127.0.0.1", int(warning[1]))
    assert address_of(front, "kept") == address
    expect("blue", by_http, address, kept["port"])
    expect("blue", by_http, "127.0.0.2", kept["port"])
    expect("blue", by_http, "127.0.0.2", kept["nodePort"])
    expect("red", by_http, "127.0.0.1", any_node.host_port)
    expect("blue", by_udp, "127.0.0.1", to_service.host_port)
