"""Every kind of stream, broken by each of its ends in every way, before, during and after a transfer.

In each case the other end must learn of it, the streams of bystanders must go on, and no process may hoard what a
stalled reader does not take. The seed chooses the cases that run without `--long`. With it, all cases run for
root, and one for each end of each kind of stream runs for an ordinary user.
"""

import contextlib
import gzip
import itertools
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dns.message
import dns.query
import pytest

from harness.faults import stream_ends
from harness.faults.stream_ends import BROKEN, PATIENCE_S, CommandEnd, End, ResponseEnd, SocketEnd
from harness.faults.stream_kinds import (
    BOTH,
    CLIENT,
    CLOSE,
    EGRESS_BY_PROGRAM,
    FAULTS,
    HALF_CLOSE,
    KINDS,
    RESET,
    SERVER,
    STALL,
    TEMPLATES,
    WEBSOCKET,
    Kind,
    Stream,
    ask_api,
    proxy_paths,
    served_page,
    server_behind,
)
from harness.faults.stream_stage import HELD, MACHINE, PODS, TLS_PORT, HeldServer, Stage, request, response
from harness.images import oci_images
from harness.kube_api.extension_server import rule
from harness.networks import outside
from harness.processes import users
from harness.processes.eventually import eventually
from harness.session import isolation, rotation

pytestmark = [pytest.mark.root, pytest.mark.needs("ip", "unshare", "setpriv")]

SEED = rotation.seed()
BEFORE = "before"
DURING = "during"
AFTER = "after"
MOMENTS = (BEFORE, DURING, AFTER)
BREAKS = (CLOSE, RESET, HALF_CLOSE)
BYSTANDERS = ("exec", "upgraded-proxy", "node-port", "egress")
MESSAGE_BYTES = 16 << 10  # It fits into the buffers of every stream.
CONGESTION_BYTES = 6 << 20  # A log of this size is not rotated yet.
GROWTH_BYTES_MAX = 40 << 20
LONG_STALL_S = 40  # The event loop gives a TLS connection 30 seconds to close.
# Each of these cases has found a fault, and runs with every seed.
REGRESSIONS = (
    ("node-port", CLIENT, RESET, BEFORE),
    ("node-port", SERVER, RESET, DURING),
    ("pod-proxy", SERVER, CLOSE, DURING),
    ("service-proxy", SERVER, RESET, DURING),
    ("pod-proxy", RESET, ""),
    ("aggregated-api", CLIENT, STALL, AFTER),
    ("upgraded-proxy", SERVER, STALL, AFTER),
    ("attach", CLIENT, STALL, DURING),
)


def sampled(name: str, cases: Iterable[Sequence[str]], size: int) -> list[object]:
    """Return the cases as parameters. All are marked as long, except for a sample and the regressions."""
    every = list(cases)
    chosen = [*random.Random(f"{SEED} {name}").sample(every, size), *REGRESSIONS]
    return [pytest.param(*case, marks=[] if case in chosen else [pytest.mark.long]) for case in every]


def stream_cases(faults: Sequence[str]) -> Iterator[tuple[str, str, str, str]]:
    for (name, kind), end, fault, moment in itertools.product(KINDS.items(), BOTH, faults, MOMENTS):
        is_possible = fault in (kind.client_faults if end == CLIENT else kind.server_faults)
        if is_possible and (fault != STALL or opposite(end) in kind.senders):
            yield name, end, fault, moment


def opposite(end: str) -> str:
    return SERVER if end == CLIENT else CLIENT


def exchange(stream: Stream, senders: Sequence[str] = BOTH) -> None:
    for name in senders:
        sender = getattr(stream, name)
        sender.send(MESSAGE_BYTES)
        getattr(stream, opposite(name)).catch_up(sender)


