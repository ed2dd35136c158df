"""What programs do with the libraries that they are written with; run by test_clients.py against a pod:
`clients.py NAME NAMESPACE POD`.
"""

import asyncio
import json
import select
import sys
from typing import Any

COMMAND = ["sh", "-c", "echo out; echo err >&2"]
MEGABYTES_3 = 3_000_000  # one message: more than kubectl ever sends at once


def official(namespace: str, pod: str) -> dict[str, Any]:
    """kubernetes, the official client."""
    from kubernetes import client, config, watch
    from kubernetes.stream import portforward, stream

    config.load_kube_config()
    api = client.CoreV1Api()

    def run(command: list[str], **streams: bool) -> Any:
        return stream(api.connect_get_namespaced_pod_exec, pod, namespace, command=command, **streams)

    counting = run(
        ["sh", "-c", f"head -c {MEGABYTES_3} | wc -c; exit 3"],
        stdin=True,
        stdout=True,
        stderr=True,
        _preload_content=False,
    )
    counting.write_stdin("x" * MEGABYTES_3)
    counting.run_forever(timeout=60)
    # Like Ansible's k8s_cp, this waits for the socket before each frame, whatever TLS has buffered.
    polled = run(["echo", "hello"], stdin=True, stdout=True, _preload_content=False)
    while polled.is_open() and select.select([polled.sock.sock], [], [], 30)[0]:
        polled.update()
    forwarded = portforward(api.connect_get_namespaced_pod_portforward, pod, namespace, ports="80")
    socket = forwarded.socket(80)
    socket.setblocking(True)
    socket.sendall(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
    answer = b""
    while data := socket.recv(4096):
        answer += data
    event = next(watch.Watch().stream(api.list_namespaced_pod, namespace))
    return {
        "both": run(COMMAND, stdout=True, stderr=True),
        "errors alone": run(COMMAND, stderr=True, stdout=False),
        "still open": polled.is_open(),
        "counted": counting.read_stdout().strip(),
        "exit code": counting.returncode,
        "page": answer.split(b"\r\n")[0].decode(),
        "logs": api.read_namespaced_pod_log(pod, namespace, _preload_content=False).data.decode().splitlines()[0],
        "event": [event["type"], event["object"].metadata.name],
    }


def asynchronous(namespace: str, pod: str) -> dict[str, Any]:
    """kubernetes_asyncio."""
    from kubernetes_asyncio import client, config, watch
    from kubernetes_asyncio.stream import WsApiClient

    async def ask() -> dict[str, Any]:
        await config.load_kube_config()
        async with WsApiClient() as streams, client.ApiClient() as requests, watch.Watch() as watcher:
            execute = client.CoreV1Api(api_client=streams).connect_get_namespaced_pod_exec
            api = client.CoreV1Api(api_client=requests)
            event = await anext(watcher.stream(api.list_namespaced_pod, namespace))
            return {
                "both": await execute(pod, namespace, command=COMMAND, stderr=True, stdout=True),
                "logs": (await api.read_namespaced_pod_log(pod, namespace)).splitlines()[0],
                "event": [event["type"], event["object"].metadata.name],
            }

    return asyncio.run(ask())


def with_kr8s(namespace: str, pod: str) -> dict[str, Any]:
    import kr8s
    from kr8s.objects import Pod

    found = Pod.get(pod, namespace=namespace)
    done = found.exec(COMMAND)
    kind, watched = next(iter(kr8s.watch("pods", namespace=namespace)))
    return {
        "out": done.stdout.decode(),
        "errors": done.stderr.decode(),
        "logs": next(iter(found.logs())),
        "event": [kind, watched.name],
    }


def with_lightkube(namespace: str, pod: str) -> dict[str, Any]:
    from lightkube import Client
    from lightkube.resources.core_v1 import Pod

    api = Client(namespace=namespace)
    kind, watched = next(iter(api.watch(Pod)))
    logs = next(iter(api.log(pod, newlines=False)))
    done = api.exec(pod, command=["sh", "-c", "cat; echo err >&2; exit 3"], stdin="in\n", stdout=True, stderr=True)
    return {
        "out": done.stdout,
        "errors": done.stderr,
        "exit code": done.exit_code,
        "logs": logs,
        "event": [kind, watched.metadata.name],
    }


LIBRARIES = {
    "kubernetes": official,
    "kubernetes_asyncio": asynchronous,
    "kr8s": with_kr8s,
    "lightkube": with_lightkube,
}

if __name__ == "__main__":
    _, name, *where = sys.argv
    print(json.dumps(LIBRARIES[name](*where)))
