"""Text is the same text in any Unicode encoding, with any line ends, and it controls neither a terminal nor a shell."""

import pickle
import subprocess

import pytest

from harness.samples import spellings
from kubette.stdx import saved_text, shell_quoting
from kubette.stdx.printable import multiline, prefixed, printable

TEXT = "name: Grüße\n\nsize: 3 µm\n"


@pytest.mark.parametrize(
    "how",
    [
        "byte order mark",
        "UTF-16, little end first",
        "UTF-16, big end first",
        "UTF-16 without a mark",
        "Windows line ends",
    ],
)
def test_the_text_is_the_same_however_it_was_saved(how: str) -> None:
    assert saved_text.decode(spellings.of_text(TEXT)[how]) == TEXT


def test_files_put_together_have_no_marks_inside() -> None:
    part = b"\xef\xbb\xbfa\r\n"
    assert saved_text.decode(part + part) == "a\na\n"
    assert saved_text.decode(b"") == ""
    assert saved_text.decode(b"a\rb\r") == "a\nb\n"  # an old Mac's


def test_what_is_in_no_unicode_encoding_is_named_by_its_line() -> None:
    with pytest.raises(saved_text.TextError, match=r"^line 2: invalid UTF-8: byte 0xe9$"):
        saved_text.decode("a: 1\nb: café\n".encode("latin-1"))
    with pytest.raises(saved_text.TextError, match=r"^line 1: invalid UTF-16: truncated data$"):
        saved_text.decode(b"\xff\xfea\x00b")


def test_what_must_be_read_is_read_with_a_mark_in_place_of_a_strange_letter() -> None:
    assert saved_text.decode_leniently("a: caf\u00e9\n".encode("latin-1")) == "a: caf\ufffd\n"
    assert saved_text.decode_leniently(b"\xff\xfea\x00") == "a"
    assert saved_text.decode_leniently(b"\xff\xfea\x00b", "surrogateescape") == "a\ufffd"
    assert saved_text.decode_leniently(b"\xef\xbb\xbfa\xe9", "surrogateescape") == "a\udce9"


def test_printable_text_cannot_control_a_terminal() -> None:
    assert printable("a\x1b[2K\rb\x9b1A\n\t\u202ec\u200b\udc80") == r"a\x1b[2K\rb\x9b1A\n\t\u202ec\u200b\udc80"
    assert printable("Grüße", "日本\u3000語") == "Grüße\n日本\u3000語"
    assert multiline("\x1b[31mGrüße\x1b[0m\r\n\t日本\x1b[2J\n") == "Grüße\n\t日本\\x1b[2J\n"


def test_different_control_characters_look_different() -> None:
    names = [f"a{chr(code)}b" for code in range(0x3000)]
    assert len(set(map(printable, names))) == len(names)


def test_only_the_line_feeds_of_a_joined_text_survive_also_in_an_error() -> None:
    report = printable("first", "a\nb")
    assert printable("title", report) == "title\nfirst\na\\nb"
    assert printable(f"forgotten: {report}") == r"forgotten: first\na\nb"
    error = pickle.loads(pickle.dumps(ValueError(report)))
    assert prefixed("error: ", str(error)) == "error: first\na\\nb"
    assert type(report.plain()) is str


def test_each_word_of_a_printed_command_reaches_its_program_whole() -> None:
    words = ["a;echo b", "$(echo c) `echo d`", "it's", "", "~", "*", "e\nf\x1b[2K'\\\u202e1", "Grüße"]
    line = shell_quoting.command(r"printf '%s\0'", *words)
    assert line.isprintable()
    assert subprocess.check_output(["bash", "-c", line]).decode().split("\0") == [*words, ""]


def test_a_name_does_not_become_a_flag() -> None:
    assert shell_quoting.command("kubectl edit role", "a", flags=["-n", "b"]) == "kubectl edit role a -n b"
    assert shell_quoting.command("kubectl edit role", "--all", flags=["-n", "b"]) == "kubectl edit role -n b -- --all"