class Bystanders:
    """Streams that stay open from one test to the next."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._stack = contextlib.ExitStack()
        self._streams: dict[str, Stream] = {}
        self.open(*BYSTANDERS)

    def open(self, *names: str) -> None:
        for name in names:
            self._streams[name] = KINDS[name].open(self._stage, self._stack)

    def check(self) -> None:
        for stream in self._streams.values():
            exchange(stream)

    def close(self) -> None:
        self._stack.close()


def break_socket(sock: socket.socket, fault: str) -> None:
    getattr(SocketEnd(sock), fault)()


def wait_hung_up(sock: socket.socket) -> None:
    SocketEnd(sock).wait_ended(may_have_gaps=True)


@pytest.fixture(scope="module", params=["root+relay"])
def shared_stage(request, new_cluster):
    """The parameter names the cluster's user and its egress backend."""
    user, egress = request.param.split("+")
    with isolation.sealed(), contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        shutil.chown(directory, user)
        resolv_conf = directory / "resolv.conf"
        resolv_conf.write_text(f"nameserver {outside.RESOLVER}\n")
        as_user = () if user == "root" else users.as_nobody()
        prefix = (*outside.on_host(resolv_conf), *as_user, "env", "-u", "KUBETTE_OFFLINE")
        cluster = new_cluster("broken", directory, as_user=prefix)
        stack.callback(cluster.remove)
        yield Stage(cluster, directory, stack, egress)


@pytest.fixture(scope="module")
def bystanders(shared_stage):
    with contextlib.closing(Bystanders(shared_stage)) as opened:
        yield opened


@pytest.fixture
def stage(shared_stage, bystanders):
    stage = shared_stage
    yield stage
    for server in (stage.http_server, stage.machine_server, stage.tls_server):
        server.drop_held()
    bystanders.check()


@pytest.fixture
def stack(stage):
    with contextlib.ExitStack() as stack:
        yield stack


@contextlib.contextmanager
def bounded_memory(stage: Stage) -> Iterator[None]:
    before = stage.memory_bytes()
    yield
    growth = {process: size - before.get(process, size) for process, size in stage.memory_bytes().items()}
    assert not {process: size for process, size in growth.items() if size > GROWTH_BYTES_MAX}


@pytest.mark.parametrize(("name", "end", "fault", "moment"), sampled("breaks", stream_cases(BREAKS), 12))
def test_the_other_end_learns_that_a_stream_broke(stage, stack, name, end, fault, moment):
    check_break(stage, stack, KINDS[name], end, fault, moment)


def check_break(stage: Stage, stack: contextlib.ExitStack, kind: Kind, end: str, fault: str, moment: str) -> None:
    stream = kind.open(stage, stack)
    breaker: End = getattr(stream, end)
    other: End = getattr(stream, opposite(end))
    if moment != BEFORE:
        exchange(stream, kind.senders)
    if moment == DURING:
        for sender in kind.senders:
            getattr(stream, sender).flood(min(CONGESTION_BYTES, kind.flood_bytes), blocked_s=0.3)
    stays_open = fault == HALF_CLOSE and end in kind.half_closers
    # A program that is terminated drops its input, and so does a socket that is closed with unread data.
    is_orderly = stays_open or (fault == CLOSE and moment != DURING and not isinstance(breaker, CommandEnd))
    if is_orderly and moment == AFTER and end in kind.senders:
        breaker.send(MESSAGE_BYTES)

    getattr(breaker, fault)()
    if fault == HALF_CLOSE and not stays_open:
        # Such an end still reads. The stack closes the other end, and then waits until this one has seen that.
        reading = stack.enter_context(ThreadPoolExecutor(1)).submit(breaker.wait_ended, may_have_gaps=True)
        stack.callback(reading.result)
        stack.callback(other.close)

    if end == CLIENT and stream.is_released is not None and not stays_open:
        eventually(stream.is_released, timeout_s=PATIENCE_S)
        return
    has_ended_in_order = other.wait_ended()
    if end in (kind.loud_resets if fault == RESET else kind.loud_closes):
        assert not has_ended_in_order, "a stream that broke off looked whole"
    elif is_orderly and end in kind.senders:
        assert other.received_bytes == breaker.sent_bytes
    if stays_open:
        assert has_ended_in_order
        breaker.catch_up(other)
        exchange(stream, [opposite(end)])
        other.close()
        assert breaker.wait_ended()


@pytest.mark.parametrize(("name", "end", "fault", "moment"), sampled("stalls", stream_cases([STALL]), 2))
def test_a_stalled_reader_holds_up_only_its_own_stream(stage, stack, bystanders, name, end, fault, moment):
    check_stall(stage, stack, bystanders, KINDS[name], end, moment)


