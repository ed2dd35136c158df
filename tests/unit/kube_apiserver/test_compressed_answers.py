"""Long responses are compressed by one library, and clients unpack them with another."""

import gzip
import random

from aiohttp.test_utils import make_mocked_request

from kubette.kube_apiserver.filters import answer


def test_zlib_unpacks_a_long_response() -> None:
    body = random.Random(1).randbytes(answer.GZIP_FROM_BYTES).hex().encode()
    request = make_mocked_request("GET", "/", {"Accept-Encoding": "gzip"})
    packed = answer.response(answer.Answer(body), request, "id", [], is_compressed=True).body
    assert isinstance(packed, bytes)
    assert len(packed) < len(body)
    assert gzip.decompress(packed) == body
