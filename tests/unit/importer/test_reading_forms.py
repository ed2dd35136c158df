"""Inputs are told apart by their content, in every form in which people save them."""

import bz2
import gzip
import io
import json
import lzma
import os
import stat
import tarfile
import zipfile
from pathlib import Path

import pytest
import zstandard

from harness.samples import cluster_files as files
from harness.samples.cluster_files import as_json, listed, names, node, pod, read, refusal, typed_list
from kubette.importer.reading import inputs, json_text, limits, workers, yaml_text
from kubette.importer.reading.contents import Defect, Source
from kubette.stdx import go_yaml

A = pod("a")
A["metadata"]["annotations"] = {"note": "größer 🙂", "script": "a\n---\n- b\nkind: c\n}\n", "on": "yes"}
B = pod("b")
JSON = as_json(listed(A, B))
YAML = go_yaml.dump(listed(A, B)).encode()
KUBECONFIG = b"apiVersion: v1\nkind: Config\nclusters: []\nusers:\n- name: me\n  user: {token: hush}\n"
NAMESPACED_LISTS = ("Event", "ReplicationController", "Service")


def as_yaml(value: object) -> bytes:
    return go_yaml.dump(value).encode()


def log(name: str, text: bytes) -> bytes:
    title = f"logs for container main of pod shop/{name} ====\n".encode()
    return b"==== START " + title + text + b"==== END " + title


def cluster_info(encode=as_json) -> list[bytes]:
    """Return the parts of a dump, with logs that look like objects, are not text, or lack their last line feed."""
    lists = [typed_list("Node", node("n")), *map(typed_list, NAMESPACED_LISTS), typed_list("Pod", A, B)]
    return [*map(encode, lists), log("a", as_json(pod("fake")) + b"---\n\xff\0{"), log("b", log("a", b"x\n"))]


FORMS = {
    "JSON": JSON,
    "compact JSON": json.dumps(listed(A, B)).encode(),
    "JSON with odd indentation": JSON.replace(b"\n        }", b"\n}"),
    "a typed list": as_json(typed_list("Pod", A, B)),
    "a typed list in YAML": as_yaml(typed_list("Pod", A, B)),
    "a list of lists": as_json(listed(listed(A), typed_list("Pod", B))),
    "a bare list": as_json([A, B]),
    "concatenated JSON": as_json(A) + as_json(B),
    "concatenated JSON in one line": (json.dumps(A) + json.dumps(B)).encode(),
    "JSON lines": f"{json.dumps(A)}\n{json.dumps(B)}\n".encode(),
    "JSON between separators": as_json(A) + b"---\n" + as_json(B),
    "YAML": YAML,
    "indented items": b"apiVersion: v1\nkind: List\nitems:\n  # two\n  " + as_yaml([A, B]).replace(b"\n", b"\n  "),
    "a YAML stream": b"# pods\n---\n" + as_yaml(A) + b"--- # next\n" + as_yaml(B) + b"---\n",
    "a directive": b"%YAML 1.2\n---\n" + YAML,
    "YAML joined by cat": as_yaml(listed(A)) + as_yaml(listed(B)),
    "a byte order mark": b"\xef\xbb\xbf" + JSON,
    "PowerShell's YAML": YAML.decode().replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 without a mark": JSON.decode().encode("utf-16-be"),
    "UTF-32": YAML.decode().encode("utf-32"),
    "UTF-16 without a mark, with an umlaut": f"# Größe\n{YAML.decode()}".encode("utf-16-le"),
    "gzip": gzip.compress(YAML),
    "bzip2": bz2.compress(JSON),
    "xz": lzma.compress(JSON),
    "zstd in two frames": zstandard.compress(JSON[:99]) + zstandard.compress(JSON[99:]),
    "tar.gz": gzip.compress(files.tar({"x/a": as_json(A), "x/b": gzip.compress(as_yaml(B))})),
    "JSON and a comment": JSON + b"# the end\n",
    "a byte order mark between two files": as_json(A) + b"\xef\xbb\xbf" + as_json(B),
    "a zip with a directory": files.zipped({"x/": b"", "x/a": JSON}),
    "a zip in a tar": files.tar({"inner": files.zipped({"a": as_yaml(A), "dir\\b": as_json(B)})}),
}


