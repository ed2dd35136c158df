"""Real programs from real registries: as root, as an ordinary user with newuidmap, and as one without.

The host of these clusters is made of namespaces: a network with nothing but a loopback, where Debian's docker-registry
plays Docker Hub and ghcr.io, and mounts that give it its own /etc/hosts and an ordinary user.
"""

import contextlib
import itertools
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.images import debian_images, registries
from harness.images.oci_images import Layout, file, layer, skopeo
from harness.processes.eventually import eventually
from harness.samples import timekeeper
from harness.session import isolation, judges
from harness.tls import pki
from kubette.oci import store_protocol

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("docker-registry", "skopeo", "umoci", "newuidmap", "unshare", "setpriv", "ip", "curl"),
]

HUB, GHCR, SILENT, LOCAL = "192.0.2.1", "192.0.2.2", "192.0.2.3", "localhost:5001"
UNROUTED = "192.0.2.200"
UID = 54321
ROOT, MANY_IDS, ONE_ID = "root", "many-ids", "one-id"
LISTING = (
    "cd t; find . ! -type d -exec stat -c '%N %F %a %h %s %Y' {} + | sort; find . -type d -exec stat -c '%n %a' {} + | "
    "sort; find . -type f -exec md5sum {} + | sort"
)


@dataclass(frozen=True)
class World:
    folder: Path
    layout: Layout
    authority: pki.Authority

    def entrance(self, who: str, home: Path) -> tuple[str, ...]:
        """What to put before a command of that user."""
        mounts = [
            ["--bind", f"{self.folder}/{name}", f"/etc/{name}"] for name in ("hosts", "passwd", "subuid", "subgid")
        ]
        # The way to the checkout and to Python may lead through root's home.
        above = {folder for path in (__file__, sys.prefix, sys.base_prefix) for folder in Path(path).resolve().parents}
        mounts += [
            ["-t", "overlay", "-o", f"lowerdir={self.folder}/open:{one}", "none", str(one)]
            for one in above
            if not one.stat().st_mode & 1
        ]
        script = "".join(f"mount {shlex.join(words)}; " for words in mounts) + 'exec "$@"'
        user = () if who == ROOT else ("setpriv", f"--reuid={UID}", f"--regid={UID}", "--clear-groups")
        settings = (
            f"HOME={home}",
            f"SSL_CERT_FILE={self.authority.cert}",
            "no_proxy=*",
            "DOCKER_CONFIG=",
            "XDG_CONFIG_HOME=",
        )
        if who == ONE_ID:
            settings += (f"PATH={self.folder}/no-uidmap:{os.environ['PATH']}",)
        return ("unshare", "--mount", "sh", "-ec", script, "-", *user, "env", "-C", str(home), *settings)


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with isolation.sealed(), tempfile.TemporaryDirectory(prefix="kubette-") as name, contextlib.ExitStack() as stack:
        folder = Path(name)
        folder.chmod(0o755)
        (folder / "open").mkdir()
        (folder / "no-uidmap").mkdir()
        (folder / "no-uidmap/newuidmap").symlink_to(shutil.which("false"))
        (folder / "hosts").write_text(f"127.0.0.1 localhost\n{HUB} registry-1.docker.io\n{GHCR} ghcr.io\n")
        (folder / "passwd").write_text(f"root:x:0:0::/root:/bin/sh\nordinary:x:{UID}:{UID}::/:/bin/sh\n")
        for table in ("subuid", "subgid"):
            (folder / table).write_text("ordinary:900000000:65536\n")
        subprocess.run([judges.find("ip"), "address", "add", "192.0.2.1/29", "dev", "lo"], check=True)
        made = World(folder, Layout(folder / "layout"), pki.Authority(folder, "internet"))
        os.chmod(made.authority.cert, 0o644)
        tls = registries.with_tls(made.authority.issue("registries", names=["registry-1.docker.io", "ghcr.io"]))
        stack.enter_context(registries.registry(folder, "127.0.0.1:5001"))
        stack.enter_context(
            registries.registry(
                folder, f"{HUB}:443", tls, stack.enter_context(registries.with_tokens(made.authority, HUB))
            )
        )
        stack.enter_context(registries.registry(folder, f"{GHCR}:443", tls, registries.with_password(folder)))
        for image in ("nginx:1.27", "postgres:16", "redis:7", "layered:1", "odd:1"):
            registries.push(getattr(debian_images, image.partition(":")[0])(made.layout), f"{LOCAL}/library/{image}")
        registries.push(debian_images.app(made.layout, "private"), f"{LOCAL}/me/app:dev")
        yield made


