"""Failures of the system and of HTTP read as Go's do."""

import asyncio
import socket

import aiohttp
import pytest

from kubette.component_base import error_text
from kubette.component_base.run import StartupError


def test_a_missing_file_is_named_without_pythons_error_number(tmp_path):
    with pytest.raises(FileNotFoundError) as raised:
        (tmp_path / "absent").read_text()
    assert error_text.describe(raised.value) == f"{tmp_path}/absent: no such file or directory"
    assert "load: no such file or directory" in error_text.describe(StartupError(f"cannot load: {raised.value}"))


async def test_a_refused_connection_names_its_cause():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        with pytest.raises(ConnectionRefusedError) as plain:
            await asyncio.open_connection("127.0.0.1", port)
        async with aiohttp.ClientSession() as session:
            with pytest.raises(aiohttp.ClientError) as of_http:
                await session.get(f"http://127.0.0.1:{port}/")
    assert error_text.describe(plain.value) == "connection refused"
    assert error_text.describe(of_http.value) == f"dial tcp 127.0.0.1:{port}: connect: connection refused"


def test_an_error_class_of_ours_is_no_bug_whatever_it_derives_from():
    class UnknownKindError(LookupError):
        pass

    assert error_text.is_bug(KeyError("uid"))
    assert not error_text.is_bug(UnknownKindError("no such kind"))


def test_what_another_program_left_out_is_named():
    assert error_text.of_document(KeyError("kind")) == 'the field "kind" is missing'
    assert error_text.of_document(TypeError("'int' object is not iterable")) == "a field has the wrong type"