@pytest.fixture(params=["whole", "item by item"])
def either_way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param != "whole":
        monkeypatch.setattr(json_text, "WHOLE_BYTES_MAX", 700)
        monkeypatch.setattr(yaml_text, "WHOLE_BYTES_MAX", 0)


@pytest.mark.usefixtures("either_way")
@pytest.mark.parametrize("content", FORMS.values(), ids=FORMS)
def test_each_form_gives_the_same_objects(tmp_path: Path, content: bytes) -> None:
    contents = read(tmp_path, content)
    assert list(contents.entries) == [b"/registry/pods/shop/a", b"/registry/pods/shop/b"]
    assert contents.of("pods")[0].object()["metadata"]["annotations"] == A["metadata"]["annotations"]
    assert contents.sources == [Source(str(tmp_path / "input0"), "a dump of objects", 2)]
    assert (contents.notes, contents.left_out, contents.is_whole) == ([], [], False)


@pytest.mark.usefixtures("either_way")
def test_the_items_of_a_list_may_share_an_anchor(tmp_path: Path) -> None:
    text = b"apiVersion: v1\nkind: ConfigMapList\nitems:\n- metadata: {name: a}\n  data: &d {k: v}\n"
    contents = read(tmp_path, text + b"- metadata: {name: b}\n  data: *d\n")
    assert [entry.object()["data"] for entry in contents.of("configmaps")] == [{"k": "v"}] * 2


@pytest.mark.usefixtures("either_way")
@pytest.mark.parametrize("encode", [as_json, as_yaml])
def test_a_custom_resource_may_have_items_of_its_own(tmp_path: Path, encode) -> None:
    cache = files.real("example.com/v1", "Cache", "c", "shop", items=[{"a": "b" * 800}, 2])
    (entry,) = read(tmp_path, encode(cache), as_json(files.definition())).of("caches.example.com")
    assert entry.object()["items"] == cache["items"]


@pytest.mark.parametrize("encode", [as_json, lambda value: b"---\n" + as_yaml(value)], ids=["JSON", "YAML"])
def test_the_logs_of_a_cluster_info_dump_are_ignored(tmp_path: Path, encode) -> None:
    contents = read(tmp_path, b"".join(cluster_info(encode)))
    assert names(contents) == ["a", "b", "n"]
    assert contents.sources[0].description == "a cluster-info dump"


def test_a_directory_is_read_without_its_logs_links_pipes_and_kubeconfigs(tmp_path: Path) -> None:
    top = tmp_path / "dump"
    (top / "shop").mkdir(parents=True)
    for number, part in enumerate(cluster_info()):
        (top / "shop" / str(number)).write_bytes(part)
    (top / "README.md").write_bytes(b"# Notes\n\nApply this:\n\n" + as_yaml(pod("example")))
    (top / "Chart.yaml").write_bytes(b"apiVersion: v2\nname: chart\n")
    (top / "admin.conf").write_bytes(KUBECONFIG)
    (tmp_path / "outside").write_bytes(as_json(pod("outside")))
    (top / "link").symlink_to(tmp_path / "outside")
    os.mkfifo(top / "pipe")
    contents = inputs.read([str(top)])
    assert names(contents) == ["a", "b", "n"]
    assert contents.sources[0].description == "a cluster-info dump"
    assert contents.notes == [
        f"Skipped 4 files without Kubernetes objects in {top}: Chart.yaml, README.md, shop/5 and others.",
        f"Skipped 2 links or devices in {top}: link, pipe.",
        f"Skipped 1 kubeconfig in {top}: admin.conf.",
    ]


def test_a_link_in_an_archive_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "outside").write_bytes(as_json(pod("outside")))
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        link = tarfile.TarInfo("\x1b[2Jlink")
        link.type = tarfile.SYMTYPE
        link.linkname = str(tmp_path / "outside")
        archive.addfile(link)
    contents = read(tmp_path, files.tar({"../a": JSON, "links": file.getvalue()}))
    assert names(contents) == ["a", "b"]
    assert contents.notes == [f"Skipped 1 link or device in {tmp_path}/input0: links/\\x1b[2Jlink."]