@pytest.fixture(scope="class")
def mine(world: World, new_cluster: Callable[..., Cluster], request: pytest.FixtureRequest) -> Iterator[Cluster]:
    who, workers = request.cls.who, request.cls.workers
    home = world.folder / who
    home.mkdir()
    if who != ROOT:
        os.chown(home, UID, UID)
    made = new_cluster(who, place=home, as_user=world.entrance(who, home))
    try:
        made.up("--offline=false", f"--workers={workers}")
        made.kubectl.wait("create", "serviceaccount/default")
        yield made
    finally:
        made.remove()


def run(mine: Cluster, name: str, image: str, container: dict[str, Any] | None = None, **spec: Any) -> None:
    containers = [{"name": "main", "image": image, **(container or {})}]
    spec = {
        "containers": containers,
        "nodeName": "controlplane",
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 0,
        **spec,
    }
    mine.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def output(mine: Cluster, pod: str) -> str:
    mine.kubectl.wait("jsonpath={.status.phase}=Succeeded", f"pod/{pod}")
    return mine.kubectl("logs", pod)


def event(mine: Cluster, pod: str, reason: str) -> str:
    return eventually(
        lambda: mine.kubectl.jsonpath(
            "{.items[*].message}", "events", f"--field-selector=involvedObject.name={pod},reason={reason}"
        )
    )


def warned(mine: Cluster, reason: str) -> list[str]:
    return mine.kubectl.jsonpath(
        "{.items[*].involvedObject.name}", "events", f"--field-selector=reason={reason}"
    ).split()


def images(mine: Cluster, *flags: str) -> str:
    return subprocess.run(
        [*mine.as_user, mine.program, "images", *flags],
        env=mine.environment,
        capture_output=True,
        text=True,
        check=True,
    ).stdout


