"""Every parser that was written here ends with a value or with its own error, whatever it is given, and reads back what
was written for it.

A new parser is a row of PARSERS. `--long` tries thirty times as much.
"""

import asyncio
import contextlib
import datetime
import io
import struct
import tempfile
import zlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.kube_api import canned_http
from harness.samples.mangling import mangled
from kubette.api import releases
from kubette.api.cel import parser as cel_parser
from kubette.api.cel.nodes import CompileError
from kubette.apimachinery import (
    codec,
    go_template,
    jsonpath,
    jsonpath_syntax,
    patch,
    protobuf,
    protobuf_encoding,
    quantity,
    request_info,
    selectors,
    timestamps,
)
from kubette.apimachinery.status import ApiError
from kubette.cluster_dns import corefile, corefile_tokens
from kubette.cluster_dns.corefile_tokens import File
from kubette.component_base import feature_gates
from kubette.component_base.cli import flags
from kubette.component_base.configuration import versioned_config
from kubette.component_base.http import http1
from kubette.component_base.node import unit_file
from kubette.etcd.state import membership
from kubette.etcd.storage import bbolt, wal
from kubette.etcdctl import golang, txn
from kubette.etcdctl.errors import CommandError
from kubette.explorer.generated import scenario
from kubette.importer.reading import dumps, unpacking
from kubette.importer.reading.errors import InputError
from kubette.importer.reading.limits import Budget
from kubette.init.output import journal_text
from kubette.init.unit_files import calendar_events
from kubette.kube_apiserver.auth import authorization_config
from kubette.kube_apiserver.auth.oidc import configuration as oidc_configuration
from kubette.kube_apiserver.auth.oidc import id_token
from kubette.kube_apiserver.filters import negotiation
from kubette.kube_apiserver.kinds.batch import cron_schedule
from kubette.kube_controller_manager.job import indexes
from kubette.kubelet.containers import env_files, network_files
from kubette.kubelet.cri import cri_logs
from kubette.kubelet.decisions import eviction
from kubette.kubelet.sources import static_pods
from kubette.machines.packages import control_file, debian_version, sources
from kubette.oci import reference
from kubette.program_options.kubelet import options
from kubette.raft.messages import Entry, HardState
from kubette.runtime.stand_ins import web_server
from kubette.runtime.streams import spdy
from kubette.stdx import go_addresses, go_urls, go_yaml, saved_text
from unit.etcd import test_serving as http2_peer
from unit.runtime import test_spdy as spdy_peer
from unit.runtime import test_websocket as websocket_peer

EXAMPLES = 60
PYTHONS_WORDS = (
    "invalid literal for",
    "could not convert string",
    "Exceeds the limit",
    "values to unpack",
    "arg not in range",
)
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a", "labels": {"a": "b"}},
    "spec": {"containers": [{"name": "c", "args": ["x"]}]},
}
NOW = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)


@dataclass(frozen=True)
class Parser:
    """`samples` are good inputs; `show` writes a value as the parser reads it."""

    parse: Callable[[Any], Any]
    error: type[Exception] | tuple[type[Exception], ...]
    samples: Sequence[Any]
    show: Callable[[Any], Any] | None = None


def json_patched(text: str) -> Any:
    operations = codec.decode_json(text.encode())
    patch.check_operations(operations)
    return patch.json_patch(POD, operations)


def answer_of(sent: bytes) -> bytes:
    async def read() -> bytes:
        backend = canned_http.asking(sent)
        await backend.get("/", "pod")
        return await backend.read_beginning(100)

    return asyncio.run(read())


def generated_yaml(text: bytes) -> Any:
    """The fast reader takes nothing that the full one refuses, and finds the same values."""
    values = go_yaml.load_generated(text)
    try:
        assert values == go_yaml.load_all(text)
    except go_yaml.YamlError as error:
        raise AssertionError(text) from error
    return values


def database() -> bytes:
    file = io.BytesIO()
    bbolt.write(file, {b"key": [(b"%04d" % number, b"v" * 20) for number in range(150)], b"meta": [(b"a", b"b")]})
    return file.getvalue()


DATABASE = database()