def test_a_pipe_is_read() -> None:
    reading, writing = os.pipe()
    with open(reading, "rb"):
        with open(writing, "wb") as pipe:
            pipe.write(files.zipped({"a": JSON}))
        assert names(inputs.read([f"/dev/fd/{reading}"])) == ["a", "b"]


def test_a_velero_backup_gives_each_object_once_in_its_preferred_version(tmp_path: Path) -> None:
    preferred = as_json(files.real("example.com/v1", "Cache", "c", "shop"))
    caches = "resources/caches.example.com"
    archive = {
        "metadata/version": b"1.1.0\n",
        f"{caches}/namespaces/shop/c.json": preferred,
        f"{caches}/v1-preferredversion/namespaces/shop/c.json": preferred,
        f"{caches}/v1alpha1/namespaces/shop/c.json": preferred.replace(b"/v1", b"/v1alpha1"),
        "resources/customresourcedefinitions.apiextensions.k8s.io/cluster/x.json": as_json(files.definition()),
    }
    status = {"phase": "Completed", "progress": {"itemsBackedUp": 2}}
    backup = files.real("velero.io/v1", "Backup", "nightly", "velero", status=status)
    backup["metadata"]["annotations"] = {"velero.io/source-cluster-k8s-gitversion": "v1.34.2"}
    folder = {"nightly.tar.gz": gzip.compress(files.tar(archive)), "velero-backup.json": as_json(backup)}
    contents = read(tmp_path, files.tar(folder))
    assert [entry.object()["apiVersion"] for entry in contents.of("caches.example.com")] == ["example.com/v1"]
    assert (contents.sources[0].description, contents.sources[0].objects) == ("a Velero backup", 2)
    assert (contents.found_release, contents.release_evidence) == ("v1.34.2", "Velero's backup metadata")
    assert (contents.left_out, contents.notes, contents.flaws) == ([], [], [])


def flipped(content: bytes, at: int) -> bytes:
    return content[:at] + bytes([content[at] ^ 0x55]) + content[at + 1 :]


def line_of(content: bytes, part: bytes) -> int:
    return content[: content.index(part)].count(b"\n") + 1