def check_stall(
    stage: Stage, stack: contextlib.ExitStack, bystanders: Bystanders, kind: Kind, end: str, moment: str
) -> None:
    """At the moment "after", the writer closes while the reader still stalls."""
    stream = kind.open(stage, stack)
    reader: End = getattr(stream, end)
    writer: End = getattr(stream, opposite(end))
    if moment != BEFORE:
        exchange(stream, kind.senders)

    with bounded_memory(stage):
        writer.flood(kind.flood_bytes, blocked_s=1)
        bystanders.check()

    if kind.may_have_gaps:
        writer.close()
        assert reader.wait_ended(may_have_gaps=True)
    elif moment == AFTER and kind.server_faults:
        # Terminating a program would drop its input.
        writer.half_close() if isinstance(writer, CommandEnd) else writer.close()
        reader.catch_up(writer)
        reader.wait_ended()
    else:
        reader.catch_up(writer)
        exchange(stream, [opposite(end)])


@pytest.mark.long
@pytest.mark.batch("ordinary-user")
@pytest.mark.parametrize("name", KINDS)
@pytest.mark.parametrize("shared_stage", ["nobody+relay"], indirect=True)
def test_the_streams_of_an_ordinary_user_break_in_the_same_way(stage, bystanders, name):
    chance = random.Random(f"{SEED} {name}")
    for end in BOTH:
        cases = [case[2:] for case in stream_cases(FAULTS) if case[:2] == (name, end)]
        for fault, moment in chance.sample(cases, min(len(cases), 1)):
            with contextlib.ExitStack() as stack:
                if fault == STALL:
                    check_stall(stage, stack, bystanders, KINDS[name], end, moment)
                else:
                    check_break(stage, stack, KINDS[name], end, fault, moment)


@pytest.mark.long
def test_a_reader_that_stalls_long_after_the_writer_has_finished_gets_everything(stage, stack):
    # The page drops a browser that does not respond to its pings.
    names = [name for name, kind in KINDS.items() if CLOSE in kind.server_faults and name != "web-page"]
    streams = {(name, size): KINDS[name].open(stage, stack) for name in names for size in (2 << 20, CONGESTION_BYTES)}
    for (_, size), stream in streams.items():
        stream.server.flood(size, blocked_s=0.3)
        stream.server.close()

    time.sleep(LONG_STALL_S)

    for stream in streams.values():
        stream.client.wait_ended()
    missing = {case: stream.server.sent_bytes - stream.client.received_bytes for case, stream in streams.items()}
    assert not {case: size for case, size in missing.items() if size > 0}


def spdy(protocol: str) -> dict[str, str]:
    return {"Connection": "Upgrade", "Upgrade": "SPDY/3.1", "X-Stream-Protocol-Version": protocol}


EXEC = f"{PODS}/shell/exec?command=cat&stdin=true&stdout=true"
ATTACH = f"{PODS}/shell/attach?stdout=true"
FOLLOW = f"{PODS}/shell/log?follow=true"
REQUESTS = {
    "watch": request("GET", f"{PODS}?watch=true", {}),
    "watch-over-websocket": request("GET", f"{PODS}?watch=true", WEBSOCKET),
    "log": request("GET", FOLLOW, {}),
    "log-over-websocket": request("GET", FOLLOW, WEBSOCKET),
    "exec": request("GET", EXEC, WEBSOCKET),
    "exec-over-spdy": request("POST", EXEC, spdy("v4.channel.k8s.io")),
    "attach": request("GET", ATTACH, WEBSOCKET),
    "attach-over-spdy": request("POST", ATTACH, spdy("v4.channel.k8s.io")),
    "port-forward": request("GET", f"{PODS}/far/portforward?ports={TLS_PORT}", WEBSOCKET),
    "port-forward-over-spdy": request("POST", f"{PODS}/far/portforward", spdy("portforward.k8s.io")),
    "node-log": request("GET", f"/api/v1/nodes/{MACHINE}/proxy/logs/", {}),
    "upload": request("POST", proxy_paths()["pod-proxy"].removesuffix(HELD) + "/", {}, bytes(1 << 16)),
    "write": request("POST", TEMPLATES, {}, bytes(1 << 16)),
}