class ForEveryUser:
    """What holds whoever has started the cluster."""

    def test_nginx_comes_from_docker_hub_and_drops_its_rights(self, mine: Cluster) -> None:
        kubectl = mine.kubectl
        kubectl("create", "deployment", "web", "--image=nginx:1.27")
        kubectl.wait("condition=Available", "deployment/web")
        (pod,) = kubectl.json("get", "pods", "-l", "app=web")["items"]
        name, status = pod["metadata"]["name"], pod["status"]
        page = mine.on("controlplane", "curl", "-si", "--retry", "9", "--retry-connrefused", status["podIP"])
        assert re.search(r"Server: nginx/.*from the image", page, re.S)
        assert event(mine, name, "Pulled").endswith(" bytes. Provided by registry-1.docker.io.")
        digest = json.loads(skopeo("inspect", "--tls-verify=false", f"docker://{LOCAL}/library/nginx:1.27"))["Digest"]
        assert status["containerStatuses"][0]["imageID"] == f"docker.io/library/nginx@{digest}"
        assert kubectl.exec(name, "ls /usr/sbin /usr/share").split() == ["/usr/sbin:", "nginx", "/usr/share:", "nginx"]
        who = "awk '{print $1}' uid_map" if mine.name == ONE_ID else "awk '/^Uid/ {print $2}' status"
        assert kubectl.exec(name, f"cd $(dirname $(grep -lx PPid:.1 /proc/*/status)); {who}") == "101\n"
        with kubectl.follow("logs", "-f", name) as lines:
            lines.until('"GET / HTTP/1.1" 200')
            kubectl("delete", "deployment", "web")
            lines.until("(SIGQUIT) received")

    def test_postgres_initialises_its_data_as_its_own_user(self, mine: Cluster) -> None:
        kubectl = mine.kubectl
        # Changing the user must also work under the default seccomp filter.
        filtered = {"spec": {"securityContext": {"seccompProfile": {"type": "RuntimeDefault"}}}}
        kubectl("run", "db", "--image=postgres:16", "--env=POSTGRES_PASSWORD=x", f"--overrides={json.dumps(filtered)}")
        kubectl.wait("condition=Ready", "pod/db")
        with kubectl.follow("logs", "-f", "db") as lines:
            lines.until('will be owned by user "postgres"', 120)
            lines.until("ready to accept connections", 120)
        code, shown = kubectl.on_terminal(
            ["exec", "-it", "db", "--", "psql", "-U", "postgres", "-P", "pager=off"], "select 6 * 7007 \\g \\q\n"
        )
        assert (code, "42042" in shown) == (0, True), shown
        look = "-c 'id -un; id -gn; stat -c %U $PGDATA/PG_VERSION'"
        ways = (
            "su postgres",
            "gosu postgres sh",
            "/usr/bin/setpriv --reuid=postgres --regid=postgres --clear-groups sh",
        )
        assert kubectl.exec("db", "; ".join(f"{way} {look}" for way in ways)).split() == ["postgres"] * 9
        kubectl("delete", "pod", "db")

    def test_redis_writes_to_a_volume_by_fs_group(self, mine: Cluster) -> None:
        container = {
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            "readinessProbe": {"exec": {"command": ["redis-cli", "ping"]}, "periodSeconds": 1, "timeoutSeconds": 30},
            "securityContext": {
                "readOnlyRootFilesystem": True,
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
            },
        }
        run(
            mine,
            "cache",
            "redis:7",
            container,
            securityContext={"fsGroup": 2000},
            volumes=[{"name": "data", "emptyDir": {}}],
        )
        mine.kubectl.wait("condition=Ready", "pod/cache")
        seen = mine.kubectl.exec(
            "cache",
            (
                "redis-cli save; stat -c '%U %g' dump.rdb; id -G; echo $HOME; grep CapBnd /proc/1/status; ! "
                "touch /tmp/a 2>&1"
            ),
        )
        groups = ["redis 998", "998"] if mine.name == ONE_ID else ["redis 2000", "998 102 2000"]
        assert seen.splitlines() == [
            "OK",
            *groups,
            "/data",
            f"CapBnd:\t{0:016}",
            "touch: /tmp/a: Read-only file system",
        ]

    def test_twenty_layers_make_the_tree_that_umoci_makes_with_overlays_and_without(
        self, mine: Cluster, world: World, tmp_path: Path
    ) -> None:
        subprocess.run(["umoci", "unpack", f"--image={world.layout.path}:layered", tmp_path / "bundle"], check=True)
        expected = subprocess.check_output(
            [judges.find("chroot"), tmp_path / "bundle/rootfs", "/bin/sh", "-c", LISTING],
            env={"PATH": "/bin"},
            text=True,
        )
        assert "step11" in expected
        run(mine, "overlaid", "layered:1", {"command": ["sh", "-c", LISTING]})
        assert output(mine, "overlaid") == expected
        # An overlay cannot be the upper half of another.
        snapshots = "/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots"
        mine.typed(
            "controlplane",
            f"cd /tmp; mkdir l u w; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w none {snapshots}",
        )
        try:
            run(mine, "copied", "layered:1", {"command": ["sh", "-c", LISTING]})
            assert output(mine, "copied") == expected
            assert mine("status").count("each container gets a copy of its image") == 1
        finally:
            mine.typed("controlplane", f"umount --lazy {snapshots}")

    def test_odd_owners_run_with_a_word_and_capabilities_of_files_count(self, mine: Cluster) -> None:
        script = "id -u; id -g; ls /owned; /capable/grep CapEff /proc/self/status; cp /owned/far /tmp; cat /tmp/far"
        run(
            mine,
            "odd",
            "odd:1",
            {
                "command": ["sh", "-ec", script],
                "securityContext": {"readOnlyRootFilesystem": True, "runAsNonRoot": True},
            },
        )
        # With no_new_privs only the container's first program can get its file capabilities.
        hardened = {
            "allowPrivilegeEscalation": False,
            "runAsUser": 101,
            "capabilities": {"drop": ["ALL"], "add": ["NET_RAW"]},
        }
        run(
            mine,
            "hardened",
            "odd:1",
            {"command": ["/capable/grep", "CapEff", "/proc/self/status"], "securityContext": hardened},
        )
        assert output(mine, "hardened").split() == ["CapEff:", f"{1 << 13:016x}"]
        assert output(mine, "odd").split() == [
            *[str(debian_images.FAR_OWNER)] * 2,
            "far",
            "near",
            "CapEff:",
            f"{1 << 13:016x}",
            "far",
        ]
        told = event(mine, "odd", "Pulled")
        assert "device nodes were skipped (/owned/null)" in told
        assert ("files of owners beyond this user's ids" in told) == (mine.name != ROOT)

    def test_volumes_probes_and_privileges_work_in_an_images_own_tree(self, mine: Cluster) -> None:
        mine.kubectl("create", "configmap", "page", "--from-literal=index.html=from a volume")
        shared = {"name": "shared", "mountPath": "/shared"}
        mounter = {
            "name": "mounter",
            "image": "layered:1",
            "command": ["sh", "-ec", "mkdir /shared/in; mount -t tmpfs none /shared/in; echo mounted >/shared/in/a"],
            "securityContext": {"privileged": True},
            "volumeMounts": [{**shared, "mountPropagation": "Bidirectional"}],
        }
        container: dict[str, Any] = {
            "volumeMounts": [
                shared,
                {"name": "page", "mountPath": "/usr/share/nginx/html/index.html", "subPath": "index.html"},
            ],
            "startupProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1, "failureThreshold": 100},
            "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1},
            "workingDir": "/not/yet",
        }
        volumes = [{"name": "page", "configMap": {"name": "page"}}, {"name": "shared", "hostPath": {"path": "/mnt"}}]
        container["volumeMounts"].append({"name": "missing", "mountPath": "/missing"})
        volumes.append({"name": "missing", "hostPath": {"path": "/lib/no-such/modules"}})
        context = {"sysctls": [{"name": "kernel.shm_rmid_forced", "value": "1"}]}
        run(
            mine,
            "all",
            "nginx:1.27",
            container,
            initContainers=[mounter],
            volumes=volumes,
            shareProcessNamespace=True,
            securityContext=context,
        )
        mine.kubectl.wait("condition=Ready", "pod/all")
        script = "pwd; cat /shared/in/a /run/secrets/kubernetes.io/serviceaccount/namespace; echo; wget -qO- 127.0.0.1"
        assert mine.kubectl.exec("all", script).splitlines() == ["/not/yet", "mounted", "default", "from a volume"]
        assert mine.kubectl.exec("all", "touch /missing/a; cat /proc/sys/kernel/shm_rmid_forced") == "1\n"
        assert "/rootfs" not in mine.on("controlplane", "cat", "/proc/mounts")

    def test_an_image_of_many_layers_is_a_read_only_volume(self, mine: Cluster) -> None:
        script = "cat /v/t/step11; echo; ls /v/t/emptied; ! touch /v/t/new 2>&1"
        container = {"command": ["sh", "-ec", script], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        run(mine, "mounts", "nginx:1.27", container, volumes=[{"name": "v", "image": {"reference": "layered:1"}}])
        assert output(mine, "mounts").splitlines() == ["11", "-early", "touch: /v/t/new: Read-only file system"]

    def test_a_pod_has_a_user_namespace_or_is_told_how_to_get_the_ids(self, mine: Cluster) -> None:
        script = "touch /t/step11 /t/new; stat -c %u:%g / /t/step11 /t/new; awk '{print $3}' /proc/self/uid_map"
        run(mine, "users", "layered:1", {"command": ["sh", "-ec", script]}, hostUsers=False)
        if mine.name == ROOT:
            assert output(mine, "users").split() == ["0:0", "0:0", "0:0", "65536"]
        else:
            assert "larger range in the host's /etc/subuid" in event(mine, "users", "FailedCreatePodSandBox")
        mine.kubectl("delete", "pod", "users", "--wait=false")

    def test_a_loaded_image_is_on_all_machines(self, mine: Cluster, world: World) -> None:
        skopeo("copy", debian_images.app(world.layout, "loaded"), f"docker-archive:{mine.directory}/app.tar:app:latest")
        assert mine("load", "app.tar") == "Loaded image: docker.io/library/app:latest\n"
        for machine in mine.status()["machines"]:
            run(mine, machine["name"], "app", {"imagePullPolicy": "Never"}, nodeName=machine["name"])
            assert output(mine, machine["name"]) == "loaded\n"
        run(mine, "always", "app")
        assert "needs imagePullPolicy IfNotPresent or Never" in event(mine, "always", "Failed")
        assert 'Back-off pulling image "app"' in event(mine, "always", "BackOff")
        mine.kubectl("delete", "pod", "always")


class AtTheEnd:
    @pytest.mark.needs("go")
    def test_a_go_program_follows_the_clock_and_users_can_still_be_changed(self, mine: Cluster, world: World) -> None:
        program = timekeeper.build(Path(tempfile.mkdtemp(dir=world.folder)))
        layers = [debian_images.base(), layer(file("bin/timekeeper", program.read_bytes(), 0o755))]
        registries.push(world.layout.add("timekeeper", layers), f"{LOCAL}/timekeeper:1")
        mine("clock", "+1d")
        script = "timekeeper; su postgres -c 'id -un'"
        run(mine, "timekeeper", f"{LOCAL}/timekeeper:1", {"command": ["sh", "-c", script]})
        _, began, user = output(mine, "timekeeper").split()
        assert (round((int(began) - time.time()) / timekeeper.DAY_S), user) == (1, "postgres")

    @pytest.mark.needs("go")
    def test_a_bad_disk_a_wrong_clock_and_a_change_of_user_hold_at_once(
        self, mine: Cluster, world: World, request: pytest.FixtureRequest
    ) -> None:
        def observed() -> tuple[str, int, bool]:
            script = "id -un; timekeeper; if echo some > /tmp/file; then echo written; else echo refused; fi"
            user, _, began, outcome = mine.kubectl.exec("faulted", f"gosu postgres sh -c '{script}'").split()
            assert mine.kubectl.exec("faulted", "su postgres -c 'id -un'") == "postgres\n"
            return user, round((int(began) - time.time() - lead_s) / 60), outcome == "refused"

        program = timekeeper.build(Path(tempfile.mkdtemp(dir=world.folder)))
        programs = {"bin/timekeeper": program, "bin/gosu": debian_images.PROGRAMS / "usr/sbin/gosu"}
        own = layer(*(file(name, path.read_bytes(), 0o755) for name, path in programs.items()))
        registries.push(world.layout.add("faulted", [debian_images.base(), own]), f"{LOCAL}/faulted:1")
        filtered = {"seccompProfile": {"type": "RuntimeDefault"}}
        run(mine, "faulted", f"{LOCAL}/faulted:1", {"command": ["sleep", "3600"]}, securityContext=filtered)
        mine.kubectl.wait("condition=Ready", "pod/faulted")
        lead_s = json.loads(mine("clock", "-o", "json"))["offsetSeconds"]
        faults = {"disk": ("disk", "cp1", "full", "--path=/var/lib/containerd"), "clock": ("clock", "cp1", "+10m")}
        # After a failure, the full disk would fail the next tests too.
        request.addfinalizer(lambda: mine.run("chaos", "heal"))
        for starts, heals in itertools.product(itertools.permutations(faults), repeat=2):
            in_force = {}
            for kind in (*starts, *heals):
                if kind in in_force:
                    mine("chaos", "heal", in_force.pop(kind))
                else:
                    in_force[kind] = mine("chaos", *faults[kind]).split()[1]
                assert observed() == ("postgres", 10 * ("clock" in in_force), "disk" in in_force)
        mine.kubectl("delete", "pod", "faulted")

    def test_pruning_spares_what_runs_and_purging_spares_the_store(self, mine: Cluster) -> None:
        run(mine, "stays", "odd:1")
        mine.kubectl.wait("condition=Ready", "pod/stays")
        mine.on("controlplane", "crictl", "pull", "postgres:16")
        eventually(lambda: images(mine, "--prune"), lambda said: "Deleted: docker.io/library/postgres:16" in said)
        assert "postgres" not in mine.on("controlplane", "crictl", "images")
        assert mine.kubectl.exec("stays", "cat /owned/far") == "far"
        assert re.search(rf"docker.io/library/odd:1 +\w{{13}} +[\d.]+MB +pulled +{mine.name}\n", images(mine))
        mine("down", "--purge")
        assert re.search(r"docker.io/library/odd:1 .* -\n", images(mine))
        images(mine, "--prune")
        assert images(mine) == "No images.\n"
        assert list(mine.home.glob(".images/*/*")) == []


class Once:
    """What does not depend on the user."""

    def test_a_private_image_needs_a_login_that_the_cluster_was_given(self, mine: Cluster) -> None:
        kubectl, image, always = mine.kubectl, "ghcr.io/me/app:dev", {"imagePullPolicy": "Always"}
        config = json.dumps({"auths": {"ghcr.io": {"auth": registries.AUTH}}})
        (mine.directory / ".docker").mkdir()
        (mine.directory / ".docker/config.json").write_text(config)
        run(mine, "stranger", image, imagePullSecrets=[{"name": "misspelt"}])
        assert re.search("no basic auth credentials .*kubette up --host-login", event(mine, "stranger", "Failed"))
        kubectl("delete", "pod", "stranger")
        for pull in ("crictl pull", "ctr --namespace=k8s.io images pull"):
            assert "no basic auth credentials" in mine.refused("controlplane", f"{pull} {image}")
        login = (
            "--docker-server=ghcr.io",
            f"--docker-username={registries.USER}",
            f"--docker-password={registries.PASSWORD}",
        )
        kubectl("create", "secret", "docker-registry", "key", *login)
        kubectl.apply(
            {
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": "keyed"},
                "imagePullSecrets": [{"name": "key"}],
            }
        )
        run(mine, "by-secret", image, always, imagePullSecrets=[{"name": "key"}])
        run(mine, "by-account", image, always, serviceAccountName="keyed")
        assert output(mine, "by-secret") == output(mine, "by-account") == "private\n"

        mine.on("controlplane", "systemctl", "restart", "containerd", "kubelet")
        kubectl("create", "secret", "docker-registry", "old", *login[:2], "--docker-password=old")
        for secret in ("key", "kee", "old"):
            run(mine, f"present-{secret}", image, imagePullSecrets=[{"name": secret}])
        assert output(mine, "present-key") == "private\n"
        assert "can be accessed by the pod" in event(mine, "present-key", "Pulled")
        for name in ("present-kee", "present-old"):
            assert "Failed to pull image" in event(mine, name, "Failed")
            kubectl("delete", "pod", name)

        mine.typed("controlplane", f"echo '{config}' >/var/lib/kubelet/config.json")
        run(mine, "by-node", image, always)
        assert output(mine, "by-node") == "private\n"
        mine.on("controlplane", "rm", "/var/lib/kubelet/config.json")
        assert warned(mine, "FilePermissionsNotEnforced") == []

    def test_a_public_image_fails_with_an_expired_secret(self, mine: Cluster, world: World) -> None:
        registries.push(debian_images.app(world.layout, "public"), f"{LOCAL}/library/public:1")
        login = (f"--docker-username={registries.USER}", "--docker-password=old")
        mine.kubectl("create", "secret", "docker-registry", "expired", *login)
        run(mine, "expired", "public:1", imagePullSecrets=[{"name": "expired"}])
        assert "failed to fetch oauth token" in event(mine, "expired", "Failed")
        mine.kubectl("delete", "pod", "expired")

    def test_a_registry_on_the_host_is_reached_by_its_name_there_and_a_new_push_counts(
        self, mine: Cluster, world: World
    ) -> None:
        for version in ("first", "second"):
            registries.push(debian_images.app(world.layout, version), f"{LOCAL}/app")
            mine.kubectl("run", version, f"--image={LOCAL}/app", "--restart=Never")
            assert output(mine, version) == f"{version}\n"

    def test_a_registry_on_a_machine_is_a_mirror_and_its_localhost(self, mine: Cluster, world: World) -> None:
        root = mine.home / mine.name / "machines/node01"
        for name in ("opt/registry", "etc/containerd/certs.d/quay.io"):
            (root / name).mkdir(parents=True)
        shutil.copytree(world.folder / "storage", root / "opt/registry/storage", copy_function=os.link)
        settings = {
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": "/opt/registry/storage"}},
            "http": {"addr": ":5000"},
        }
        (root / "opt/registry/config.yaml").write_text(json.dumps(settings))
        (root / "etc/containerd/certs.d/quay.io/hosts.toml").write_text('[host."http://node01:5000"]\n')
        subprocess.run(
            ["chown", "-R", f"--reference={root}", root / "opt/registry", root / "etc/containerd"], check=True
        )
        serve = (
            "docker-registry serve /opt/registry/config.yaml &>/dev/null & trap 'kill $!' EXIT; curl -s --retry 9 "
            "--retry-connrefused node01:5000"
        )
        pulls = "for host in quay.io localhost:5000; do crictl pull $host/me/app:dev; crictl inspecti $_; done"
        shown = mine.typed("node01", f"{serve}; {pulls}")
        assert set(re.findall(r"provided by (\w+):5000", shown)) == {"node01", "localhost"}, shown
        assert "connection refused" in mine.refused("controlplane", "crictl pull localhost:5000/me/app:other")

    def test_two_machines_download_a_layer_once_and_the_last_to_remove_it_frees_the_disk(
        self, mine: Cluster, world: World
    ) -> None:
        def used() -> int:
            summary = json.loads(mine.kubectl("get", "--raw=/api/v1/nodes/node01/proxy/stats/summary"))
            return summary["node"]["runtime"]["imageFs"]["usedBytes"]

        registries.push(world.layout.add("once", [layer(file("once", bytes(1 << 20)))]), f"{LOCAL}/library/once:1")
        before = used()
        mine.typed("controlplane", "crictl pull once:1 & ssh node01 crictl pull once:1 && wait $!")
        log = world.folder / f"{HUB}:443.log"
        assert len(eventually(lambda: re.findall(r'GET /v2/library/once/blobs/.*" 200 \d{7}', log.read_text()))) == 1
        assert used() == before + (1 << 20)
        mine.on("node01", "crictl", "rmi", "once:1")
        assert used() == before
        (kept,) = mine.home.glob(".images/layers/*/fs/once")
        mine.on("controlplane", "crictl", "rmi", "once:1")
        eventually(lambda: not kept.exists())

    def test_the_catalogue_stands_in_only_while_the_host_has_no_route(self, mine: Cluster, world: World) -> None:
        run(mine, "absent", "nginx:1.26")
        assert "docker.io/library/nginx:1.26: not found (manifest unknown)" in event(mine, "absent", "Failed")
        registries.push(debian_images.app(world.layout, "real"), f"{LOCAL}/library/busybox:1.36")
        hosts = world.folder / "hosts"
        usual = hosts.read_text()
        with contextlib.ExitStack() as stack:
            stack.callback(hosts.write_text, usual)
            hosts.write_text(usual.replace(HUB, UNROUTED))
            for tag in ("1.35", "1.36"):
                run(mine, f"played-{tag}", f"busybox:{tag}", {"command": ["true"]})
                assert "because the host has no route to the internet" in event(mine, f"played-{tag}", "Pulled")
                assert "is not the real image" in event(mine, f"played-{tag}", "StandInImage")

            subprocess.run([judges.find("ip"), "route", "add", "default", "dev", "lo"], check=True)
            stack.callback(subprocess.run, [judges.find("ip"), "route", "del", "default"], check=True)
            hosts.write_text(usual.replace(HUB, SILENT))
            # With its queue full a server lets further callers wait, as a slow network does.
            with socket.create_server((SILENT, 443), backlog=0), socket.create_connection((SILENT, 443)):
                run(mine, "refused", "busybox:1.35", {"command": ["true"]})
                event(mine, "refused", "Pulling")
                time.sleep(2.5)  # The delay is what is tested.
            assert f"{SILENT}:443: connect: connection refused" in event(mine, "refused", "Failed")

            hosts.write_text(usual)
            run(mine, "replaced", "busybox:1.36")
            assert output(mine, "replaced") == "real\n"


class Offline:
    def test_offline_no_registry_is_asked_and_the_store_comes_before_the_catalogue(
        self, mine: Cluster, world: World
    ) -> None:
        mine.on("controlplane", "crictl", "pull", "postgres:16", "nginx:1.27", "odd:1")
        mine("down", "--purge")
        log = world.folder / f"{HUB}:443.log"
        asked = log.read_text()
        mine.up("--offline", "--workers=0")
        mine.kubectl.wait("create", "serviceaccount/default")
        for name, image in {"real": "nginx:1.27", "played": "nginx:1.26", "local": f"{LOCAL}/me/app:dev"}.items():
            run(mine, name, image)
        assert event(mine, "real", "Pulled").count("Provided by the image store, because the cluster is offline") == 1
        assert re.search(
            r"Provided by the catalogue .*, because the cluster is offline", event(mine, "played", "Pulled")
        )
        assert output(mine, "local") == "private\n"
        assert log.read_text() == asked
        assert "user 65532 owns every file" in event(mine, "local", "FilePermissionsNotEnforced")
        caveats = mine.kubectl.jsonpath("{.items[*].involvedObject.name}", "events", "-A", "-l", "kubette.dev/caveat")
        assert set(caveats.split()) - {"played"} == {"local"}
        skopeo("copy", debian_images.app(world.layout, "own"), f"docker-archive:{mine.directory}/own.tar:own:latest")
        for name in ("own", "httpd"):
            mine("load", "own.tar", f"--tag={name}")
            run(mine, name, name)
        assert "the cluster is offline" in event(mine, "own", "Failed")
        assert output(mine, "httpd") == "own\n"  # Its registry is known to have that tag.
        assert "a real node runs the one from its registry" in event(mine, "httpd", "ImageNotPulled")
        mine.kubectl("delete", "pod", "own")
        run(mine, "limited", "nginx:1.27", {"resources": {"limits": {"memory": "1Gi"}}})
        assert "Limits for memory" in event(mine, "limited", "LimitNotEnforced")


@pytest.mark.batch
def test_the_hosts_login_and_its_images_serve_one_cluster_and_its_forks_until_it_is_taken_back(
    world: World, new_cluster: Callable[..., Cluster]
) -> None:
    image = "ghcr.io/me/app:dev"
    always = {"imagePullPolicy": "Always"}
    home = world.folder / "logged-in"
    (home / ".docker").mkdir(parents=True)
    os.chown(home, UID, UID)
    (home / ".docker/config.json").write_text(json.dumps({"auths": {"ghcr.io": {"auth": registries.AUTH}}}))
    given, fork, other = (
        new_cluster(name, place=home, as_user=world.entrance(MANY_IDS, home)) for name in ("given", "fork", "other")
    )
    with contextlib.ExitStack() as stack:
        for cluster in (given, fork, other):
            stack.callback(cluster.remove)
        given.up("--offline=false", "--workers=0", "--host-login")
        assert "this computer's registry logins" in given("status")
        given.kubectl.wait("create", "serviceaccount/default")
        run(given, "given", image)
        assert output(given, "given") == "private\n"
        assert "a real node lacks" in event(given, "given", "HostLoginUsed")
        assert re.search(rf"{image} .* private +given\n", images(given))
        given("down")

        other.up("--offline", "--workers=0")
        other.kubectl.wait("create", "serviceaccount/default")
        run(other, "other", image)
        assert "the cluster is offline" in event(other, "other", "Failed")
        assert other.typed("controlplane", f"find {store_protocol.STORE} {store_protocol.PRIVATE_STORE} -name fs") == ""
        other("down", "--purge")

        given("fork", "fork")
        for name, policy in {"present": {"imagePullPolicy": "Never"}, "pulled": always}.items():
            run(fork, name, image, policy)
            assert output(fork, name) == "private\n"
        fork("down", "--purge")

        given.up("--offline=false", "--host-login=false")
        run(given, "revoked", image, always)
        assert "no basic auth credentials" in event(given, "revoked", "Failed")
        given("down", "--purge")
        assert images(given) == "No images.\n"
        assert list(given.home.glob("**/layers/*")) == []


# pytest runs the tests of the last base first.
@pytest.mark.long
class TestAsRoot(AtTheEnd, ForEveryUser):
    who, workers = ROOT, 0


@pytest.mark.batch("with-newuidmap")
class TestWithNewuidmap(AtTheEnd, Once, ForEveryUser):
    who, workers = MANY_IDS, 1


@pytest.mark.batch("without-newuidmap")
class TestWithoutNewuidmap(AtTheEnd, Offline, ForEveryUser):
    who, workers = ONE_ID, 0