def with_page(page: bytes) -> list[Any]:
    """The pages behind the two checked ones have no checksum: each in turn begins with these bytes."""
    found = []
    for at in range(2 * 4096, len(DATABASE), 4096):
        with contextlib.suppress(bbolt.BboltError):
            opened = bbolt.Database(DATABASE[: at + 8] + page + DATABASE[at + 8 + len(page) :])
            found += [list(opened.items(name)) for name in opened.buckets()]
    return found


def segment() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        log = wal.Wal.create(Path(folder) / "wal", b"\x08\x01\x10\x02")
        log.save(HardState(1, 1, 1), [Entry(1, 1, b"one"), Entry(1, 2, b"two")])
        log.sync()
        log.close()
        with wal.segments(Path(folder) / "wal")[0].open("rb") as file:
            return file.read(256)


def log_of(content: bytes) -> wal.Contents:
    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / wal.segment_name(0, 0)).write_bytes(content)
        return wal.read(Path(folder), 0)


def spdy_stream(block: bytes) -> list[spdy.Event]:
    """A block of headers is mangled before it is compressed: afterwards it would not get past zlib."""
    deflate = zlib.compressobj(zdict=spdy.DICTIONARY)
    payload = struct.pack("!IIH", 1, 0, 0) + deflate.compress(block) + deflate.flush(zlib.Z_SYNC_FLUSH)
    return spdy.Connection().feed(struct.pack("!HHI", 0x8003, 1, len(payload)) + payload)


def authentication_issuers(text: str) -> Any:
    source = versioned_config.Source("file", text.encode(errors="replace"))
    document = oidc_configuration.decode(source, 34)
    return oidc_configuration.issuers_of(document, source, (), feature_gates.FeatureGates("v1.34.0"))


def authorization_modes(text: str) -> Any:
    return authorization_config.load(versioned_config.Source("file", text.encode(errors="replace")), 34, True)


