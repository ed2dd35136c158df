"""Finds the objects, encryption configurations and kubeconfigs in one text file."""

import codecs
import functools
import json
import re
from dataclasses import dataclass, field

import orjson

from kubette.api.kinds import KINDS
from kubette.importer.reading import cluster_info, documents, json_text, kubectl_output, limits, yaml_text
from kubette.importer.reading.documents import Count, Document, TextError
from kubette.importer.reading.errors import unreadable
from kubette.importer.reading.raw import Dumped
from kubette.importer.reading.unpacking import File
from kubette.stdx import saved_text

_BUILT_IN = frozenset((kind.api_version, kind.kind) for kind in KINDS)
_ENCRYPTION_KINDS = ("EncryptionConfiguration", "EncryptionConfig")
_API_VERSION = re.compile(r"([a-z0-9.-]+/)?v\d+((alpha|beta)\d+)?")
_JSON_START = re.compile(rb'\s*(\{\s*("|\}|\Z)|\[\s*(\{\s*"|\]))')
_OBJECT_IN_JSON = re.compile(rb'[\s\[]*\{\s*"(apiVersion|kind|metadata|items)"')
_YAML_START = re.compile(rb"(?:[ \t]*(?:#.*)?\n)*+(---|%YAML|(- )?[A-Za-z-]+:\s)")
_OBJECT_IN_YAML = re.compile(rb"^(- )?(apiVersion|kind):", re.MULTILINE)
_DATA_SUFFIX = re.compile(r"\.(json|ya?ml)(\.(gz|bz2|xz|zst))?\Z", re.IGNORECASE)


@dataclass(slots=True)
class Dump:
    """What a text file holds."""

    objects: list[Dumped] = field(default_factory=list, repr=False)
    encryption_configurations: list[object] = field(default_factory=list, repr=False)
    has_kubeconfig: bool = False
    list_kinds: set[str] = field(default_factory=set)  # Even an empty list shows that the file is a dump.
    listed: list[str] = field(default_factory=list)  # the resources that the guide's command says it has listed
    omission: str = ""  # what in the file shows that it is partial
    other_documents: int = 0

    @property
    def is_from_server(self) -> bool:
        """Return whether an API server has said this. Every object that it has ever accepted has a uid."""
        if self.objects:
            return any(one.uid for one in self.objects)
        return bool(self.list_kinds or self.listed or self.omission)


def has_data_suffix(name: str) -> bool:
    """Return whether a name promises YAML or JSON. That only decides whether an unreadable file is an error."""
    return bool(_DATA_SUFFIX.search(name)) and "/._" not in name  # macOS adds such files to archives.


def read(file: File, budget: limits.Budget) -> Dump:
    """Read a text file. An unrelated file in a directory or an archive holds nothing. Raises InputError."""
    must_parse = not file.is_member or has_data_suffix(file.name)
    if must_parse and not file.content:
        raise unreadable(file.name, "it is empty")
    try:
        text = _utf8(file.content)
    except saved_text.TextError as error:
        if must_parse or _looks_like_objects(saved_text.decode_leniently(file.content).encode(), 0):
            raise unreadable(file.name, str(error)) from None
        return Dump()
    start = kubectl_output.start_of_dump(text)
    must_parse = must_parse or _looks_like_objects(text, start)
    if not must_parse and not _JSON_START.match(text, start):
        return Dump()
    try:
        text, last_logged_pod = cluster_info.without_logs(text)
        text, failed_line = kubectl_output.without_messages(text)
        found = _documents(text, functools.partial(budget.add_object, file.name))
        dump = _sorted_out(found, last_logged_pod)
    except TextError as error:
        if must_parse:
            raise unreadable(file.name, str(error)) from None
        return Dump()
    if failed_line and must_parse and not dump.objects:
        raise unreadable(file.name, f"line {failed_line}: it has an error of kubectl in place of objects")
    if failed_line and must_parse:  # Otherwise the file is a log.
        dump.omission = f"line {failed_line} is an error of kubectl"
    return dump


