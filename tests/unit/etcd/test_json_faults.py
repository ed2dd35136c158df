"""What the JSON gateway says of a body that is not what it should be."""

import json
from typing import Any

import pytest

from kubette.etcd.services.json_gateway import _Codec
from kubette.etcd_api.errors import RpcError


@pytest.mark.parametrize(
    ("body", "said"),
    [
        (b'{"key":', "unexpected EOF"),
        (b'{"key":"YQ', "unexpected EOF"),
        (b'{"key":\n nonsense}', "proto: syntax error (line 2:2): invalid value nonsense"),
        (b'{"key":"YQ=="} {', "proto: syntax error (line 1:16): invalid value {"),
    ],
)
def test_what_is_no_json_is_told_so(body: bytes, said: str) -> None:
    with pytest.raises(RpcError) as caught:
        _Codec("etcdserverpb.KV/Range").decode(body)
    assert caught.value.message == said


@pytest.mark.parametrize(
    ("method", "document", "said"),
    [
        ("Range", {"key": 5}, "proto: invalid value for bytes field key: 5"),
        ("Range", {"key": "YQ==", "range_end": "a b"}, 'proto: invalid value for bytes field rangeEnd: "a b"'),
        ("Put", {"lease": "x"}, 'proto: invalid value for int64 field lease: "x"'),
        ("Put", {"prevKv": "true"}, 'proto: invalid value for bool field prevKv: "true"'),
        (
            "Txn",
            {"success": [{}, {"requestRange": {"limit": True}}]},
            "proto: invalid value for int64 field limit: true",
        ),
        ("Txn", {"success": "x"}, 'proto: syntax error: unexpected token "x"'),
        ("Txn", {"success": [5]}, "proto: syntax error: unexpected token 5"),
        ("Range", [], "proto: syntax error: unexpected token []"),
        (
            "Txn",
            {"success": [{"requestRange": {}, "requestPut": {}}]},
            'proto: error parsing {"requestRange": {}, "requestPut": {}}: a oneof is already set',
        ),
    ],
)
def test_the_first_wrong_value_is_named(method: str, document: Any, said: str) -> None:
    with pytest.raises(RpcError) as caught:
        _Codec(f"etcdserverpb.KV/{method}").decode(json.dumps(document).encode())
    assert caught.value.message == said