PARSERS: dict[str, Parser] = {
    "a generated scenario": Parser(
        scenario.parse, ValueError, ['spec.a["b.c"][0]={"d":1} spec.e- -> deleted -> sample'], show=str
    ),
    "a network": Parser(go_addresses.parse_sloppy_cidr, ValueError, ["010.0.0.1/8", "fd00::1.2.3.4/64"]),
    "a URL": Parser(go_urls.parse, ValueError, ["https://a:b@[fe80::1%25c]:1/d%20?e#f", "unix:///a"]),
    "authentication configuration": Parser(
        authentication_issuers,
        versioned_config.ConfigError,
        [
            "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n"
            "anonymous: {enabled: true, conditions: [{path: /a}]}\n"
            "jwt:\n- issuer: {url: 'https://a:1/b', audiences: [c]}\n  claimMappings:\n"
            "    username: {claim: sub, prefix: ''}\n  claimValidationRules: [{claim: a, requiredValue: b}]\n"
        ],
    ),
    "authorization configuration": Parser(
        authorization_modes,
        versioned_config.ConfigError,
        [
            "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthorizationConfiguration\nauthorizers:\n"
            "- {type: RBAC, name: rbac}\n- type: Webhook\n  name: a\n  webhook:\n    timeout: 3s\n"
            f"    connectionInfo: {{type: KubeConfigFile, kubeConfigFile: {__file__}}}\n"
            "    subjectAccessReviewVersion: v1\n    failurePolicy: Deny\n"
        ],
    ),
    "ID token": Parser(id_token.parse, (), ["e30.eyJpc3MiOiJodHRwczovL2EiLCJleHAiOjF9.c2ln"]),
    "label selector": Parser(
        lambda text: str(selectors.parse_label_selector(text)),
        selectors.SelectorError,
        ["a=b,c!=d", "x.io/a in (b,c),!d", "a>1,b notin (c)"],
        str,
    ),
    "field selector": Parser(
        lambda text: set(selectors.parse_field_selector(text).terms),
        selectors.SelectorError,
        ["a=b,c!=d", r"a==b\,c\=d\\"],
        lambda terms: str(selectors.FieldSelector(tuple(terms))),
    ),
    "quantity": Parser(lambda text: str(quantity.parse(text)), ValueError, ["100m", "1.5Gi", "-12e3", "1"], str),
    "duration": Parser(flags.parse_duration, ValueError, ["1h30m", "-1.5s", "100ms"]),
    "time": Parser(timestamps.parse_time, ValueError, ["2026-01-01T00:00:00Z", "0001-01-02T00:00:00.123456+02:00"]),
    "release": Parser(releases.parse, ValueError, ["v1.34.3"], str),
    "feature gates": Parser(feature_gates.parse, ValueError, ["A=true, B=false"]),
    "JSON": Parser(codec.decode_json, codec.CodecError, [b'{"a": [1, 2.5e3, "\\u00e9\\ud800", null]}'], codec.encode),
    "JSON patch": Parser(
        json_patched,
        (codec.CodecError, patch.PatchError),
        [
            '[{"op":"copy","from":"/spec/containers/0","path":"/spec/containers/1"}]',
            '[{"op":"move","from":"/spec","path":"/a~1b"}]',
        ],
    ),
    "YAML": Parser(
        go_yaml.load,
        go_yaml.YamlError,
        [
            "a: &x [1, 0x1f, 1.5, y]\nb: *x\n",
            "- !!int 1\n- !!float 2\n- !!binary YQ==\n- |\n  text\n",
            '{"a": 1}',
            "<<: {a: 1}\n1: 2\n",
        ],
        go_yaml.dump,
    ),
    "generated YAML": Parser(generated_yaml, go_yaml.YamlError, [b"a:\n- 1\n- {b: 'y', c: n, d: }\n---\n- |\n  e\n"]),
    "a dump of objects": Parser(
        lambda text: dumps.read(unpacking.File("dump", unpacking.Form.TEXT, False, text), Budget()),
        InputError,
        [
            b'{\n "kind": "PodList",\n "items": [\n  {\n   "metadata": {"name": "a"}\n  }\n ]\n}[{"kind": "List"}]',
            b"apiVersion: v1\nitems:\n- kind: Pod\n  metadata: {name: a}\nkind: List\n---\nkind: Config\n",
        ],
    ),
    "saved text": Parser(
        saved_text.decode, saved_text.TextError, [b"a\r\nb", "a\nb".encode("utf-16"), "é".encode("utf-8-sig")]
    ),
    "Protobuf": Parser(protobuf.Decoder.load().decode, protobuf.ProtobufError, [protobuf_encoding.encode(POD)]),
    "JSONPath": Parser(
        lambda text: jsonpath.render(text, POD),
        jsonpath_syntax.JsonPathError,
        [
            "{.spec.containers[0:1].name}",
            '{range .spec.containers[*]}{.name}{"\\n"}{end}',
            '{..containers[?(@.name=="c")].args[-1]}',
        ],
    ),
    "Go template": Parser(
        lambda text: go_template.render(text, POD),
        go_template.GoTemplateError,
        [
            '{{range .spec.containers}}{{.name}}{{"\\n"}}{{end}}',
            "{{if .kind}}{{index .spec.containers 0}}{{else}}no{{end}}",
        ],
    ),
    "CEL": Parser(
        cel_parser.parse,
        CompileError,
        ["self.a.all(x, x > 1.5e3) ? 'a\\n\\u00e9' : b\"\\x00\"", "{1u: [0x1f]}[1u][0] == -1"],
    ),
    "a policy's field": Parser(jsonpath_syntax.fault, (), ["spec.validations[0].expression", 'a[?(@.b=="c")]..d[1:2]']),
    "cron": Parser(cron_schedule.problems, (), ["*/5 1-3 1,2 JAN mon", "@every 1h", "CRON_TZ=UTC 0 0 * * ?"]),
    "Accept": Parser(negotiation.negotiate, ApiError, ["application/json;as=Table;v=v1;g=meta.k8s.io;q=0.9, */*"]),
    "path of a request": Parser(
        lambda path: request_info.resolve("GET", path, {}),
        (),
        ["/api/v1/namespaces/a/pods/b/proxy/c", "/apis/a/v1/watch/b"],
    ),
    "indexes of a job": Parser(lambda text: indexes.parse(text, 20), (), ["1,3-5,7"], indexes.show),
    "eviction thresholds": Parser(
        lambda text: eviction.parse_thresholds(options.parse_pairs(text), {}, {}, {}),
        ValueError,
        ["memory.available<100Mi,nodefs.available<10%"],
    ),
    "env file of a pod": Parser(
        lambda text: env_files.value_of(text, "D", 38), env_files.EnvFileError, ["A='b'\n# c\nD='e\nf'\n"]
    ),
    "static pod": Parser(
        lambda text: static_pods.from_manifest(static_pods.checked(go_yaml.load(text), "/a"), "/a", "node", "now"),
        (go_yaml.YamlError, static_pods.InvalidManifest),
        [
            (
                "apiVersion: v1\nkind: Pod\nmetadata:\n name: a\nspec:\n containers:\n - name: c\n   image: x\n"
                "   ports: []\n volumes:\n - name: v\n   hostPath: {path: /v}\n"
            )
        ],
    ),
    "resolv.conf": Parser(network_files.parse_resolv_conf, (), ["nameserver 10.0.0.1\nsearch a b.\noptions ndots:5\n"]),
    "container log": Parser(
        lambda raw: (line := cri_logs.parse(raw)) and line.seconds,
        (),
        [b"2026-01-01T00:00:00.123456789Z stdout F text"],
    ),
    "Corefile": Parser(
        lambda text: corefile.parse_blocks(File("Corefile", text), {}),
        corefile_tokens.CorefileError,
        [".:53 {\n errors\n kubernetes cluster.local {\n  ttl 30\n }\n cache 30\n}\n"],
    ),
    "nginx.conf": Parser(
        lambda text: web_server.parse_nginx(text, "nginx.conf"),
        web_server.ConfigurationError,
        ["server { listen 80; root /a; location = /b { return 200 'ok'; } }"],
    ),
    "unit file": Parser(unit_file.parse, unit_file.UnitFileError, ["[Service]\n# a\nExecStart=/bin/a \\\n  b\n"]),
    "command of a unit": Parser(
        unit_file.parse_exec, unit_file.UnitFileError, ["-@/bin/a a 'b c' \"\\x41\\101\\u00e9\" ; /bin/d \\;"]
    ),
    "time span": Parser(unit_file.parse_time_span, unit_file.UnitFileError, ["1min 30s", "infinity", "1.5"]),
    "environment file": Parser(unit_file.parse_environment_file, (), ["A=\"b c\"\n#d\nE='f'\\\ng\n"]),
    "calendar event": Parser(
        calendar_events.parse, ValueError, ["Mon..Fri *-1,6-01/2 10:00:30", "daily", "*:0/15 UTC"]
    ),
    "time of journalctl": Parser(
        lambda text: journal_text.parse_time(text, NOW, {"h": 3600, "min": 60}),
        journal_text.TimeError,
        ["2026-01-01 10:00:00", "-1h", "5 min ago", "@17"],
    ),
    "priority of journalctl": Parser(journal_text.parse_priority, ValueError, ["err", "0..4"]),
    "image reference": Parser(
        reference.parse, reference.InvalidReference, ["nginx", "a.io:5000/b/c:1.2", f"b@sha256:{'a' * 64}"], str
    ),
    "sources.list": Parser(
        lambda text: sources.read(text, "/a.list"),
        sources.SourcesError,
        ["deb [signed-by=/k arch=amd64] https://a.io:1/core:/v1.34/deb/ /\n# b\n"],
    ),
    "deb822 sources": Parser(
        lambda text: sources.read(text, "/a.sources"),
        sources.SourcesError,
        ["Types: deb\nURIs: https://a.io/b\nSuites: /\nSigned-By: /k\n"],
    ),
    "control file": Parser(control_file.parse, (), ["Package: a\nDescription: b\n c\n\nPackage: d\n"]),
    "Debian version": Parser(debian_version.key, (), ["1:1.34.3~rc1-1.1"]),
    "initial cluster": Parser(
        membership.parse_initial_cluster, ValueError, ["a=https://10.0.0.1:2380,b=http://[::1]:2380"]
    ),
    "Go string": Parser(golang.unquote, ValueError, ['"a\\n\\x00\\u00e9\\101"'], golang.quote),
    "comparison of etcdctl": Parser(
        txn.parse_compare, CommandError, ['mod("a") > "0"', 'value("a") = "b"', 'lease("a") = "1f"']
    ),
    "request of etcdctl": Parser(txn.parse_request, CommandError, ['put a "b c"', "get a --prefix --limit=1"]),
    "HTTP/1.1 answer": Parser(
        answer_of,
        http1.ProtocolError,
        [
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
            b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok",
        ],
    ),
    "HTTP/2 and gRPC": Parser(
        lambda frames: asyncio.run(http2_peer.connected(http2_peer.SETTINGS + frames)),
        (),
        [
            http2_peer.request(1, b"/s/Echo", b"hello")
            + b"\0\0\6\4\0\0\0\0\0\0\4\0\0\1\0"
            + b"\0\0\4\x08\0\0\0\0\0\0\0\1\0"
            + b"\0\0\4\3\0\0\0\0\1\0\0\0\x08"
        ],
    ),
    "SPDY frames": Parser(
        lambda frames: spdy.Connection().feed(frames),
        spdy.ProtocolError,
        [
            spdy_peer.Client().open(1, {"a": "b"}) + struct.pack("!II", 1, 2) + b"hi",
            struct.pack("!HHIIIHHII", 0x8003, 3, 8, 1, 5, 0x8003, 6, 4, 1),
        ],
    ),
    "SPDY headers": Parser(spdy_stream, spdy.ProtocolError, [b"\0\0\0\1\0\0\0\4port\0\0\0\00280"]),
    "WebSocket": Parser(
        websocket_peer.exchange,
        (),
        [websocket_peer._frame(2, b"ab", final=False) + websocket_peer._frame(9, b"") + websocket_peer._frame(0, b"c")],
    ),
    "WAL": Parser(log_of, wal.WalError, [segment()]),
    "bbolt": Parser(with_page, (), [DATABASE[at + 8 : at + 72] for at in range(2 * 4096, len(DATABASE), 4096)]),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", PARSERS)
@pytest.mark.more
# The parser of CEL raises the limit when it first meets a deep expression.
@pytest.mark.filterwarnings("ignore:The recursion limit will not be reset")
def test_a_parser_has_a_value_or_its_own_error_and_reads_what_is_written_for_it(
    name: str, is_long: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    parser = PARSERS[name]
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO()))  # etcdctl's put reads a missing value there.

    def holds(value: Any) -> None:
        if parser.show is not None:
            assert parser.parse(parser.show(value)) == value

    @settings(max_examples=EXAMPLES * (30 if is_long else 1), database=None)
    @given(mangled(parser.samples))
    def tried(given: Any) -> None:
        try:
            value = parser.parse(given)
        except parser.error as error:
            # A ValueError may be the parser's, or one that Python raised inside of it.
            if any(words in str(error) for words in PYTHONS_WORDS):
                raise
            return
        holds(value)

    for sample in parser.samples:
        holds(parser.parse(sample))
    tried()


