"""The registry client against Debian's docker-registry, and the reader of archives against what skopeo writes; in a
network that has only a loopback.
"""

import contextlib
import gzip
import json
import os
import random
import re
import select
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent import futures
from pathlib import Path

import pytest

from harness.clusters.cluster import KUBETTE
from harness.images import registries
from harness.images.oci_images import Layout, digest, file, layer, skopeo
from harness.images.registries import Request
from harness.session import isolation, judges
from harness.tls import pki
from kubette.component_base import version
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_client
from kubette.machines import layout, spec
from kubette.oci import archive, errors, hosts, index, layers, pull, reference, transport
from kubette.oci.cluster_store import ClusterStore
from kubette.oci.credentials import Credentials
from kubette.stdx import system_trust

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.needs("docker-registry", "skopeo")]

PLAIN, PRIVATE, TOKENS = "127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"
REMOTE = "192.0.2.200"  # It plays another computer.
BIG, SMALL = layer(file("big", random.Random(0).randbytes(1 << 20))), layer(file("says", "hello"))
BIG_BLOB, SMALL_BLOB = (digest(gzip.compress(one, 0, mtime=0)) for one in (BIG, SMALL))
ME = Credentials(registries.USER, registries.PASSWORD)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("registries")


@pytest.fixture(scope="module")
def authority(folder: Path) -> pki.Authority:
    return pki.Authority(folder, "own")


@contextlib.contextmanager
def sealed_network() -> Iterator[None]:
    with isolation.sealed():
        subprocess.run([judges.find("ip"), "address", "add", f"{REMOTE}/32", "dev", "lo"], check=True)
        yield


@pytest.fixture(scope="module", autouse=True)
def app(folder: Path, authority: pki.Authority) -> Iterator[str]:
    """skopeo's name of the image that the registries have as library/app and me/app."""
    images = Layout(folder / "layout")
    tls = registries.with_tls(authority.issue("registry", addresses=["127.0.0.1"], names=["registry.test"]))
    with (
        sealed_network(),
        registries.with_tokens(authority, REMOTE) as tokens,
        registries.registry(folder, PLAIN),
        registries.registry(folder, PRIVATE, tls, registries.with_password(folder)),
        registries.registry(folder, TOKENS, tls, tokens),
    ):
        made, foreign = (
            images.add("app", [BIG, SMALL]),
            images.add("foreign", [layer(file("says", "foreign"))], "s390x"),
        )
        for name, source in {
            "library/app": made,
            "me/app": made,
            "foreign:alone": foreign,
            "foreign:index": images.add_index("i", "foreign"),
        }.items():
            registries.push(source, f"{PLAIN}/{name}", "--all", "--preserve-digests")
        images.add_index("both", "foreign", "app")
        yield made


class Home:
    """A user's settings and store."""

    def __init__(self, path: Path, cluster: str = "mine") -> None:
        self.path = path
        self.machine = f"machine of {cluster}"
        self.store = ClusterStore(path / "store", path / cluster, [self.machine])
        self.has_host_login = True

    def write(self, name: str, text: str) -> None:
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)
        (self.path / name).chmod(0o755)

    def says(self, image: index.Image) -> str:
        root = self.store.private.root if self.store.private.find(image.id) else self.store.root
        return layers.Stack([str(index.layer_path(root, name)) for name in image.layers]).text("/says")

    def pull(self, name: str, given: Credentials = Credentials(), offline: bool = False, says: str = "hello") -> str:
        """Where it came from."""
        image = reference.parse(name)
        places = pull.repositories(image, transport.Transport(offline), [], given, has_host_login=self.has_host_login)
        outcome = pull.pull(self.store, image, places, self.machine, pull.fingerprint(given, {}, self.has_host_login))
        assert self.says(self.store.find(outcome.image_id)) == says
        return outcome.source

    def refused(self, name: str, given: Credentials = Credentials(), offline: bool = False) -> str:
        with pytest.raises(errors.ImageError) as raised:
            self.pull(name, given, offline)
        return str(raised.value)


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    for name in [
        name for name in os.environ if name.lower().endswith("_proxy") or name in ("DOCKER_CONFIG", "XDG_CONFIG_HOME")
    ]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return Home(tmp_path)


