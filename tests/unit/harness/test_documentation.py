"""What a document shows is looked for in what was printed."""

import pytest

from harness.documents.documentation import Step, missing_line


@pytest.mark.parametrize(
    ("shown", "printed", "missing"),
    [
        (["Ready   9s"], "Ready 12s\n", ""),
        (["Ready   9s"], "Ready 2m5s\n", ""),
        (["controlplane …", "node01 …"], "NAME\ncontrolplane Ready\nnode01 Ready\n", ""),
        (["node01 …", "controlplane …"], "NAME\ncontrolplane Ready\nnode01 Ready\n", "controlplane …"),
        (["no"], 'Error from server (Forbidden): User "system:anonymous" cannot\n', "no"),
        (["no"], "nobody\n", "no"),
    ],
)
def test_a_line_that_is_shown_is_printed_from_its_first_word_on(shown: list[str], printed: str, missing: str) -> None:
    assert missing_line(Step("command", shown), printed) == missing
