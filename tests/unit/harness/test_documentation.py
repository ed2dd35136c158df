"""How a document's commands and output are read, and the rules for documents that need no cluster."""

import os
import re

import pytest

from harness.documents.documentation import (
    ROOT,
    Step,
    blocks,
    documents,
    mentioned,
    missing_line,
    steps,
    steps_of_block,
    typed_lines,
    untyped,
)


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


def test_a_line_with_a_machines_prompt_is_typed_through_the_last_login() -> None:
    block = "$ kubette ssh node01\nroot@node01:~# echo $HOME\n/root\n$ date\n"
    _, on_machine, on_host = steps_of_block(block)
    assert on_machine.on_host == "kubette ssh node01 -- 'echo $HOME'"
    assert on_machine.output == ["/root"]
    assert on_host.on_host == "date"


def test_a_comment_belongs_to_the_command_below_it() -> None:
    shows, fails = steps_of_block("$ cat unit\n# A line of it\n[Unit]\n# This gives exit code 3.\n$ exit 3\n")
    assert (shows.output, shows.exit_code) == (["# A line of it", "[Unit]"], 0)
    assert fails.exit_code == 3


NOT_ON_A_MAC = {
    r"\s#": "zsh takes no comments at its prompt",
    r"(?<!\$)[?\[]\S": "zsh refuses a pattern that matches no file, so quote it",
    r"\bsed -i\s": "the sed of macOS needs a suffix, as in -i.bak",
    r"(^|[&|;(] ?)(timeout |sha256sum|date -d|stat -c|grep -P|base64 -w|head -n -)": "macOS lacks this",
}


def test_every_command_on_the_host_can_be_pasted_on_a_mac() -> None:
    for document in documents():
        lines = [step.command.splitlines()[0] for step in steps(document) if not step.login]
        for language, text in blocks(document):
            lines += text.splitlines() if language == "sh" else []
        for line in lines:
            unquoted = re.sub(r"""'[^']*'|"[^"]*\"""", "text", line)
            for pattern, reason in NOT_ON_A_MAC.items():
                assert not re.search(pattern, unquoted), f"{document}: {line}: {reason}"


def test_no_command_hides_in_a_block_that_is_not_typed() -> None:
    for document in documents():
        for language, text in blocks(document):
            typed = [line for line in text.splitlines() if re.match(r"(\$ |kubette |kubectl |scripts/|etcdctl )", line)]
            assert language == "console" or not typed, f"{document}: {typed}"


def test_every_command_in_a_sentence_or_a_table_is_typed_in_some_block() -> None:
    typed = typed_lines(step.command for document in documents() for step in steps(document))
    assert not {
        f"{document}: {form}"
        for document in documents()
        if document != "docs/figures.md"  # The benchmarks type what it names.
        for usage in mentioned(document)
        for form in untyped(usage, typed)
    }


def test_the_contents_say_what_every_page_is_for() -> None:
    contents = (ROOT / "docs/README.md").read_text()
    links = re.findall(r"^- \[[^]]+\]\(([^)]+)\): \w.*\.$", contents, re.MULTILINE)
    listed = [os.path.normpath(f"docs/{link}") for link in links]
    assert sorted([*listed, "README.md", "docs/README.md"]) == documents()


def test_what_documents_name_is_there() -> None:
    for document in documents():
        text = (ROOT / document).read_text()
        for path in re.findall(r"(?<![\w/.~])((?:scripts|systemd|manifests|tests|components|\.ci)/[\w./-]*\w)", text):
            assert (ROOT / path).exists(), f"{document}: {path}"
