"""Streams between a client and a container: exec and attach when their input ends or the client goes away, and the pod
proxy.
"""

import os
import subprocess
import urllib.request

import pytest

from e2e.controllers.test_workloads import pod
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


RUN = ("--stdin", "--restart=Never", "--image=busybox")


def start_unattached(kubectl: Kubectl, name: str, script: str) -> None:
    """Take the first steps of `kubectl run -i`. The test takes the others, so that it decides their order."""
    kubectl("run", name, *RUN, "--attach=false", "--", "sh", "-c", script)
    kubectl.wait("condition=Ready", f"pod/{name}")


def test_a_stand_in_that_writes_before_its_log_is_read_is_still_there_for_the_attach(kubectl: Kubectl) -> None:
    start_unattached(kubectl, "early", "echo page")
    assert kubectl("logs", "early") == ""
    assert kubectl("attach", "-i", "early") == "page\n"
    assert kubectl("logs", "early") == "page\n"


def test_what_a_stand_in_writes_between_the_log_and_the_attach_is_not_lost(kubectl: Kubectl) -> None:
    start_unattached(kubectl, "between", "mkfifo /tmp/go; read </tmp/go; echo page; cat")
    assert kubectl("logs", "between") == ""
    kubectl.exec("between", "until [ -p /tmp/go ]; do sleep 0.1; done; echo >/tmp/go")
    assert kubectl("attach", "-i", "between", stdin="typed\n") == "page\ntyped\n"


def test_run_prints_a_page_once_right_after_a_rollout(kubectl: Kubectl) -> None:
    kubectl("create", "deployment", "web", "--image=nginx")
    kubectl("expose", "deployment", "web", "--port=80")
    kubectl("rollout", "status", "deployment/web")
    assert kubectl("run", "fetch", "--rm", *RUN, "--", "wget", "-qO-", "web").count("<title>") == 1
    assert kubectl("run", "lookup", "--rm", *RUN, "--", "nslookup", "web").count("Name:") == 1


def test_run_reports_a_failure_once(kubectl: Kubectl) -> None:
    failed = kubectl.run("run", "failing", "--rm", *RUN, "--", "sh", "-c", "echo oops >&2; exit 3")
    assert failed.returncode == 3
    assert (failed.stdout + failed.stderr).count("oops") == 1
    mistyped = kubectl.run("run", "mistyped", "--rm", *RUN, "--", "wgte")
    assert (mistyped.stdout + mistyped.stderr).count("executable file not found") == 1


def test_run_shows_the_first_output_on_a_terminal_once(kubectl: Kubectl) -> None:
    code, shown = kubectl.on_terminal(["run", "terminal", "--rm", "--tty", *RUN, "--", "echo", "page"], "")
    assert (code, shown.count("page")) == (0, 1), shown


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
