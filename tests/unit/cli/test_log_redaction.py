"""Exported logs lose their credentials, and nothing else."""

import pytest

from kubette.tools.log_export import redaction

KEY = "0123456789abcdef" * 4


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("join --token abcdef.0123456789abcdef --x\n", "join --token [redacted] --x\n"),
        (f"Using certificate key:\n{KEY}\n", "Using certificate key:\n[redacted]\n"),
        (f"--control-plane --certificate-key {KEY}\n", "--control-plane --certificate-key [redacted]\n"),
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