@given(st.integers(-(10**6), 10**9))
def test_a_duration_is_read_as_it_was_written(milliseconds: int) -> None:
    assert flags.parse_duration(flags.format_duration(milliseconds / 1000)) == pytest.approx(milliseconds / 1000)


@given(st.integers(0, 2**35))
def test_a_time_is_read_as_it_was_written(seconds: int) -> None:
    assert timestamps.parse_time(timestamps.format_time(seconds)) == seconds


@settings(max_examples=40)
@given(
    st.dictionaries(st.text(max_size=5), st.text(max_size=9), min_size=1, max_size=3), st.integers(-(2**63), 2**63 - 1)
)
def test_an_object_is_read_as_it_was_written_in_each_encoding(labels: dict[str, str], number: int) -> None:
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"labels": labels}, "spec": {"activeDeadlineSeconds": number}}
    assert protobuf.Decoder.load().decode(protobuf_encoding.encode(pod)) == pod
    assert codec.decode_yaml(codec.to_yaml(pod).encode()) == pod


@settings(max_examples=25)
@given(st.dictionaries(st.binary(min_size=1, max_size=40), st.builds(bytes, st.integers(0, 9000)), max_size=30))
def test_a_database_is_read_as_it_was_written(items: dict[bytes, bytes]) -> None:
    file = io.BytesIO()
    bbolt.write(file, {b"key": sorted(items.items())})
    assert list(bbolt.Database(file.getvalue()).items(b"key")) == sorted(items.items())
