"""Which commands a sudoers file allows, and how sudo reads its command line."""

import pytest

from kubette.machines.commands.sudo import options, sudoers

ANN = {"ann", "#1000", "%ops"}


def policy_of(text: str) -> sudoers.Policy:
    return sudoers.parse([sudoers.Line(f"f:{number}", line) for number, line in enumerate(text.splitlines(), 1)])


@pytest.mark.parametrize(
    ("text", "target", "command", "outcome"),
    [
        ("%ops ALL=(ALL:ALL) ALL", "bob", "/usr/bin/id", "password"),
        ("#1000 ALL = (ALL) NOPASSWD:ALL # a comment", "root", "/usr/bin/id", "free"),
        ("bob ALL=ALL", "root", "/usr/bin/id", "refused"),
        ("ALL, !ann ALL=ALL", "root", "/usr/bin/id", "refused"),
        ("ann other=ALL", "root", "/usr/bin/id", "refused"),
        ("ann ALL=ALL", "bob", "/usr/bin/id", "refused"),
        ("ann ALL=(ALL, !root) ALL", "root", "/usr/bin/id", "refused"),
        ("ann ALL=NOPASSWD: /bin/ls, /bin/systemctl restart *", "root", "/usr/bin/systemctl restart x", "free"),
        ("ann ALL=/bin/systemctl restart *", "root", "/usr/bin/systemctl stop x", "refused"),
        ('ann ALL=/usr/bin/id ""', "root", "/usr/bin/id -u", "refused"),
        ("ann ALL=/opt/", "root", "/opt/deeper/tool", "refused"),
        ("Cmnd_Alias SH = /bin/sh, /bin/bash\nann ALL=ALL, !SH", "root", "/usr/bin/bash", "refused"),
        ("ann ALL=NOPASSWD: ALL\n%ops ALL=ALL", "root", "/usr/bin/id", "password"),
        ("User_Alias A = A\nA ALL=ALL", "root", "/usr/bin/id", "refused"),
    ],
)
def test_the_last_matching_rule_decides(text: str, target: str, command: str, outcome: str) -> None:
    policy = policy_of(text)
    rule = policy.allowing(policy.rules_of(ANN, "node01"), {target}, "", command.split())
    assert policy.mistakes == []
    assert outcome == ("refused" if rule is None else "password" if rule.needs_password else "free")


@pytest.mark.parametrize("line", ["ann", "ann ALL=id", "ann ALL=ALL, NOEXEC: /bin/vi", "Defaults rootpw"])
def test_a_line_that_is_not_understood_is_reported_and_allows_nothing(line: str) -> None:
    policy = policy_of(line)
    assert (policy.rules, len(policy.mistakes)) == ([], 1)


def test_options_end_where_the_command_begins() -> None:
    parsed = options.parse(["-HSu", "ann", "--preserve-env=A,B", "C=1", "env", "-i", "--preserve-env=D"])
    flags = {"H": "", "S": "", "u": "ann"}
    assert parsed == options.Options(flags, ["A", "B"], {"C": "1"}, ["env", "-i", "--preserve-env=D"])