def leave_early(connect, message: bytes, fault: str) -> None:
    """Leave in the middle of the request, right after it, and while the response begins."""
    for size, wait_s in ((len(message) // 2, 0), *((len(message), 0.001 * 2**step) for step in range(-1, 7))):
        # The server may have responded and closed by then.
        with connect() as sock, contextlib.suppress(*BROKEN):
            sock.sendall(message[:size])
            if wait_s:
                sock.settimeout(wait_s)
                with contextlib.suppress(TimeoutError):
                    sock.recv(1)
            break_socket(sock, fault)
            if fault == HALF_CLOSE:
                wait_hung_up(sock)


@pytest.mark.parametrize(("name", "fault"), sampled("requests", itertools.product(REQUESTS, BREAKS), 3))
def test_a_client_may_leave_the_api_before_its_stream_has_begun(stage, name, fault):
    leave_early(stage.connect_to_api, REQUESTS[name], fault)

    eventually(lambda: stage.find_process("cat") is None, timeout_s=PATIENCE_S)


@pytest.mark.parametrize("fault", sampled("page", itertools.product(BREAKS), 1))
def test_a_browser_may_leave_the_page_before_its_stream_has_begun(stage, fault):
    with served_page(stage) as (address, path):
        for name, headers in (("", {}), ("world", WEBSOCKET), ("run", WEBSOCKET), ("schema/v1", {})):
            message = request("GET", path + name, headers)
            leave_early(lambda: socket.create_connection(address, PATIENCE_S), message, fault)
        with socket.create_connection(address, PATIENCE_S) as sock:
            sock.sendall(request("GET", path, {}))
            assert b"<html" in ResponseEnd(sock).response.read()


@pytest.mark.parametrize(
    ("proxy", "fault", "upgrade"), sampled("proxies", itertools.product(proxy_paths(), BREAKS, ("", "websocket")), 2)
)
def test_a_server_that_leaves_without_a_response_is_unavailable(stage, stack, proxy, fault, upgrade):
    client = ask_api(stage, stack, proxy_paths()[proxy], WEBSOCKET if upgrade else {})

    break_socket(stack.enter_context(server_behind(stage, proxy).take()[0]), fault)

    assert stream_ends.read_head(client).startswith(b"HTTP/1.1 503")


def send_part(sock: socket.socket, message: bytes, moment: str) -> None:
    sock.sendall(message[: {BEFORE: 0, DURING: len(message) - 20, AFTER: len(message)}[moment]])


def take_review(stage: Stage, stack: contextlib.ExitStack) -> tuple[socket.socket, bytes]:
    """Wait for a call of the webhook. Return its connection, and the response that allows the request."""
    sock, head = stage.tls_server.take()
    stack.enter_context(sock)
    size = int(head.lower().partition(b"content-length:")[2].split()[0])
    with sock.makefile("rb") as body:
        review = json.loads(body.read(size))
    review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
    return sock, response(json.dumps(review).encode())


def creation(label: str) -> bytes:
    config_map = json.dumps({"metadata": {"name": "judged", "labels": {"judged": label}}}).encode()
    return request("POST", "/api/v1/namespaces/default/configmaps?dryRun=All", {}, config_map)


@pytest.fixture
def webhook(stage, stack, fault):
    """It judges the config maps with its label. The fixture is the request that creates one, as a dry run."""
    hook = {
        "name": "held.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 15 if fault == STALL else 30,
        "clientConfig": {"url": f"https://{stage.pod_address}:{TLS_PORT}{HELD}", "caBundle": stage.ca_bundle},
        "rules": [rule("configmaps")],
        "objectSelector": {"matchLabels": {"judged": "yes"}},
    }
    # This one gets a response that is no review, so its refusal shows that the configuration is in effect.
    probe = {
        **hook,
        "name": "probe.example.com",
        "clientConfig": {"url": f"https://{stage.pod_address}:{TLS_PORT}/", "caBundle": stage.ca_bundle},
        "objectSelector": {"matchLabels": {"judged": "probe"}},
    }
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    stage.api("POST", path, {"metadata": {"name": "held"}, "webhooks": [hook, probe]})
    stack.callback(stage.api, "DELETE", f"{path}/held")

    def is_in_effect() -> bool:
        with stage.connect_to_api() as sock:
            sock.sendall(creation("probe"))
            return stream_ends.read_head(sock).startswith(b"HTTP/1.1 500")

    eventually(is_in_effect, timeout_s=PATIENCE_S)
    return creation("yes")


def webhook_cases() -> Iterator[tuple[str, str, str]]:
    yield from itertools.product([SERVER], FAULTS, MOMENTS)
    yield from itertools.product([CLIENT], BREAKS, MOMENTS)


@pytest.mark.parametrize(("end", "fault", "moment"), sampled("webhook", webhook_cases(), 1))
def test_a_call_of_a_webhook_ends_with_either_side(stage, stack, bystanders, webhook, end, fault, moment):
    client = stack.enter_context(stage.connect_to_api())
    client.sendall(webhook)
    server, allowed = take_review(stage, stack)
    send_part(server, allowed, moment)

    if fault == STALL:
        bystanders.check()
    else:
        break_socket(client if end == CLIENT else server, fault)

    if end == CLIENT:
        wait_hung_up(server)
        return
    status = int(stream_ends.read_head(client).split()[1])
    if moment != AFTER:
        assert status == 500
    else:
        assert status in ((201, 500) if fault == RESET else (201,))  # A reset may overtake the response.


OWN_NAME = dns.message.make_query("kubernetes.default.svc.cluster.local", "A")
STUB_ZONE = "stub.test"
SO_RCVBUFFORCE = 33


def wait_resolving(stage: Stage) -> None:
    def is_resolved(ask) -> bool:
        with stage.in_pod(), contextlib.suppress(dns.exception.Timeout, EOFError):
            return bool(ask(OWN_NAME, stage.dns_address, timeout=5).answer)
        return False

    for ask in (dns.query.tcp, dns.query.udp):
        eventually(lambda ask=ask: is_resolved(ask), timeout_s=PATIENCE_S)


@pytest.mark.parametrize(("fault", "moment"), sampled("dns", itertools.product(FAULTS, MOMENTS), 1))
def test_a_client_of_the_cluster_dns_harms_no_other(stage, stack, fault, moment):
    framed = OWN_NAME.to_wire(prepend_length=True)
    wait_resolving(stage)
    with stage.in_pod():
        client = stack.enter_context(socket.create_connection((stage.dns_address, 53), PATIENCE_S))
    send_part(client, 20 * framed, moment)

    with bounded_memory(stage):
        if fault == STALL:
            client.settimeout(1)
            with contextlib.suppress(TimeoutError, *BROKEN):
                client.sendall(framed[-20:] if moment == DURING else b"")
                client.sendall(1_000_000 * framed)
        else:
            break_socket(client, fault)
        wait_resolving(stage)

    if fault == HALF_CLOSE:
        with client.makefile("rb") as responses:
            assert responses.read().count(b"\x0akubernetes") >= {BEFORE: 0, DURING: 19, AFTER: 20}[moment]


@pytest.fixture(scope="module")
def stub_zone(shared_stage):
    """The cluster's DNS forwards this zone to the pod "far", and all others through the gateway to the host."""
    path = "/api/v1/namespaces/kube-system/configmaps/coredns"
    config_map = shared_stage.api("GET", path)
    config_map["data"]["Corefile"] += f"\n{STUB_ZONE}:53 {{\n    forward . {shared_stage.pod_address}\n}}\n"
    shared_stage.api("PUT", path, config_map)
    kubectl = shared_stage.cluster.kubectl.in_namespace("kube-system")
    kubectl("delete", "pods", "--selector=k8s-app=kube-dns", timeout_s=PATIENCE_S)
    wait_resolving(shared_stage)


def bind_upstream(stage: Stage, stack: contextlib.ExitStack, zone: str, kind: socket.SocketKind) -> socket.socket:
    with stage.in_pod() if zone == STUB_ZONE else contextlib.nullcontext():
        sock = stack.enter_context(socket.socket(type=kind))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((stage.pod_address if zone == STUB_ZONE else outside.RESOLVER, 53))
    sock.settimeout(PATIENCE_S)
    return sock


@pytest.mark.long
@pytest.mark.usefixtures("stub_zone")
@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("zone", [STUB_ZONE, outside.NAME])
def test_a_dns_upstream_that_breaks_off_fails_only_its_query(stage, stack, zone, fault, moment):
    listener = bind_upstream(stage, stack, zone, socket.SOCK_STREAM)
    listener.listen()
    with stage.in_pod():
        client = stack.enter_context(socket.create_connection((stage.dns_address, 53), PATIENCE_S))

    def resolve(fault: str, moment: str) -> str:
        asked = dns.message.make_query(f"{stage.new_name()}.{zone}", "A")
        dns.query.send_tcp(client, asked)
        query = None
        while query is None or query.question != asked.question:  # A stalled query has been retried.
            server = stack.enter_context(listener.accept()[0])
            server.settimeout(PATIENCE_S)
            query, _ = dns.query.receive_tcp(server)
        send_part(server, dns.message.make_response(query).to_wire(prepend_length=True), moment)
        if fault != STALL:
            break_socket(server, fault)
        if fault in (STALL, HALF_CLOSE):
            wait_hung_up(server)
        return dns.query.receive_tcp(client)[0].rcode().name

    outcome = resolve(fault, moment)

    if moment != AFTER:
        assert outcome == "SERVFAIL"
    else:
        assert outcome in (("NOERROR", "SERVFAIL") if fault == RESET else ("NOERROR",))
    assert resolve(CLOSE, AFTER) == "NOERROR"


@pytest.mark.long
@pytest.mark.usefixtures("stub_zone")
@pytest.mark.parametrize("fault", [CLOSE, STALL])
@pytest.mark.parametrize("zone", [STUB_ZONE, outside.NAME])
def test_a_dns_upstream_that_takes_no_datagrams_holds_up_no_name_of_the_cluster(stage, stack, zone, fault):
    if fault == STALL:
        bind_upstream(stage, stack, zone, socket.SOCK_DGRAM)
    with stage.in_pod():
        client = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    client.connect((stage.dns_address, 53))  # One flow reaches one replica.
    client.settimeout(PATIENCE_S)
    client.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)  # Many queries time out together.
    outcomes: list[str] = []

    def receive() -> dns.message.Message:
        return dns.message.from_wire(client.recv(4096))

    # The bursts fit into the sockets' buffers. Together they are more than the forwarder allows at once.
    bursts = 60
    burst_size = 20
    with bounded_memory(stage):
        for _ in range(bursts):
            for _ in range(burst_size):
                client.send(dns.message.make_query(f"{stage.new_name()}.{zone}", "A").to_wire())
            client.send(OWN_NAME.to_wire())
            while not (received := receive()).answer:
                outcomes.append(received.rcode().name)
    while "SERVFAIL" not in outcomes:
        outcomes.append(receive().rcode().name)
    assert set(outcomes) <= {"SERVFAIL", "REFUSED"}


def copy_cases() -> Iterator[tuple[str, str, str]]:
    for direction, end, fault in itertools.product(("download", "upload"), BOTH, (CLOSE, RESET, STALL)):
        is_reader = (end == CLIENT) == (direction == "download")
        if is_reader or fault != STALL:
            yield direction, end, fault


@pytest.mark.parametrize(("direction", "end", "fault"), sampled("cp", copy_cases(), 1))
def test_a_copy_that_breaks_off_does_not_look_whole(stage, stack, bystanders, direction, end, fault):
    """The file is sparse, and far too large to be copied before the fault."""
    name = stage.new_name()
    shell = eventually(lambda: stage.find_process("sleep", "infinity"))
    in_pod = f"/proc/{shell.pid}/root/tmp/{name}"
    on_host = str(stage.directory / name)
    paths = [(on_host, on_host), (f"shell:/tmp/{name}", in_pod)]
    (source, source_file), (target, target_file) = paths if direction == "upload" else reversed(paths)
    with open(source_file, "wb") as file:
        file.truncate(64 << 30)
    stack.callback(os.remove, source_file)
    command = stage.cluster.kubectl.command("cp", source, target)
    client = CommandEnd(command, stage.cluster.environment)
    stack.callback(client.reset)
    eventually(lambda: os.path.getsize(target_file), timeout_s=PATIENCE_S)
    stack.callback(os.remove, target_file)
    tar = stage.find_process("tar")
    stack.callback(eventually, lambda: not tar.is_running() or tar.kill())
    breaker = client.process if end == CLIENT else tar

    if fault == STALL:
        with bounded_memory(stage):
            breaker.send_signal(signal.SIGSTOP)
            with pytest.raises(subprocess.TimeoutExpired):
                client.process.wait(3)
            bystanders.check()
        stalled_at = os.path.getsize(target_file)
        breaker.send_signal(signal.SIGCONT)
        eventually(lambda: os.path.getsize(target_file) > stalled_at, timeout_s=PATIENCE_S)
        return
    breaker.send_signal(signal.SIGTERM if fault == CLOSE else signal.SIGKILL)

    if end == SERVER:
        assert not client.wait_ended(may_have_gaps=True)
    elif direction == "upload":
        eventually(lambda: not tar.is_running(), timeout_s=PATIENCE_S)
    else:
        # As under containerd, a command outlives its client, and then blocks on its output.
        assert client.process.wait(PATIENCE_S)


def pull_cases() -> Iterator[tuple[str, str, str]]:
    yield from itertools.product([SERVER], BREAKS, MOMENTS)
    yield from itertools.product([CLIENT], (CLOSE, RESET), (BEFORE, DURING))


@pytest.mark.parametrize(("end", "fault", "moment"), sampled("pull", pull_cases(), 1))
def test_a_pull_that_breaks_off_is_completed_by_the_next(stage, stack, tmp_path, end, fault, moment):
    name = stage.new_name()
    content = oci_images.layer(oci_images.file("data", random.Random(name).randbytes(1 << 16)))
    blob = gzip.compress(content, 0, mtime=0)
    oci_images.Layout(tmp_path / "layout").add("1", [content])
    blobs = {path.name: path.read_bytes() for path in (tmp_path / "layout/blobs/sha256").iterdir()}
    manifest = next(data for data in blobs.values() if data.startswith(b'{"schemaVersion"'))
    listener = socket.create_server(("127.0.0.1", 0))
    image = f"localhost:{listener.getsockname()[1]}/{name}:1"
    registry = HeldServer(
        listener,
        document=lambda target: blobs.get(target.rpartition(":")[2], manifest),
        held=oci_images.digest(blob),
    )
    stack.callback(registry.close)

    def pull() -> CommandEnd:
        client = CommandEnd(stage.cluster.command("ssh", MACHINE, "crictl", "pull", image), stage.cluster.environment)
        stack.callback(client.close)
        return client

    client = pull()
    server = stack.enter_context(registry.take()[0])
    registry.stop_holding()
    send_part(server, response(blob), moment)

    if end == CLIENT:
        getattr(client, fault)()
        wait_hung_up(server)
    else:
        break_socket(server, fault)
        client.wait_ended(may_have_gaps=True)

    assert pull().wait_ended(may_have_gaps=True)


@pytest.mark.long
@pytest.mark.parametrize("fault", [STALL, CLOSE, RESET])
@pytest.mark.parametrize("program", ["etcd", "kube-apiserver"])
def test_a_watch_ends_with_its_api_server_and_outlasts_etcd(stage, stack, bystanders, program, fault):
    """Each restart doubles the kubelet's back-off, so one fault meets a watch at each moment."""
    watches = {moment: KINDS["watch"].open(stage, stack) for moment in MOMENTS}
    exchange(watches[AFTER], [SERVER])
    watches[DURING].server.send(KINDS["watch"].flood_bytes)
    server = stage.find_process(program)

    if fault == STALL:
        server.suspend()
        time.sleep(3)
        server.resume()
    else:
        server.send_signal(signal.SIGTERM if fault == CLOSE else signal.SIGKILL)
        server.wait(PATIENCE_S)
        eventually(lambda: stage.cluster.kubectl("get", "--raw=/readyz"), timeout_s=2 * PATIENCE_S)

    if program == "etcd" or fault == STALL:
        for watch in watches.values():
            exchange(watch, [SERVER])
        return
    bystanders.open("exec", "upgraded-proxy")  # These went through the same server.
    has_ended_in_order = {moment: watch.client.wait_ended() for moment, watch in watches.items()}
    if fault == RESET:
        assert not any(has_ended_in_order.values()), "a watch that broke off looked whole"
    exchange(KINDS["watch"].open(stage, stack), [SERVER])


@pytest.mark.long
@pytest.mark.batch("egress")
@pytest.mark.needs(*EGRESS_BY_PROGRAM)
@pytest.mark.parametrize(("end", "fault", "moment"), list(itertools.product(BOTH, FAULTS, MOMENTS)))
@pytest.mark.parametrize("shared_stage", ["root+slirp4netns", "nobody+pasta"], indirect=True)
def test_egress_through_another_program_breaks_only_one_stream(stage, stack, bystanders, end, fault, moment):
    kind = EGRESS_BY_PROGRAM[stage.egress]
    if end == CLIENT and fault not in kind.client_faults:
        pytest.skip(f"{stage.egress} is known to mishandle this")
    if fault == STALL:
        check_stall(stage, stack, bystanders, kind, end, moment)
    else:
        check_break(stage, stack, kind, end, fault, moment)
