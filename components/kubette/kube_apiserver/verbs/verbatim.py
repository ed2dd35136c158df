"""A field that upstream keeps as the client's bytes and compares byte by byte: the `data` of a ControllerRevision.

Go's clients and kubectl write JSON without blanks, and so does every patch when it encodes its result. So a revision
that was sent with blanks (Python's `json.dumps` has them) can be replaced by the same bytes, and never be patched. Only
blanks are told apart here: what earlier releases of this server have stored has none, but may have its keys in any
order, and has to remain patchable.
"""

import json
import re

import orjson

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters import bodies

_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_MEMBER = re.compile(rf"\s*[{{,]\s*({_STRING})\s*:\s*")
_ONE_LINE = str.maketrans("\t\r\n", "   ")  # A watch sends one object per line.


def with_blanks(document: bytes, name: str) -> str:
    """Return the source text of a JSON object's member if it has whitespace outside its strings.

    Return an empty string otherwise, or if the document is not JSON.
    """
    found = ""
    at = 0
    text = document.decode(errors="replace")
    try:
        while member := _MEMBER.match(text, at):
            _, at = json.JSONDecoder().raw_decode(text, member.end())
            if json.loads(member[1]) == name:
                found = text[member.end() : at].translate(_ONE_LINE)
        orjson.loads(found)  # The text is stored unchanged, so orjson must be able to read it.
    except (ValueError, RecursionError):
        return ""
    return found if " " in re.sub(_STRING, "", found) else ""


async def _stored(call: Call) -> str:
    assert call.resource.store is not None
    found = await call.resource.store.find(call.info.namespace, call.info.name)
    return with_blanks(found.data, call.resource.strategy.verbatim) if found is not None else ""


def _unmanaged(obj: Object) -> Object:
    return obj | {"metadata": obj["metadata"] | {"managedFields": None}}


async def note_applied(call: Call, merged: Object, live: Object) -> None:
    """Keep the stored formatting if an apply changes nothing, because such an apply encodes nothing.

    Even an empty list counts as a change here.
    """
    call.spelling = await _stored(call) if _unmanaged(merged) == _unmanaged(live) else ""


async def errors(call: Call, obj: Object, old: Object) -> list[FieldError]:
    """Refuse an update that changes only the field's formatting. The strategy refuses changes to its value.

    Protobuf responses have no whitespace, so a Protobuf client may send the field back without it.
    """
    name = call.resource.strategy.verbatim
    sent_as = call.request.headers.get("Content-Type", "")
    if obj.get(name) != old.get(name) or sent_as.startswith(bodies.PROTOBUF) or call.spelling == await _stored(call):
        return []
    return [field_errors.invalid(name, obj.get(name), field_errors.IMMUTABLE)]


async def for_storage(call: Call, obj: Object, *, is_new: bool) -> Object:
    """Return the object with the verbatim field as its original bytes, unless admission has changed its value."""
    name = call.resource.strategy.verbatim
    text = call.spelling if is_new else await _stored(call)
    return obj | {name: orjson.Fragment(text)} if text and orjson.loads(text) == obj.get(name) else obj
