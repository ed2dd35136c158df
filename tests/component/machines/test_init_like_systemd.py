"""Our init gives the states, exit codes and journal lines that a running systemd gave for the same unit files.

`scripts/hosts --record-units` records systemd's answers again. systemd/README.md lists what differs.
"""

import re
from pathlib import Path

import pytest

from harness.processes.init_box import CAN_UNSHARE, Box

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

CASES = Path(__file__).parents[3] / "scripts/emulated_hosts/guest/unit_cases.sh"
NAMES = re.findall(r"^case_(\w+)\(", CASES.read_text(), re.MULTILINE)
# The short tests have time only for these cases, each of which takes a path of its own through init.
SHORT = {
    "plain", "missing", "masked", "no_install", "second_execstart_running", "drop_in_order", "drop_in_bad_header",
    "edit_unused", "bad_values", "old_settings", "shell_syntax", "oneshot_always", "file_missing", "file_syntax",
    "wrong_path", "no_user", "restarted_too_often", "killed", "pre_fails", "post_fails", "reload_fails", "remains",
    "notify_ends", "never_ready", "forks", "ignores_sigterm", "requires_masked", "requires_stopped", "requisite",
    "cycle", "assertion", "timer_alone",
}  # fmt: skip

RELOAD_ADVICE = r"^Warning: .* changed on disk.*\n| NeedDaemonReload=\w+"
FILE_STATE = r"; (static|bad; preset: enabled)"
# What these patterns match is left out on both sides.
DIFFERENCES = {
    "second_execstart": RELOAD_ADVICE,
    "second_execstart_running": RELOAD_ADVICE,
    "broken_then_killed": RELOAD_ADVICE,
    "only_reset": RELOAD_ADVICE,
    "drop_in_open_quote": RELOAD_ADVICE,
    "drop_in_bad_header": f"{RELOAD_ADVICE}|{FILE_STATE}",
    "drop_in_dangling": f"{RELOAD_ADVICE}|{FILE_STATE}",
    "no_reload": RELOAD_ADVICE,
    "file_syntax": r"^6 systemd Starting .*\n",
    "file_latin1": r"^.* invalid UTF-8 value .*\n",
    "cycle": r" \(.* → .*\)",
}
# journald sometimes fails to tell the unit of a child that ends before it has executed its program.
LINE_OF_CHILD = re.compile(r"^\d \(.*\n", re.MULTILINE)


@pytest.fixture(scope="module")
def answers():
    _, *parts = re.split(r"^== ", Path(__file__).with_name("systemd_answers.txt").read_text(), flags=re.MULTILINE)
    return dict(part.split("\n", 1) for part in parts)


@pytest.fixture(scope="module")
def box(tmp_path_factory):
    machine = Box(tmp_path_factory.mktemp("units"))
    try:
        machine.boot()
        yield machine
        assert (machine.root / "console").read_text() == ""
    finally:
        machine.close()


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in SHORT else pytest.mark.more) for name in NAMES]
)
def test_init_answers_as_systemd_did(box, answers, name):
    done = box.run("bash", str(CASES), name)
    ours = done.stdout + done.stderr
    theirs = f"== {name}\n{answers[name]}"
    if not LINE_OF_CHILD.search(theirs):
        ours = LINE_OF_CHILD.sub("", ours)
    if name in DIFFERENCES:
        assert ours != theirs
        ours = re.sub(DIFFERENCES[name], "", ours, flags=re.MULTILINE)
        theirs = re.sub(DIFFERENCES[name], "", theirs, flags=re.MULTILINE)
    assert ours == theirs
