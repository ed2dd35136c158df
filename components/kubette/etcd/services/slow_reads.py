"""Pure: formats upstream's log line about a read that took too long."""

from typing import Any

from google.protobuf import text_encoding

from kubette.component_base.cli.flags import format_duration
from kubette.etcd_api import rpc_pb2 as pb

MESSAGE = "apply request took too long"


def fields(request: pb.RangeRequest, answer: bytes | None, took_s: float, expected_s: float) -> dict[str, str]:
    """Return the fields of the log line for a slow read. `answer` is None if the read failed."""
    told = (
        ""
        if answer is None
        else f"range_response_count:{len(pb.RangeResponse.FromString(answer).kvs)} size:{len(answer)}"
    )
    times = {"took": format_duration(took_s), "expected_duration": format_duration(expected_s)}
    return {**times, "prefix": "read-only range ", "request": _in_gos_words(request), "response": told}


def _in_gos_words(request: pb.RangeRequest) -> str:
    return "".join(f"{field.name}:{_value(field, value)} " for field, value in request.ListFields())


def _value(field: Any, value: Any) -> str:
    if field.enum_type is not None:
        return str(field.enum_type.values_by_number[value].name)
    if isinstance(value, bytes):
        return '"' + text_encoding.CEscape(value, as_utf8=False).replace("\\'", "'") + '"'
    return str(value).lower()
