"""Exported logs lose their credentials, and nothing else."""

import base64
import json
import urllib.parse

import pytest

from kubette.tools import redaction
from kubette.tools.log_export.secret_values import SecretValues

KEY = "0123456789abcdef" * 4
PASSWORD = 'op"en s&säme/0123456789'


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("join --token abcdef.0123456789abcdef --x\n", "join --token [redacted] --x\n"),
        (f"Using certificate key:\n{KEY}\n", "Using certificate key:\n[redacted]\n"),
        (f"--control-plane --certificate-key {KEY}\n", "--control-plane --certificate-key [redacted]\n"),
        ('map[Authorization:["Basic bWU6eA=="]] ok\n', 'map[Authorization:["Basic [redacted]"]] ok\n'),
        ("client-key-data: LS0tLS1CRUdJTiBSU0E=\n", "client-key-data: [redacted]\n"),
        ('key="-----BEGIN PRIVATE KEY-----\\nMIIE\\n-----END PRIVATE KEY-----"\nnext\n', 'key="[redacted]\nnext\n'),
        (
            "F -----BEGIN EC PRIVATE KEY-----\nF MHcC+/=\nF -----END EC PRIVATE KEY-----\nF next\n",
            "F [redacted]\nF [redacted]\nF -----END EC PRIVATE KEY-----\nF next\n",
        ),
        (f"event node01.17a2b3c4d5e6f7a8 of {KEY}\n", f"event node01.17a2b3c4d5e6f7a8 of {KEY}\n"),
    ],
)
def test_credentials_are_replaced(log: str, expected: str) -> None:
    lines = log.encode().splitlines(keepends=True)
    assert b"".join(redaction.redacted(lines)).decode() == expected


def hidden(text: str, **values: str) -> str:
    known = SecretValues()
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    known.add({"metadata": {"namespace": "shop", "name": "postgres-login"}, "data": data})
    return known.mask().hide(text)


@pytest.mark.parametrize(
    "spelling",
    [
        PASSWORD,
        json.dumps(PASSWORD)[1:-1],
        json.dumps(json.dumps(PASSWORD)[1:-1])[1:-1],
        urllib.parse.quote_plus(PASSWORD),
        PASSWORD.encode().hex(),
        " ".join(map(str, PASSWORD.encode())),
        base64.b64encode(PASSWORD.encode()).decode(),
    ],
)
def test_a_secrets_value_is_hidden_in_each_spelling(spelling: str) -> None:
    assert hidden(f"<{spelling}>", password=PASSWORD) == "<[redacted]>"


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
def test_a_value_is_hidden_inside_a_longer_text_in_base64(user: str) -> None:
    before, _, after = hidden(base64.b64encode(f"{user}:{PASSWORD}!".encode()).decode(), key=PASSWORD).partition(
        "[redacted]"
    )
    assert len(before) <= 6
    assert len(after) <= 5


def test_the_parts_of_a_value_and_the_fragments_of_one_that_was_cut_are_hidden() -> None:
    values = {
        "url": "db://me:in-the-url@db",
        "file": "user = me\npassword = in-a-file\nits third line",
        "key": PASSWORD,
    }
    text = f"in-the-url, in-a-file, its third line, {PASSWORD[:12]}…, …{PASSWORD[5:]}, waiting..."
    assert hidden(text, **values) == "[redacted], [redacted], [redacted], [redacted]…, …[redacted], waiting..."


def test_short_values_and_parts_of_names_stay() -> None:
    text = "postgres-0 listens on 5432, and wants a password"
    assert hidden(text, user="postgres", port="5432", password="password") == text
