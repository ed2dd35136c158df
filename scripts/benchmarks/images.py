"""`scripts/bench images`: pulls and starts of a machine's runtime, asked over CRI, beside skopeo with umoci, containerd
and runc. Needs root.

The image is made of this computer's own /usr, so it has real files, large and small; its registry is Debian's, on
loopback.
"""

import contextlib
import io
import json
import os
import shutil
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import psutil

from benchmarks import table
from benchmarks.table import Row
from harness.images import oci_images, registries
from harness.processes.eventually import eventually
from harness.session import judges
from kubette import Cluster
from kubette.cri import api_pb2 as cri
from kubette.cri import services

LAYER_SHARES = (0.4, 0.25, 0.2, 0.1, 0.04, 0.01)
FILE_BYTES_MAX = 8 << 20
GZIP_LEVEL = 1  # the image is made anew for each run
LINUX = {"security_context": {"namespace_options": {"network": cri.NODE, "pid": cri.CONTAINER}}}


def call(*words: object) -> str:
    return subprocess.run(
        [str(word) for word in words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def layers(packed_bytes: int) -> list[bytes]:
    """Build the image's layers. The first has /usr/bin/true, sleep and their libraries."""
    found = (
        os.path.join(folder, name)
        for top in ("/usr/lib", "/usr/share")
        for folder, _, names in os.walk(top)
        for name in names
    )
    files = (
        path
        for path in sorted(found, key=lambda path: zlib.crc32(os.fsencode(os.path.dirname(path))))
        if not os.path.islink(path)
    )
    made = []
    for share in LAYER_SHARES:
        written, packer, packed = io.BytesIO(), zlib.compressobj(GZIP_LEVEL), 0
        with tarfile.open(fileobj=written, mode="w", dereference=True, format=tarfile.GNU_FORMAT) as archive:
            for path in (
                ()
                if made
                else (
                    "/usr/bin/true",
                    "/usr/bin/sleep",
                    *(word for word in call("ldd", "/usr/bin/true").split() if word[0] == "/"),
                )
            ):
                archive.add(path)
            while packed < share * packed_bytes and (path := next(files, "")):
                if os.path.isfile(path) and os.path.getsize(path) <= FILE_BYTES_MAX:
                    archive.add(path)
                    packed += len(packer.compress(Path(path).read_bytes()))
        made.append(written.getvalue())
    return made


def seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


class Runtime:
    """The container runtime of a cluster's only machine."""

    def __init__(self, cluster: Cluster) -> None:
        status = cluster.status()
        self._store, self._supervisor = cluster.cluster_dir.image_store, psutil.Process(status["pid"])
        channel = grpc.insecure_channel(
            f"unix:///proc/{status['machines'][0]['pid']}/root/run/containerd/containerd.sock"
        )
        self._images, self._runtime = (
            services.Stub(channel, services.IMAGE_SERVICE),
            services.Stub(channel, services.RUNTIME_SERVICE),
        )
        self._runtime.Version(cri.VersionRequest(), wait_for_ready=True, timeout=60)
        pod = {"metadata": {"name": "bench", "uid": "bench", "namespace": "bench"}, "linux": LINUX}
        self._pod = self._runtime.RunPodSandbox(cri.RunPodSandboxRequest(config=pod)).pod_sandbox_id

    def pull_s(self, name: str) -> float:
        self._images.RemoveImage(cri.RemoveImageRequest(image={"image": name}))
        eventually(lambda: not any(self._store.glob("*/*")))
        os.sync()
        return seconds(lambda: self._images.PullImage(cri.PullImageRequest(image={"image": name})))

    def starts_s(self, name: str) -> Iterator[float]:
        """Yield the time to create a container, run it to its end and remove it, as `runc run` does."""
        while True:
            started = time.monotonic()
            config = {"metadata": {"name": "true"}, "image": {"image": name}, "linux": LINUX}
            made = self._runtime.CreateContainer(
                cri.CreateContainerRequest(pod_sandbox_id=self._pod, config=config)
            ).container_id
            self._runtime.StartContainer(cri.StartContainerRequest(container_id=made))
            while not (
                status := self._runtime.ContainerStatus(cri.ContainerStatusRequest(container_id=made)).status
            ).finished_at:
                time.sleep(0.001)
            assert status.exit_code == 0, status
            self._runtime.RemoveContainer(cri.RemoveContainerRequest(container_id=made))
            yield time.monotonic() - started

    def execs_s(self, name: str) -> Iterator[float]:
        """Yield the time to execute `true` in a running container, as an exec probe does."""
        config = {
            "metadata": {"name": "sleep"},
            "image": {"image": name},
            "command": ["/usr/bin/sleep", "600"],
            "linux": LINUX,
        }
        made = self._runtime.CreateContainer(
            cri.CreateContainerRequest(pod_sandbox_id=self._pod, config=config)
        ).container_id
        self._runtime.StartContainer(cri.StartContainerRequest(container_id=made))
        while True:
            started = time.monotonic()
            answer = self._runtime.ExecSync(cri.ExecSyncRequest(container_id=made, cmd=["/usr/bin/true"]))
            assert answer.exit_code == 0, answer
            yield time.monotonic() - started

    def _memory_mb(self) -> float:
        total = 0
        for process in (self._supervisor, *self._supervisor.children(recursive=True)):
            with contextlib.suppress(psutil.Error):
                total += process.memory_full_info().pss
        return total / 2**20

    def pull_mb(self, name: str) -> float:
        """Return the whole cluster's peak memory during a pull, above its idle use."""
        idle = most = self._memory_mb()
        pulling = self._images.PullImage.future(cri.PullImageRequest(image={"image": name}))
        while not pulling.done():
            most = max(most, self._memory_mb())
        pulling.result()
        return most - idle


def tools_pull_s(folder: Path, name: str) -> float:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    os.sync()
    copying_s = seconds(
        lambda: oci_images.skopeo("copy", "--src-tls-verify=false", f"docker://{name}", f"oci:{folder}/layout:a")
    )
    return copying_s + seconds(lambda: call("umoci", "unpack", f"--image={folder}/layout:a", folder / "bundle"))


def containerd_pull_s(folder: Path, name: str) -> float:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    (folder / "config").write_text(
        'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n'
    )
    flags = [f"--{flag}={folder}/{flag}" for flag in ("config", "root", "state", "address")]
    with subprocess.Popen(
        ["unshare", "--mount", judges.find("containerd"), *flags], stderr=subprocess.DEVNULL
    ) as daemon:
        try:
            eventually((folder / "address").exists)
            os.sync()
            return seconds(lambda: call(judges.find("ctr"), flags[-1], "images", "pull", "--plain-http", name))
        finally:
            daemon.terminate()


def runc_starts_s(bundle: Path) -> Iterator[float]:
    config = json.loads((bundle / "config.json").read_text())
    config["process"]["terminal"] = False
    config["linux"]["namespaces"] = [one for one in config["linux"]["namespaces"] if one["type"] != "network"]
    (bundle / "config.json").write_text(json.dumps(config))
    while True:
        yield seconds(
            lambda: call(
                judges.find("runc"), f"--root={bundle}/state", "run", f"--bundle={bundle}", f"bench-{os.getpid()}"
            )
        )


def medians(rounds: int, *sides: Callable[[], float]) -> list[float]:
    """Measure in turns and return the medians, so that other load on the host affects all sides equally."""
    return [statistics.median(side) for side in zip(*([side() for side in sides] for _ in range(rounds)), strict=True)]


def measure(quick: bool) -> None:
    if lacking := judges.missing("docker-registry", "skopeo", "umoci", "containerd", "ctr", "runc") or (
        "needs root" if os.geteuid() else ""
    ):
        sys.exit(f"error: {lacking}")
    image_mb, layer_mb, rounds = (5, 20, 1) if quick else (150, 1000, 3)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kubette-bench-")))
        address = stack.enter_context(registries.registry(folder))
        six, big = f"{address}/six:1", f"{address}/big:1"
        registries.push(
            oci_images.Layout(folder / "six", level=GZIP_LEVEL).add(
                "a", layers(image_mb * 10**6), Cmd=["/usr/bin/true"]
            ),
            six,
        )
        piece = os.urandom(10**6)
        registries.push(
            oci_images.Layout(folder / "big").add("a", [oci_images.layer(oci_images.file("big", piece * layer_mb))]),
            big,
        )
        cluster = stack.enter_context(Cluster.create(machines_only=True, workers=0, home=folder / "home"))
        cluster.machines["controlplane"].run("systemctl", "stop", "kubelet")
        runtime = Runtime(cluster)
        ours, tools, containerd = medians(
            rounds,
            lambda: runtime.pull_s(six),
            lambda: tools_pull_s(folder / "tools", six),
            lambda: containerd_pull_s(folder / "ctr", six),
        )
        os.sync()
        start, runc = medians(
            7 * rounds, runtime.starts_s(six).__next__, runc_starts_s(folder / "tools/bundle").__next__
        )
        pull = (
            f"pull and unpack {image_mb} MB, six layers, "
            f"{sum(len(names) for _, _, names in os.walk(folder / 'tools/bundle')):,} files"
        )
        (exec_s,) = medians(33 * rounds, runtime.execs_s(six).__next__)
        pull_mb = runtime.pull_mb(big)
    beside_tools = Row(f"{pull}; skopeo and umoci", "s")
    beside_containerd = Row("the same; containerd", "s")
    beside_runc = Row("a container's whole life; runc", "ms")
    our_figures = {
        beside_tools: ours,
        beside_containerd: ours,
        beside_runc: start * 1000,
        Row("an exec", "ms"): exec_s * 1000,
        Row(f"memory above idle, a layer of {layer_mb:,} MB", "MB"): pull_mb,
    }
    real_figures = {beside_tools: tools, beside_containerd: containerd, beside_runc: runc * 1000}
    table.show_sides({"ours": our_figures, "real": real_figures})