NAME_IN_JSON = b'"name": "b"'
NAME_IN_YAML = b"name: b\n"
TAR = files.tar({"a": as_json(A).ljust(1024), "b": as_json(B)})
ZIP = files.zipped({"a": as_json(A), "b": as_json(B)})
DUMP = cluster_info()
BROKEN = {
    "nothing": (b"", "input0: it is empty"),
    "prose": (b"error: You must be logged in to the server\n", "line 1: it has an error of kubectl"),
    "a picture": (b"\x89PNG\r\n\x1a\n\0\0", "it is not a cluster's database"),
    "an empty list": (as_json(listed()), "there are no Kubernetes objects"),
    "a kubeconfig": (KUBECONFIG, "kubette takes no credentials; docs/copy.md"),
    "cut gzip": (gzip.compress(JSON)[:-4], "its gzip data is cut off"),
    "flipped gzip": (flipped(gzip.compress(JSON), -6), "its gzip data is damaged"),
    "cut bzip2": (bz2.compress(JSON)[:-4], "its bzip2 data is cut off"),
    "cut xz": (lzma.compress(JSON)[:-4], "its xz data is cut off"),
    "cut zstd": (zstandard.compress(JSON)[:-4], "its zstd data is cut off"),
    "cut zip": (files.zipped({"a": JSON})[:-30], "the zip archive is cut off"),
    "a zip whose directory hides a file": (flipped(ZIP, ZIP.index(b"PK\1\2") + 33), "the zip archive is cut off"),
    "a tar cut in a file": (TAR[:900], "the tar archive is cut off"),
    "a tar cut between files": (TAR[:1536], "the tar archive is cut off"),
    "a tar with a damaged header": (flipped(TAR, 1536), "the tar archive is cut off or damaged"),
    "cut JSON": (JSON[:-200], "the JSON is cut off"),
    "JSON cut after an item": (JSON[: JSON.index(b"\n    ]")], "the JSON is cut off"),
    "damaged JSON": (
        JSON.replace(NAME_IN_JSON, b'"name"; "b"'),
        f"line {line_of(JSON, NAME_IN_JSON)}: the JSON is damaged",
    ),
    "cut UTF-16": (YAML.decode().encode("utf-16")[:-1], "invalid UTF-16: truncated data"),
    "YAML cut at a line": (YAML[: YAML.index(b"kind: List")], "the list is cut off"),
    "YAML cut in its kind": (YAML[: YAML.index(b"kind: List") + 8], "the list is cut off"),
    "a cut stream": (as_yaml(A) + b"---\napiVersion: v1\ndata: {}\n", "an object is cut off"),
    "damaged YAML": (
        YAML.replace(NAME_IN_YAML, b"name: b: c\n"),
        f"line {line_of(YAML, NAME_IN_YAML)}: the YAML is cut off or damaged: mapping",
    ),
    "objects without a separator": (as_yaml(A) + b"kind: Pod\n", "two objects need a line `---`"),
    "a dump cut between lists": (b"".join(DUMP[:3]), "its last namespace has no list of pods"),
    "a dump cut between logs": (b"".join(DUMP[:-1]), "the logs of its last pods are missing"),
    "a dump cut in a log": (b"".join(DUMP)[:-70], "cut off in the log"),
    "an archive of one cut file": (files.tar({"b": JSON[:-9]}), "input0/b: the JSON is cut off"),
    "PowerShell's binary": (gzip.compress(JSON).decode("cp437").encode("utf-16"), "PowerShell's `>`"),
    "deep JSON": (b'{"kind": ' + b"[" * 5000 + b"]" * 5000 + b"}", "the JSON is damaged"),
    "one value": (b"7", "it is not a cluster's database"),
    "an archive of nothing useful": (files.tar({"a": b"Hello"}), "it holds no database"),
    "nothing but invalid objects": (as_json(pod("a/b")), "none of the objects can be used; pods shop/a/b"),
    "a zip with a password": (ZIP.replace(b"\x14\0\0\0\x08", b"\x14\0\1\0\x08"), "protected by a password"),
    "a zip with bzip2": (ZIP.replace(b"\x14\0\0\0\x08", b"\x14\0\0\0\x0c"), "is not deflate"),
    "deep YAML": (b"kind: " + b"[" * 5000 + b"]" * 5000, "beyond a limit: exceeded max"),
}


@pytest.mark.usefixtures("either_way")
@pytest.mark.parametrize(("content", "cause"), BROKEN.values(), ids=BROKEN)
def test_a_broken_input_is_refused_with_its_cause(tmp_path: Path, content: bytes, cause: str) -> None:
    assert cause in refusal(tmp_path, content)


UNREADABLE = {
    "utf-16": (YAML.decode().encode("utf-16")[:-1], "line "),
    "dump": (b"".join(DUMP)[:-70], "the dump is cut off"),
    "cut": (JSON[:-9], "the JSON is cut off"),
    "packed": (gzip.compress(JSON)[:-4], "its gzip data is cut off"),
    "empty.yaml": (b"", "it is empty"),
    "zeroed.json": (bytes(99), "it is damaged"),
    "forbidden.json": (b"Error from server (Forbidden): no\n", "line 1: it has an error of kubectl"),
}


@pytest.mark.parametrize("name", UNREADABLE)
def test_one_unreadable_file_leaves_the_rest_of_a_bundle_usable(tmp_path: Path, name: str) -> None:
    content, cause = UNREADABLE[name]
    contents = read(tmp_path, files.tar({name: content, "a": JSON}))
    (flaw,) = contents.flaws
    assert (names(contents), flaw.defect, flaw.hides_objects) == (["a", "b"], Defect.UNREADABLE_FILE, True)
    assert f"input0/{name}: {cause}" in flaw.cause


MESSAGES = (
    b"Warning: v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice\n"
    b"\x1b[33;1mWarning:\x1b[0m v1 ComponentStatus is deprecated in v1.19+\n"
    b"W0102 03:04:05.678901   12345 warnings.go:70] unknown field\n"
)