@pytest.mark.parametrize("form", ["oci", "v2s2"])
def test_of_an_index_this_platform_is_taken(home: Home, app: str, form: str) -> None:
    registries.push(app.replace(":app", ":both"), f"{PLAIN}/both:{form}", "--all", f"--format={form}")
    named = digest(skopeo("inspect", "--raw", "--tls-verify=false", f"docker://{PLAIN}/both:{form}").encode())
    assert home.pull(f"{PLAIN}/both@{named}") == home.pull(f"{PLAIN}/both:{form}") == PLAIN
    assert set(index.read(home.store.root).names) == {f"{PLAIN}/both@{named}", f"{PLAIN}/both:{form}"}


@pytest.mark.parametrize(
    ("name", "why"),
    [
        (
            f"{PLAIN}/me/app:2",
            f'failed to resolve reference "{PLAIN}/me/app:2": {PLAIN}/me/app:2: not found (manifest unknown)',
        ),
        (
            f"{PLAIN}/foreign:index",
            "no match for platform in manifest: not found (the image is for linux/s390x, this machine is",
        ),
        (f"{PRIVATE}/me/app", "no basic auth credentials"),
        (f"{TOKENS}/me/app", "pull access denied, repository does not exist or may require authorization"),
        ("127.0.0.1:9/app", "dial tcp 127.0.0.1:9: connect: connection refused"),
        ("192.0.2.1/app", "dial tcp 192.0.2.1:443: connect: network is unreachable"),
        ("registry.test/app", 'Head "https://registry.test/v2/app/manifests/latest": dial tcp: lookup registry.test: '),
    ],
)
def test_a_failure_names_its_cause(home: Home, name: str, why: str) -> None:
    assert why in home.refused(name)


def test_an_image_without_an_index_is_pulled_whatever_its_architecture(home: Home) -> None:
    assert home.pull(f"{PLAIN}/foreign:alone", says="foreign") == PLAIN


@pytest.mark.parametrize("address", [PRIVATE, TOKENS])
def test_the_right_password_opens_and_a_wrong_one_does_not_even_when_the_store_has_the_image(
    home: Home, address: str
) -> None:
    assert home.pull(f"{address}/me/app", ME) == address
    assert "401 Unauthorized" in home.refused(f"{address}/me/app", Credentials("me", "wrong"))


@pytest.mark.parametrize(
    ("config", "username", "secret"),
    [
        ({"credsStore": "test"}, ME.username, ME.password),
        ({"credsStore": "other", "credHelpers": {TOKENS: "test"}}, "<token>", registries.REFRESH_TOKEN),
    ],
)
def test_a_credential_helper_is_asked(home: Home, config: object, username: str, secret: str) -> None:
    home.write(".docker/config.json", json.dumps(config))
    answer = json.dumps({"Username": username, "Secret": secret})
    home.write("docker-credential-test", f"#!/bin/sh\n[ \"$1 $(cat)\" = 'get {TOKENS}' ] && echo '{answer}'")
    assert home.pull(f"{TOKENS}/me/app") == TOKENS


@pytest.mark.parametrize(
    ("config", "why"),
    [
        ('{"credsStore": "gone"}', "docker-credential-gone: no such file"),
        ("{", "cannot read"),
        (json.dumps({"auths": {TOKENS: {"username": "old"}}}), "oauth token"),
    ],
)
def test_a_broken_login_is_named_and_does_not_keep_public_images_away(home: Home, config: str, why: str) -> None:
    home.write(".docker/config.json", config)
    assert why in home.refused(f"{TOKENS}/me/app")
    assert home.pull(f"{TOKENS}/library/app") == TOKENS


