"""Streams between a client and a container: exec and attach when their input ends or the client goes away, and the pod
proxy.
"""

import os
import subprocess
import urllib.request

import pytest

from e2e.test_workloads import pod
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

pytestmark = pytest.mark.style("kubeadm")

PROTOCOLS = ("websocket", "spdy")


def environment(kubectl: Kubectl, protocol: str) -> dict[str, str]:
    """What makes kubectl use one of its two streaming protocols."""
    uses_websocket = str(protocol == "websocket").lower()
    return {**os.environ, "KUBECONFIG": str(kubectl.kubeconfig), "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": uses_websocket}


def test_an_exec_outlives_its_client_and_reads_the_end_of_its_input(kubectl: Kubectl) -> None:
    kubectl.apply(pod("idle", command=["sleep", "1000"], terminationGracePeriodSeconds=0))
    kubectl.wait("condition=Ready", "pod/idle")
    # `cat` returns only when the client has gone.
    script = "read first; echo started; rest=$(cat); echo to nobody; echo $rest >>/tmp/got"
    command = kubectl.command("exec", "-i", "idle", "--", "sh", "-c", script)
    for protocol in PROTOCOLS:
        pipe = subprocess.PIPE
        with subprocess.Popen(command, env=environment(kubectl, protocol), stdin=pipe, stdout=pipe) as client:
            assert client.stdin is not None
            assert client.stdout is not None
            # One write, so that the second line has arrived when the first is answered.
            client.stdin.write(f"first\n{protocol}\n".encode())
            client.stdin.flush()
            assert client.stdout.readline() == b"started\n"
            client.kill()
    eventually(lambda: set(kubectl.exec("idle", "cat /tmp/got || true").split()) == set(PROTOCOLS))


def test_an_attach_ends_with_its_input_when_the_container_keeps_stdin_open(kubectl: Kubectl) -> None:
    reader = pod("reader", command=["sh", "-c", "cat; echo closed"], terminationGracePeriodSeconds=0)
    reader["spec"]["containers"][0]["stdin"] = True
    kubectl.apply(reader)
    kubectl.wait("condition=Ready", "pod/reader")
    command = kubectl.command("attach", "-i", "reader")
    for protocol in PROTOCOLS:
        line = f"{protocol}\n".encode()
        subprocess.run(command, env=environment(kubectl, protocol), input=line, timeout=30, check=True)
    eventually(lambda: kubectl("logs", "reader").split() == list(PROTOCOLS))


ECHO_METHOD = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_OPTIONS(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{self.command} {self.path}".encode())
    do_POST = do_OPTIONS
http.server.HTTPServer(("", 80), Handler).serve_forever()
"""


def test_the_pod_proxy_passes_any_method_on(kubectl: Kubectl) -> None:
    echo = pod("echo", command=["python3", "-c", ECHO_METHOD], terminationGracePeriodSeconds=0)
    echo["spec"]["containers"][0] |= {
        "image": "python",
        "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1},
    }
    kubectl.apply(echo)
    kubectl.wait("condition=Ready", "pod/echo")
    with kubectl.follow("proxy", "--port=0") as lines:
        address = lines.until("Starting to serve on").split()[-1]
        proxy = f"http://{address}/api/v1/namespaces/{kubectl.namespace}/pods/echo/proxy"
        # Only GET and HEAD are redirected to the path with a slash.
        for method, path, expected in (("OPTIONS", "/a", b"OPTIONS /a"), ("POST", "", b"POST /")):
            with urllib.request.urlopen(urllib.request.Request(proxy + path, method=method)) as response:
                assert response.read() == expected