@pytest.mark.parametrize("dump", [JSON, YAML], ids=["JSON", "YAML"])
def test_kubectls_warnings_are_skipped_and_its_errors_are_not(tmp_path: Path, dump: bytes) -> None:
    through_ssh = (MESSAGES + dump + b"Connection to server1 closed.\n").replace(b"\n", b"\r\n")
    for content in (through_ssh, files.tar({"dump": through_ssh})):
        contents = read(tmp_path, content)
        assert (names(contents), contents.flaws, contents.notes) == (["a", "b"], [], [])
    (flaw,) = read(tmp_path, MESSAGES + b"Error from server (Forbidden): no\n" + dump).flaws
    assert (flaw.defect, "line 4 is an error" in flaw.cause) == (Defect.PARTIAL_DUMP, True)


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(inputs.InputError, match=f"^cannot read {tmp_path}/x: no such file or directory$"):
        inputs.read([f"{tmp_path}/x"])


@pytest.mark.parametrize("value", ["*hush", "!!int hush", "{[hush]: 1}", '"hush'])
def test_an_error_does_not_quote_the_text(tmp_path: Path, value: str) -> None:
    text = f"apiVersion: v1\nkind: Secret\nmetadata: {{name: a}}\nstringData:\n  word: {value}\n"
    assert "hush" not in refusal(tmp_path, text.encode())


@pytest.mark.parametrize(
    ("limit", "value", "content", "cause"),
    [
        ("INPUT_BYTES_MAX", 1024, JSON, "it is larger than the limit of 1 KiB"),
        ("UNPACKED_BYTES_MAX", 1 << 20, gzip.compress(b" " * (2 << 20)), "unpack to more than the limit of 1 MiB"),
        ("UNPACKED_BYTES_MAX", 2048, files.zipped({"a": JSON, "b": JSON}), "unpack to more than the limit of 2 KiB"),
        ("NESTING_MAX", 1, gzip.compress(TAR), "packed more than the limit of 1 times"),
        ("FILES_MAX", 1, TAR, "more than the limit of 1 files"),
        ("OBJECTS_MAX", 1, JSON, "more than the limit of 1 objects"),
        ("OBJECT_BYTES_MAX", 256, YAML, "an object is larger than the limit of 256 bytes"),
        ("OBJECT_BYTES_MAX", 256, JSON.replace(b"\n", b"") * 2, "an object is larger than the limit of 256 bytes"),
        ("UNPACKED_BYTES_MAX", 15 << 10, files.tar({"a": gzip.compress(TAR)}), "archives are larger"),
        ("UNPACKED_BYTES_MAX", 1024, b"a: &a " + b"x" * 600 + b"\nb: *a\n", "expand to more than the limit of 1 KiB"),
        ("UNPACKED_BYTES_MAX", 1 << 20, gzip.compress(bytes(3 << 20)), "unpack to more than the limit of 1 MiB"),
        ("OBJECTS_MAX", 2, files.tar({"a": JSON, "b": as_json(node("n"))}), "more than the limit of 2 objects"),
    ],
    ids=[
        *("input", "gzip", "sum", "nesting", "files", "objects", "object"),
        *("object in JSON", "archives", "aliases", "binary", "objects of a member"),
    ],
)
def test_each_limit_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, value: int, content: bytes, cause: str
) -> None:
    monkeypatch.setattr(limits, limit, value)
    assert cause in refusal(tmp_path, content)


def test_aliases_cannot_blow_up_a_small_file(tmp_path: Path) -> None:
    text = f"a: &a {'x' * 500}\nb: &b [{'*a,' * 20}]\nc: [{'*b,' * 20}]\n"
    assert "excessive aliasing" in refusal(tmp_path, text.encode())


@pytest.fixture
def with_workers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1, 2})
    monkeypatch.setattr(workers, "ITEMS_PER_WORKER_MIN", 1)
    monkeypatch.setattr(workers, "BATCH_ITEMS", 2)
    monkeypatch.setattr(yaml_text, "WHOLE_BYTES_MAX", 0)