@pytest.mark.parametrize("address", [PRIVATE, TOKENS])
def test_no_login_is_sent_and_no_helper_is_started_unless_the_cluster_was_given_them(
    home: Home, address: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = json.dumps({"auths": {address: {"auth": registries.AUTH}}, "credsStore": "test"})
    home.write("elsewhere/config.json", config)
    monkeypatch.setenv("DOCKER_CONFIG", str(home.path / "elsewhere"))
    home.write("docker-credential-test", f"#!/bin/sh\ntouch {home.path}/started\necho credentials not found\nexit 1")
    home.has_host_login = False
    assert "pull access denied" in home.refused(f"{address}/me/app")
    assert not (home.path / "started").exists()
    home.has_host_login = True
    assert home.pull(f"{address}/me/app") == address
    assert (home.path / "started").exists()


def test_the_hosts_mirror_gets_its_headers_only_from_a_cluster_that_was_given_the_login(home: Home) -> None:
    def mirror(request: Request) -> None:
        request.reply(*(request.ask(PLAIN) if request.headers["X-Key"] == "sesame" else (403,)))

    with registries.serving(mirror) as address:
        settings = f'server = "http://me:sesame@{address}"\n[header]\nx-key = "sesame"\n'
        home.write(".config/containerd/certs.d/_default/hosts.toml", settings)
        home.has_host_login = False
        error = home.refused("registry.test/me/app")
        assert "403 Forbidden" in error
        assert "sesame" not in error
        home.has_host_login = True
        assert home.pull("registry.test/me/app") == address


@pytest.mark.parametrize("header", ["Authorization", "X-Key"])
@pytest.mark.parametrize("guarded", ["/", "/manifests/", "/blobs/"])
def test_a_private_image_stays_with_the_cluster_that_has_pulled_it(home: Home, header: str, guarded: str) -> None:
    def registry(request: Request) -> None:
        if guarded in request.path and not request.headers[header]:
            request.reply(401, headers={"WWW-Authenticate": "Basic"})
        else:
            request.reply(*request.ask(PLAIN))

    other = Home(home.path, "other")
    other.has_host_login = False
    with registries.serving(registry) as address:
        if header == "X-Key":
            settings = f'server = "http://{address}"\n[header]\nx-key = "sesame"\n'
            home.write(".config/containerd/certs.d/_default/hosts.toml", settings)
        assert home.pull(f"{address}/me/app", ME if header == "Authorization" else Credentials()) == address
        assert "pull access denied" in other.refused(f"{address}/me/app")
    for name in index.read(home.store.root).names:
        assert other.store.find(name) is None
        assert home.store.find(name)
    assert not list(home.store.root.glob("layers/*"))
    assert [image.configuration.diff_ids for image in index.read(home.store.root).images.values()] == [[]]


def test_only_an_offline_cluster_uses_an_earlier_pull_and_a_private_one_only_with_its_login(home: Home) -> None:
    def registry(request: Request) -> None:
        if "/me/" in request.path and not request.headers["Authorization"]:
            request.reply(401, headers={"WWW-Authenticate": "Basic"})
        else:
            request.reply(*request.ask(PLAIN))

    private, public = "registry.test/me/app", "registry.test/library/app"
    settings = ".config/containerd/certs.d/registry.test/hosts.toml"
    from_store = "the image store, because the cluster is offline"
    with registries.serving(registry) as address:
        home.write(settings, f'server = "http://{address}"')
        assert home.pull(private, ME) == address
    assert "connection refused" in home.refused(private, ME)
    assert "connection refused" in home.refused(private, ME, offline=True)  # An offline cluster reaches the loopback.
    home.write(settings, f'server = "http://{REMOTE}"')
    assert home.pull(private, ME, offline=True) == from_store
    for login in (Credentials(), Credentials(registries.USER, "wrong")):
        assert "the cluster is offline" in home.refused(private, login, offline=True)

    other = Home(home.path, "other")
    home.write(settings, f'server = "http://{PLAIN}"')
    other.pull(public)
    home.write(settings, f'server = "http://{REMOTE}"')
    new = Home(home.path, "new")
    assert "connection refused" in new.refused(public)
    assert new.pull(public, offline=True) == from_store


def test_a_public_image_is_shared_although_it_was_pulled_with_a_login(home: Home) -> None:
    assert home.pull(f"{TOKENS}/library/app", ME) == TOKENS
    assert Home(home.path, "other").store.find(f"{TOKENS}/library/app:latest")


def test_a_private_image_that_an_earlier_release_has_shared_serves_only_the_clusters_that_have_it(home: Home) -> None:
    home.pull(f"{PLAIN}/me/app")
    with home.store.editing() as contents:
        contents.had_login = [name for name in contents.names if "@" in name]
    for name in contents.names:
        assert home.store.find(name)
        assert not Home(home.path, "other").store.find(name)


def test_hosts_toml_gives_mirrors_authorities_and_client_certificates(
    home: Home, folder: Path, authority: pki.Authority
) -> None:
    issued, name = (
        authority.issue("mutual", addresses=["127.0.0.1"]),
        ".config/containerd/certs.d/registry.test/hosts.toml",
    )
    with registries.registry(folder, tls={**registries.with_tls(issued), "clientcas": [authority.cert]}) as mirror:
        hosts = f'server = "http://127.0.0.1:9"\n[host."http://127.0.0.1:10"]\n[host."{mirror}"]\n'
        for text, why in {
            hosts: "x509: certificate signed by unknown authority",
            f'{hosts}ca = "nosuch"': "nosuch: no such file or directory",
            f'server = "{PLAIN}"': "server gave HTTP response to HTTPS client",
            "host = 1": "failed to decode",
        }.items():
            home.write(name, text)
            assert why in home.refused("registry.test/me/app")
        home.write(name, f'{hosts}ca = "{authority.cert}"\nclient = [["{issued.cert}", "{issued.key}"]]')
        home.has_host_login = False
        assert re.search("bad certificate|certificate required", home.refused("registry.test/me/app"))
        home.has_host_login = True
        assert home.pull("registry.test/me/app") == mirror
    assert "connection refused" in home.refused("registry.test/me/app")


def test_a_proxy_of_the_environment_is_used_but_not_offline(
    home: Home, authority: pki.Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    def tunnel(request: Request) -> None:
        if (request.path, request.headers["Proxy-Authorization"]) != ("registry.test:443", f"Basic {registries.AUTH}"):
            return request.reply(407)
        with socket.create_connection(("127.0.0.1", 5003)) as server, contextlib.suppress(ConnectionError):
            request.reply(200)
            other = {server: request.connection, request.connection: server}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[ready].sendall(data)

    home.write(".config/containerd/certs.d/registry.test/ca.crt", Path(authority.cert).read_text())
    with registries.serving(tunnel) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy)
        assert "proxyconnect tcp: 407" in home.refused("registry.test/library/app")
        monkeypatch.setenv("HTTPS_PROXY", f"http://me:se%3Asame@{proxy}")
        assert "the cluster is offline" in home.refused("registry.test/library/app", offline=True)
        assert home.pull("registry.test/library/app") == "registry.test"
        # A refusal is not hidden behind the copy that the store has now.
        monkeypatch.setenv("HTTPS_PROXY", proxy)
        assert "proxyconnect tcp: 407" in home.refused("registry.test/library/app")
        monkeypatch.setenv("NO_PROXY", ".test")
        assert "lookup registry.test" in home.refused("registry.test/library/other")


@pytest.mark.parametrize("target", [TOKENS, PRIVATE])
def test_the_target_of_a_redirect_is_authenticated_against_with_its_own_login_only(home: Home, target: str) -> None:
    shown = set()

    def front(request: Request) -> None:
        shown.add(request.headers["Authorization"])
        if request.headers["Authorization"]:
            request.reply(307, headers={"Location": f"https://{target}{request.path}"})
        else:
            request.reply(401, headers={"WWW-Authenticate": "Basic"})

    with registries.serving(front) as address:
        # The target would accept this password, so the refusal shows that it was not passed on.
        assert "pull access denied" in home.refused(f"{address}/me/app", ME)
        other = Credentials("other", "secret")
        if target == TOKENS:
            assert home.pull(f"{address}/library/app", other) == address
        home.write(".docker/config.json", json.dumps({"auths": {target: {"auth": registries.AUTH}}}))
        shown.clear()
        assert home.pull(f"{address}/me/app", other) == address
    assert shown == {None, http_client.basic("other", "secret")}


@pytest.mark.parametrize("alias", ["127.0.0.1", "localhost", "any.localhost", "0.0.0.0", "127.1", "[::ffff:127.0.0.1]"])
@pytest.mark.parametrize("is_redirect", [True, False])
@pytest.mark.parametrize("place", ["another computer", "a node port", "the host"])
def test_only_a_registry_of_the_host_can_send_a_pull_to_the_hosts_loopback(
    home: Home, place: str, is_redirect: bool, alias: str
) -> None:
    asked = []

    def service(request: Request) -> None:
        asked.append(request.path)
        request.reply(404)

    def registry(request: Request) -> None:
        url = f"http://{alias}:{target.partition(':')[2]}/private"
        if is_redirect:
            request.reply(307, headers={"Location": url})
        else:
            request.reply(401, headers={"WWW-Authenticate": f'Bearer realm="{url}"'})

    with (
        registries.serving(service) as target,
        registries.serving(registry, REMOTE if place == "another computer" else "127.0.0.1") as address,
    ):
        image = reference.parse(f"{address}/app")
        way = transport.Transport(cluster_ports=[int(address.partition(":")[2])] if place == "a node port" else [])
        places = pull.repositories(image, way, [hosts.Host(f"http://{address}/v2")], Credentials())
        with pytest.raises(errors.ImageError, match="404|not found" if place == "the host" else "may refer"):
            pull.pull(home.store, image, places, "machine", "")
    assert bool(asked) == (place == "the host")


def test_link_local_addresses_count_as_the_hosts_own() -> None:
    assert all(map(transport.is_local_address, ["169.254.7.7", "::ffff:169.254.7.7", "fe80::7%lo", "::"]))
    assert not any(map(transport.is_local_address, ["10.0.0.7", "fd00::7"]))


@pytest.mark.parametrize("page", [b"sesame is the password", b'["sesame"]', None])
def test_an_error_does_not_quote_a_server_that_is_no_registry(home: Home, page: bytes | None) -> None:
    def service(request: Request) -> None:
        if page:
            request.reply(200, page)
        else:
            request.wfile.write(b"+OK sesame\r\n")

    with registries.serving(service) as address:
        error = home.refused(f"{address}/app")
    assert ("failed to unmarshal" if page else "malformed HTTP response") in error
    assert "sesame" not in error


def test_the_systems_bundle_is_trusted_where_python_knows_none(
    authority: pki.Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    def status() -> int:
        transport._context.cache_clear()
        with transport.Transport().send(
            hosts.Host(f"https://{TOKENS}/v2"), "GET", f"https://{TOKENS}/v2/", {}
        ) as response:
            return response.status

    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    with pytest.raises(errors.ImageError, match="unknown authority"):
        status()
    monkeypatch.setattr(system_trust, "BUNDLES", ("/no/such/bundle", authority.cert))
    try:
        assert status() == 401
    finally:
        transport._context.cache_clear()
    for context in (tls.trusting(), tls.client_context()):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", 5003)), server_hostname="registry.test"):
            pass


def test_layers_come_side_by_side_once_for_all_and_from_a_server_that_gets_no_password(home: Home) -> None:
    both, seen = threading.Barrier(2), []

    def storage(request: Request) -> None:
        seen.append(request.headers["Authorization"])
        both.wait(60)
        request.reply(*request.ask(PLAIN))

    def front(request: Request) -> None:
        if not request.headers["Authorization"]:
            request.reply(401, headers={"WWW-Authenticate": "Basic"})
        elif request.path.endswith((BIG_BLOB, SMALL_BLOB)):
            request.reply(307, headers={"Location": f"http://{elsewhere}{request.path}"})
        else:
            request.reply(*request.ask(PLAIN))

    with (
        registries.serving(storage) as elsewhere,
        registries.serving(front) as address,
        futures.ThreadPoolExecutor() as pool,
    ):
        assert (
            list(pool.map(lambda name: home.pull(f"{address}/{name}/app", ME), ["me", "library", "me"]))
            == [address] * 3
        )
    assert seen == [None, None]


@pytest.mark.parametrize(
    ("resumed_status", "first_byte"),
    [(206, 300_000), (200, None), (200, 300_000), (206, 262_144)],
    ids=["a range", "no range", "a range with the status 200", "an earlier range"],
)
def test_a_broken_download_goes_on_where_it_was_also_in_the_next_pull(
    home: Home, resumed_status: int, first_byte: int | None
) -> None:
    ranges = []

    def front(request: Request) -> None:
        if not request.path.endswith(BIG_BLOB):
            return request.reply(*request.ask(PLAIN))
        ranges.append(request.headers["Range"])
        del request.headers["Range"]
        if first_byte and ranges[-1]:
            request.headers["Range"] = f"bytes={first_byte}-"
        status, body, headers = request.ask(PLAIN)
        broken = {1: (status, body[:300_000], headers), 2: (403,)}
        request.reply(*broken.get(len(ranges), (resumed_status, body, headers)))

    with registries.serving(front) as address:
        assert "failed to copy" in home.refused(f"{address}/me/app")
        home.pull(f"{address}/me/app")
    assert ranges == [None, "bytes=300000-", "bytes=300000-"]
    assert sum(left.stat().st_size for left in home.store.root.glob("incoming/*")) == 0


def test_a_damaged_part_of_an_earlier_download_does_not_fail_the_next_pull(home: Home) -> None:
    replies = []

    def front(request: Request) -> None:
        status, body, headers = request.ask(PLAIN)
        if not request.path.endswith(BIG_BLOB):
            return request.reply(status, body, headers)
        replies.append({0: (status, body[:300_000], headers), 1: (403,)}.get(len(replies), (status, body, headers)))
        request.reply(*replies[-1])

    with registries.serving(front) as address:
        assert "failed to copy" in home.refused(f"{address}/me/app")
        (part,) = (left for left in home.store.root.glob("incoming/*") if left.stat().st_size == 300_000)
        part.write_bytes(bytes(300_000))
        assert home.pull(f"{address}/me/app") == address


@pytest.mark.parametrize("damaged", [BIG_BLOB, "blobs/", "manifests/"])
def test_what_has_not_its_digest_is_not_kept(home: Home, damaged: str) -> None:
    def front(request: Request) -> None:
        status, body, headers = request.ask(PLAIN)
        # of a layer: gzip's time stamp
        request.reply(status, body[:5] + b"!" + body[6:] if damaged in request.path else body, headers)

    with registries.serving(front) as address:
        assert "unexpected commit digest" in home.refused(f"{address}/me/app")
    assert list(home.store.root.rglob("big")) == []
    assert home.pull(f"{PLAIN}/me/app") == PLAIN


def test_too_many_requests_are_waited_for_within_reason(home: Home) -> None:
    script = [(429, b"", {"Retry-After": "21600"}), (503,), (429, b"", {"Retry-After": "1"})]
    with registries.serving(
        lambda request: request.reply(*(script.pop(0) if script else request.ask(PLAIN)))
    ) as address:
        assert home.refused(f"{address}/me/app").endswith("429 Too Many Requests (the registry asks to wait 21600s)")
        assert home.pull(f"{address}/me/app") == f"{address}, after waiting 1s for its 429 Too Many Requests"


@pytest.mark.parametrize(
    "body",
    [b"<html>", b"[]", b'{"schemaVersion": 1}', b'{"manifests": [1]}', b'{"config": {"digest": "sha256:../../a"}}'],
)
def test_what_is_no_manifest_is_refused_in_words(home: Home, body: bytes) -> None:
    with registries.serving(lambda request: request.reply(200, body)) as address:
        assert home.refused(f"{address}/app").startswith(
            ("failed to unmarshal", "media type", "invalid checksum digest format")
        )


@pytest.mark.parametrize(
    ("form", "flags"),
    [("docker-archive", ()), ("oci-archive", ()), ("oci", ("--dest-compress-format=zstd",))],
)
def test_what_skopeo_writes_is_read(home: Home, app: str, form: str, flags: tuple[str, ...]) -> None:
    skopeo("copy", *flags, app, f"{form}:{home.path}/saved:me/app:1")
    with home.store.adding(), archive.opened(home.path / "saved", home.path) as (image,):
        assert [str(name) for name in image.names] == ["docker.io/me/app:1"]
        assert home.says(home.store.unpack(image.configuration, image.sources)) == "hello"


@pytest.mark.needs("unshare")
def test_load_reads_a_pipe_and_says_what_is_wrong(home: Home, app: str) -> None:
    (home.path / "kubette").mkdir()
    layout.Layout(home.path / "kubette").save(spec.plan("kubette", 1, 0, version.DEFAULT_VERSION))
    skopeo("copy", app, f"oci-archive:{home.path}/a.tar")
    script = """$0 load a.tar; $0 load nosuch; head -c 99999 a.tar | $0 load -; gzip <a.tar | $0 load -t app:1 -
        mount -t tmpfs -o size=500k none .images; $0 load -t app:1 a.tar; find .images -name big"""
    environment = {**os.environ, "KUBETTE_HOME": str(home.path)}
    said = subprocess.check_output(
        ["unshare", "--mount", "sh", "-c", script, KUBETTE],
        cwd=home.path,
        env=environment,
        stderr=subprocess.STDOUT,
        text=True,
    )
    assert said.splitlines() == [
        "error: cannot load a.tar: the image has no name in it; give it one with --tag NAME:TAG",
        "error: cannot load nosuch: no such file or directory",
        "error: cannot load -: not a whole tar archive: unexpected end of data",
        "Loaded image: docker.io/library/app:1",
        f"error: cannot load a.tar: failed to extract layer {digest(BIG)}: write big: no space left on device; "
        "free some space on that disk",
    ]
