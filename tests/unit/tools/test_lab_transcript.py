"""What bash tells of the lines of an exercise: what each printed, and which failed."""

import subprocess

from kubette.tools.lab import transcript


def typed(lines: str, helpers: str = "", is_strict: bool = True) -> list[tuple[str, str, int]]:
    done = subprocess.run(
        ["/bin/bash", "-c", transcript.script(lines, helpers, is_strict)],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return [(each.text, each.output, each.code) for each in transcript.read(lines, done.stdout, done.returncode)]


def test_every_command_has_its_own_output() -> None:
    assert typed("echo one\nfor i in 1 2; do\n  echo $i\ndone\ncat <<EOF\nthree\nEOF\necho four > /dev/null") == [
        ("echo one", "one\n", 0),
        ("for i in 1 2; do", "", 0),
        ("  echo $i\ndone", "1\n2\n", 0),
        ("cat <<EOF\nthree\nEOF", "three\n", 0),
        ("echo four > /dev/null", "", 0),
    ]


def test_a_strict_script_ends_at_the_line_that_fails() -> None:
    assert typed("true\necho why; false\necho never") == [("true", "", 0), ("echo why; false", "why\n", 1)]


def test_others_go_on_and_every_failure_is_known() -> None:
    assert [code for _, _, code in typed("false\ntrue\n(exit 7)\necho on", is_strict=False)] == [1, 0, 7, 0]


def test_a_helper_that_fails_is_the_line_that_called_it() -> None:
    assert typed("true\nhelp_me", "help_me() {\n  false\n  true\n}\n")[-1] == ("help_me", "", 1)


def test_a_shell_that_says_nothing_has_failed_as_a_whole() -> None:
    (whole,) = transcript.read("a\nb", "bash: no such machine\n", 127)
    assert str(whole) == "a: exit code 127\n  bash: no such machine"