@pytest.mark.usefixtures("with_workers")
def test_workers_keep_the_order_and_report_errors(tmp_path: Path) -> None:
    assert len(set(workers.mapped(lambda _: os.getpid(), range(9))) - {os.getpid()}) == 3
    text = as_yaml(listed(*[pod(f"p{number}") for number in range(9)]))
    assert [entry.name for entry in read(tmp_path, text).of("pods")] == [f"p{number}" for number in range(9)]
    assert "the YAML is cut off or damaged" in refusal(tmp_path, text.replace(b"name: p7", b"name: [p7"))


@pytest.mark.usefixtures("with_workers")
def test_a_worker_that_dies_is_an_error() -> None:
    with pytest.raises(inputs.InputError, match="a worker process was killed"):
        list(workers.mapped(os._exit, [1, 1, 1]))


UNRELATED = {
    "empty": b"",
    "._a.json": b"\0\5\x16\7",
    "log.txt": b'{"level": "info"}\n{"level": ',
    "errors.txt": b'{"level": "info"}\nerror: no such pod\n',
    "notes.txt": b"title: [\n",
    "utf-16.txt": "Größe".encode("utf-16")[:-1],
}


def test_a_damaged_file_that_never_had_objects_is_no_flaw(tmp_path: Path) -> None:
    contents = read(tmp_path, files.tar({**UNRELATED, "a": JSON}))
    assert (names(contents), contents.flaws) == (["a", "b"], [])


def test_a_link_that_is_named_like_a_dump_is_a_flaw(tmp_path: Path) -> None:
    file = io.BytesIO(files.zipped({"a": JSON}))
    with zipfile.ZipFile(file, "a") as archive:
        link = zipfile.ZipInfo("b.json")
        link.external_attr = stat.S_IFLNK << 16
        archive.writestr(link, "elsewhere")
    (flaw,) = read(tmp_path, file.getvalue()).flaws
    assert "b.json: it is a link or a device" in flaw.cause


def test_keys_and_kubeconfigs_in_a_list_are_never_objects(tmp_path: Path) -> None:
    keys = json.loads(files.encryption_configuration("aescbc"))
    contents = read(tmp_path, as_json(listed(A, keys)))
    assert (names(contents), contents.left_out, len(contents.encryption_configurations)) == (["a"], [], 1)
    assert "takes no credentials" in refusal(tmp_path, JSON + as_json({"clusters": [], "users": []}))


def test_an_object_without_a_name_is_not_skipped_like_another_document(tmp_path: Path) -> None:
    generated = {"apiVersion": "example.com/v1", "kind": "Run", "metadata": {"generateName": "run-"}}
    others = [{"apiVersion": "example.com/v1", "kind": "Options", "metadata": {}}, {"metadata": {"name": "x"}}]
    documents = [A, {"apiVersion": "v1", "kind": "Secret"}, generated, *others]
    contents = read(tmp_path, b"".join(map(as_json, documents)))
    assert [one.resource for one in contents.left_out] == ["secrets", "runs.example.com"]
    assert contents.notes == [f"Skipped 2 documents that are not objects in {tmp_path}/input0."]


def test_a_cluster_info_dump_may_have_lost_its_logs_or_quote_one(tmp_path: Path) -> None:
    quoting = pod("c")
    quoting["metadata"]["annotations"] = {"note": "==== START logs for container main of pod shop/c ===="}
    assert names(read(tmp_path, b"".join(DUMP[:-3]) + as_json(typed_list("Pod", quoting)))) == ["c", "n"]


def test_a_long_text_in_one_line_is_not_taken_for_a_cut(tmp_path: Path) -> None:
    data = {"a": "x" * 20_000}
    text = json.dumps(listed(files.real("v1", "ConfigMap", "c", "shop", data=data))) + json.dumps(A)
    assert read(tmp_path, text.encode()).of("configmaps")[0].object()["data"] == data


def test_a_long_list_in_yaml_may_exceed_the_limit_of_one_object(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(yaml_text, "WHOLE_BYTES_MAX", 0)
    monkeypatch.setattr(limits, "OBJECT_BYTES_MAX", len(YAML) - 1)
    assert names(read(tmp_path, YAML)) == ["a", "b"]
    assert f"line {line_of(YAML, b'kind: List')}: " in refusal(tmp_path, YAML.replace(b"kind: List", b"kind: List: a"))
