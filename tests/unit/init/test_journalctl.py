"""Which records journalctl selects from a journal's files, and how it shows them."""

import dataclasses
import json
import shlex

import pytest

from harness.processes import shell_transcripts
from kubette.init.commands import journalctl
from kubette.init.output.journal_text import Filter, Record

OLD = "a" * 32
NEW = "b" * 32
RECORDS = [
    Record(100_000_000, OLD, "node", "web.service", "nginx", 7, 6, "one"),
    Record(200_000_000, OLD, "node", "db.service", "sql", 8, 3, "Two"),
    Record(300_000_000, NEW, "node", "web.service", "systemd", 1, 4, "three"),
    Record(400_000_005, NEW, "node", "", "cron", 9, 7, "four"),
]


@pytest.fixture
def typed(tmp_path, capsys):
    (tmp_path / "system.jsonl").write_bytes(b'["torn\n[1]\n'.join(record.encode() for record in RECORDS))

    def run(line):
        code = journalctl.main(["-D", str(tmp_path), "--utc", *shlex.split(line)])
        return code, "".join(capsys.readouterr())

    return run


def test_the_kernels_log_is_that_of_one_boot(typed, tmp_path):
    with open(tmp_path / "system.jsonl", "ab") as journal:
        for boot, text in ((OLD, "before"), (NEW, "now")):
            journal.write(Record(0, boot, "node", "", "kernel", 0, 3, text, "", (("_TRANSPORT", "kernel"),)).encode())
    assert typed("-k") == (0, "Jan 01 00:00:00 node kernel: now\n")
    assert typed("--dmesg -b -1 -o cat") == (0, "before\n")


def test_options_select_records(typed):
    selections = {
        "": "one Two three four",
        "-ru web": "three one",
        "-u web --unit=d*": "one Two three",
        "-tsql": "Two",
        "-n 2": "three four",
        "-rn2": "four three",
        "-n 0": "",
        "-n all -e": "one Two three four",
        "-n _PID=8": "Two",
        "-b": "three four",
        "-b -1": "one Two",
        "-b 1": "one Two",
        "-b 2": "three four",
        f"-b {OLD}": "one Two",
        "-p warning": "Two three",
        "-p 4..info": "one three",
        "-g ^t": "Two three",
        "-g ^T": "Two",
        "-S @200 -U @300": "Two three",
        "-S yesterday": "",
        "-U '1 day ago' -n1": "four",
        "_PID=7 _PID=8 PRIORITY=3": "Two",
        "UNIT=web.service": "three",
        "-F _SYSTEMD_UNIT": "db.service web.service",
        f"-c '{RECORDS[1].cursor}' -n2": "Two three",
        f"--after-cursor '{RECORDS[1].cursor}'": "three four",
        f"--after-cursor '{RECORDS[1].cursor}' -r": "one",
        f"-c t={300_000_000:x}": "three four",
        "--sync": "",
    }
    expected = {line: (0, "".join(f"{word}\n" for word in words.split())) for line, words in selections.items()}
    assert {line: typed(f"-o cat {line}") for line in selections} == expected


def test_each_output_mode_has_its_layout(typed):
    transcript = f"""
        $ -u web
        Jan 01 00:01:40 node nginx[7]: one
        -- Boot {NEW} --
        Jan 01 00:05:00 node systemd[1]: three
        $ -b --no-hostname -o short-unix
        300.000000 systemd[1]: three
        400.000005 cron[9]: four
        $ -b -o with-unit
        … node web.service[1]: three
        … node cron[9]: four
        $ -n1 -o short-full
        Thu 1970-01-01 00:06:40 UTC node cron[9]: four
        $ -n1 -o short-iso
        1970-01-01T00:06:40+0000 node cron[9]: four
        $ -n1 -o short-iso-precise
        1970-01-01T00:06:40.000005+0000 node cron[9]: four
        $ -n1 -o short-precise
        Jan 01 00:06:40.000005 node cron[9]: four
        $ -n1 -o verbose --output-fields=MESSAGE
        Thu 1970-01-01 00:06:40.000005 UTC…
        MESSAGE=four
        $ -u gone
        -- No entries --
        $ -qu gone
        $ --list-boots
        IDX BOOT ID FIRST ENTRY LAST ENTRY
        -1 {OLD} Thu 1970-01-01 00:01:40 UTC Thu 1970-01-01 00:03:20 UTC
        0 {NEW} Thu 1970-01-01 00:05:00 UTC Thu 1970-01-01 00:06:40 UTC
        $ -N
        MESSAGE
        PRIORITY
        …
        $ --disk-usage
        Archived and active journals take up …B in the file system.
        $ --version
        systemd 252 (kubette-init)
    """
    shell_transcripts.check(typed, transcript)
    fields = {"__CURSOR": RECORDS[3].cursor, "__REALTIME_TIMESTAMP": "400000005", "_BOOT_ID": NEW, "_PID": "9"}
    for mode, start in {"json": "", "json-pretty": "", "json-seq": "\x1e", "json-sse": "data: "}.items():
        _, text = typed(f"-n1 -o {mode} --output-fields=_PID")
        assert text.startswith(start + ("{\n" if mode == "json-pretty" else '{"'))
        assert json.loads(text.removeprefix(start)) == fields


def test_a_mistake_is_named(typed, tmp_path):
    mistakes = {
        "--colour": "journalctl: unrecognized option '--colour'",
        "-Z": "journalctl: invalid option -- 'Z'",
        "-u": "journalctl: option requires an argument -- 'u'",
        "--unit": "journalctl: option '--unit' requires an argument",
        "--all=yes": "journalctl: option '--all' doesn't allow an argument",
        "-o poem": "Unknown output format 'poem'.",
        "-nx": "Failed to parse lines 'x'",
        "-": "Failed to add match '-': Invalid argument",
        "-p 8": "Unknown log level 8",
        "-bx": "Failed to parse boot descriptor 'x'",
        "-b 3": "Data from the specified boot (+3) is not available…",
        "-b -2": "Data from the specified boot (-2) is not available…",
        "-S '3 moons ago'": "Failed to parse timestamp: 3 moons ago",
        "-S now -c t=1": "Please specify only one of …",
        "--vacuum-size=big": "Failed to parse vacuum limit: big",
        f"--cursor-file={tmp_path}": "Failed to read cursor file …: Is a directory",
        f"--cursor-file={tmp_path}/a/b": "Failed to write new cursor to …: No such file or directory",
    }
    shell_transcripts.check(typed, "".join(f"$ {line}\n{message}\n[exit 1]\n" for line, message in mistakes.items()))


@pytest.mark.timeout(60)
@pytest.mark.usefixtures("typed")
def test_a_follower_gets_each_wanted_record_once_even_across_a_rotation(tmp_path):
    active = tmp_path / "system.jsonl"
    later = [dataclasses.replace(RECORDS[2], time_us=500_000_000, message=word) for word in ("last", "fresh")]
    records = iter(journalctl.Follower(str(tmp_path)).records(Filter(units=("web.service",)), RECORDS[0]))
    assert next(records) == RECORDS[2]
    with active.open("ab") as file:
        file.write(RECORDS[3].encode() + later[0].encode() + b'["torn')
    active.rename(tmp_path / "system@1.jsonl")
    active.write_bytes(later[1].encode())
    assert [next(records), next(records)] == later