def _utf8(content: bytes) -> bytes:
    """Convert to UTF-8 with line feeds. Invalid UTF-8 stays as it is, because it may belong to a log."""
    if json.detect_encoding(content) == "utf-8" and b"\r" not in content and codecs.BOM_UTF8 not in content:
        return content  # A dump can be too large to copy twice.
    return saved_text.decode(content, "surrogateescape").encode(errors="surrogateescape")


def _looks_like_objects(text: bytes, start: int) -> bool:
    if _OBJECT_IN_JSON.match(text, start):
        return True
    return bool(_YAML_START.match(text, start) and _OBJECT_IN_YAML.search(text))


def _documents(text: bytes, count: Count) -> list[Document]:
    # YAML may begin like JSON, and then go on with `---` or a comment.
    if _JSON_START.match(text) and b"\n---" not in text and b"\n#" not in text:
        return list(json_text.read(text, count))
    return list(yaml_text.read(text, count))


def _sorted_out(found: list[Document], last_logged_pod: str) -> Dump:
    dump = Dump()
    for document in found:
        if document.items is None:
            _add(dump, document.head)
        else:
            _add_list(dump, document.head, document.items)
    cluster_info.check_whole(found, last_logged_pod)
    return dump


def _add_list(dump: Dump, head: Dumped, items: list[Dumped]) -> None:
    if not head.kind.endswith("List"):
        if head.api_version:  # kubectl sorts the keys of YAML, so the kind follows the items.
            raise TextError("the list is cut off: its `kind`, which follows the items, is missing")
        for item in items:  # This is a bare list, as `jq .items` prints it.
            _add(dump, item)
        return
    dump.list_kinds.add(head.kind)
    metadata = orjson.loads(head.value).get("metadata")
    if isinstance(metadata, dict) and metadata.get("continue"):
        dump.omission = "a list has only its first page"
    kind = head.kind.removesuffix("List")
    for item in items:
        if item.kind.endswith("List") and not item.name:  # orjson's limit on nesting ends this recursion.
            inner = documents.document_of(orjson.loads(item.value))
            _add_list(dump, inner.head, inner.items or [])
        elif item.kind in (*_ENCRYPTION_KINDS, "Config") and not item.name:
            _add(dump, item)
        else:
            dump.objects.append(item._replace(api_version=item.api_version or head.api_version, kind=item.kind or kind))


def _add(dump: Dump, one: Dumped) -> None:
    if one.kind in _ENCRYPTION_KINDS and one.api_version in ("v1", "apiserver.config.k8s.io/v1", ""):
        dump.encryption_configurations.append(orjson.loads(one.value))
        return
    if (one.kind and one.name) or (one.api_version, one.kind) in _BUILT_IN:
        dump.objects.append(one)
        return
    fields = orjson.loads(one.value)
    if not isinstance(fields, dict):
        dump.other_documents += 1
    elif (one.api_version, one.kind) == ("v1", "Config") or {"clusters", "users"} <= fields.keys():
        dump.has_kubeconfig = True
    elif fields.keys() == {"listed", "exitCode"}:
        if fields["exitCode"] == 0:
            dump.listed += str(fields["listed"]).split(",")
        else:
            dump.omission = "kubectl has failed while it listed the objects"
    elif one.kind.endswith("List") and one.api_version:
        dump.list_kinds.add(one.kind)  # Some encoders leave out empty items.
    elif not one.kind and _API_VERSION.fullmatch(one.api_version) and "name" not in fields:  # Chart.yaml has a name.
        raise TextError("an object is cut off or damaged: it has an `apiVersion`, but no `kind`")
    elif one.kind and isinstance(fields.get("metadata"), dict) and "generateName" in fields["metadata"]:
        dump.objects.append(one)
    else:
        dump.other_documents += 1
