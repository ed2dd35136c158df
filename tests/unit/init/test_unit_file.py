"""Unit files: syntax, command lines, specifiers, and what the settings come to."""

import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.session import judges
from kubette.component_base.node import unit_file
from kubette.init.unit_files import loader, service_spec, transient_properties


def parse(text: str) -> unit_file.UnitFile:
    return unit_file.parse(text, "x.service")


def test_continuations_comments_lists_and_resets() -> None:
    unit = parse(
        "# c\n[Service]\nExecStart=/bin/a \\\n; a comment inside\n  --b\n[Unit]\nAfter=a.service\n"
        "After=b.service  a.service\n"
    )
    assert unit.values("Service", "ExecStart") == ["/bin/a    --b"]
    assert unit.words("Unit", "After") == ["a.service", "b.service"]
    unit.extend(parse("[Service]\nExecStart=\nExecStart=/bin/c\n"))
    assert unit.values("Service", "ExecStart") == ["/bin/c"]


def test_what_makes_no_sense_is_a_warning() -> None:
    assert parse("A=b\n[Service]\nnonsense\n").warnings == [
        "x.service:1: Assignment outside of section. Ignoring.",
        "x.service:3: Missing '=', ignoring line.",
    ]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("a 'b c' \"d e\"", ["a", "b c", "d e"]),
        (r"a\x20b \t \101 \.", ["a b", "\t", "A", r"\."]),
        ("''", [""]),
        ("x'y z'w", ["xy zw"]),
    ],
)
def test_words(text: str, words: list[str]) -> None:
    assert unit_file.split_words(text) == words


def test_an_open_quote_is_refused() -> None:
    with pytest.raises(unit_file.UnitFileError, match="Unbalanced quoting"):
        unit_file.split_words("a 'b")


def test_prefixes_and_several_commands() -> None:
    first, second = unit_file.parse_exec("-/bin/a b ; @+/bin/c name d")
    assert (first.path, first.argv, first.ignore_failure, first.full_privileges) == (
        "/bin/a",
        ("/bin/a", "b"),
        True,
        False,
    )
    assert (second.path, second.argv, second.full_privileges) == ("/bin/c", ("name", "d"), True)
    assert unit_file.parse_exec(r"/bin/a \; b")[0].argv == ("/bin/a", ";", "b")


def test_variables_expand_as_in_a_kubelet_unit() -> None:
    words = ["/usr/bin/kubelet", "$ARGS", "${A}/x", "$UNSET", "$$A", "a$A", "--v=${UNSET}"]
    expanded = unit_file.expand_environment(words, {"ARGS": "--config=/a --x='y z'", "A": "b"})
    assert expanded == ["/usr/bin/kubelet", "--config=/a", "--x=y z", "b/x", "$A", "a$A", "--v="]


def test_specifiers_of_an_instance() -> None:
    values = unit_file.name_specifiers("etcd-backup@var-lib.service")
    assert (
        unit_file.expand_specifiers("%n %N %p %i %I %j %% %q", values)
        == "etcd-backup@var-lib.service etcd-backup@var-lib etcd-backup var-lib var/lib backup % %q"
    )
    assert unit_file.template_of("a@b.service") == "a@.service"


@pytest.mark.parametrize(
    ("text", "seconds"), [("5", 5), ("1min 30s", 90), ("500ms", 0.5), ("2h", 7200), ("infinity", unit_file.INFINITY)]
)
def test_time_spans(text: str, seconds: float) -> None:
    assert unit_file.parse_time_span(text) == seconds


def test_environment_files_are_read_as_a_shell_would() -> None:
    text = "# c\nKUBELET_KUBEADM_ARGS=\"--a=b --c='d'\"\nPLAIN=x y\nSINGLE='a\\b'\nnonsense\nLONG=a\\\nb\n"
    assert unit_file.parse_environment_file(text) == {
        "KUBELET_KUBEADM_ARGS": "--a=b --c='d'",
        "PLAIN": "x y",
        "SINGLE": "a\\b",
        "LONG": "ab",
    }


def test_service_settings() -> None:
    unit = parse(
        "[Service]\nType=notify\nExecStart=/bin/%p\nRestart=always\nRestartSec=10\nTimeoutSec=0\nKillSignal=SIGINT\n"
        "LimitNOFILE=1K:infinity\n"
        "SuccessExitStatus=7 SIGKILL\nMemoryLow=1G\nUMask=0077\nPIDFile=x.pid\n"
    )
    spec = service_spec.service_spec(unit, unit_file.name_specifiers("web.service"))
    assert spec.commands["ExecStart"][0].path == "/bin/web"
    assert (spec.restart, spec.restart_s, spec.timeout_stop_s, spec.kill_signal) == (
        "always",
        10,
        unit_file.INFINITY,
        2,
    )
    assert spec.limits == {"RLIMIT_NOFILE": (1024, -1)}
    assert ("exited", 7) in spec.success_exit
    assert ("killed", 9) in spec.success_exit
    assert ("exited", 9) not in spec.success_exit
    assert (spec.umask, spec.pid_file) == (0o077, "/run/x.pid")
    assert spec.warnings == ("x.service:10: MemoryLow= has no effect on this machine, ignoring.",)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("Restart=always\n", "Service has no ExecStart="),
        ("Type=simple\nExecStart=/a\nExecStart=/b\n", "more than one ExecStart="),
        ("Type=oneshot\nExecStart=/a\nRestart=always\n", "isn't allowed for Type=oneshot"),
    ],
)
def test_units_that_cannot_run_are_refused(text: str, complaint: str) -> None:
    with pytest.raises(unit_file.UnitFileError, match=complaint):
        service_spec.service_spec(parse("[Service]\n" + text), {})


def test_default_dependencies() -> None:
    spec = service_spec.unit_spec("a.service", parse("[Unit]\nAfter=b.service\n"))
    assert spec.of("After") == ("b.service", "sysinit.target", "basic.target")
    assert spec.of("Conflicts") == ("shutdown.target",)
    bare = service_spec.unit_spec("a.service", parse("[Unit]\nDefaultDependencies=no\n"))
    assert bare.of("After") == ()


@given(
    st.lists(
        st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), min_size=1), min_size=1, max_size=5
    )
)
def test_a_transient_command_line_arrives_word_for_word(words: list[str]) -> None:
    """Whatever a container's arguments contain, quoting, parsing and expansion give them back."""
    argv = ["/bin/x", *words]
    unit = transient_properties.unit_file({"Type": "exec", "ExecStart": argv, "Environment": ["A=b c"]})
    spec = service_spec.service_spec(unit, {"n": "SPECIFIER"})
    (command,) = spec.commands["ExecStart"]
    assert unit_file.expand_environment(command.argv, {"A": "EXPANDED"}) == argv
    assert spec.environment == (("A", "b c"),)


# A value that systemd passes over, and what it says of it.
PASSED_OVER = {
    "Type=simpel": "Failed to parse service type, ignoring: simpel",
    "Restart=allways": "Failed to parse service restart specifier, ignoring: allways",
    "RestartSec=5x": "Failed to parse sec value, ignoring: 5x",
    "TimeoutStartSec=5x": "Failed to parse TimeoutStartSec= parameter, ignoring: 5x",
    "TimeoutStopSec=5x": "Failed to parse time value, ignoring: 5x",
    "RemainAfterExit=ja": "Failed to parse boolean value, ignoring: ja",
    "NotifyAccess=x": "Failed to parse notify access specifier, ignoring: x",
    "KillMode=x": "Failed to parse kill mode specification, ignoring: x",
    "KillSignal=SIGFOO": "Failed to parse signal name, ignoring: SIGFOO",
    "SuccessExitStatus=300": "Failed to parse value, ignoring: 300",
    "Environment=3=x": "Invalid environment assignment, ignoring: 3=x",
    'Environment="A=b': 'Invalid syntax, ignoring: "A=b',
    "EnvironmentFile=x.env": "EnvironmentFile= path is not absolute, ignoring: x.env",
    "UMask=0999": "Failed to parse mode value, ignoring: 0999",
    "Nice=30x": "Failed to parse nice priority '30x', ignoring: Invalid argument",
    "OOMScoreAdjust=low": "Failed to parse the OOM score adjust value 'low', ignoring: Invalid argument",
    "StandardOutput=nowhere": "Failed to parse output specifier, ignoring: nowhere",
    "StandardInput=nowhere": "Failed to parse input specifier, ignoring: nowhere",
    "SyslogLevel=loud": "Failed to parse log level, ignoring: loud",
    "LimitNOFILE=many": "Failed to parse resource value, ignoring: many",
    "RuntimeDirectoryPreserve=x": "Failed to parse runtime directory preserve mode, ignoring: x",
    'ExecStop="/bin/true': 'Unbalanced quoting, ignoring: ""/bin/true"',
    "ExecStrat=/bin/true": "Unknown key 'ExecStrat' in section [Service], ignoring.",
    "Alias=x.service": "Unknown key 'Alias' in section [Service], ignoring.",
    "[Sevice]": "Unknown section 'Sevice'. Ignoring.",
    "no assignment": "Missing '=', ignoring line.",
}


@pytest.mark.parametrize("line", PASSED_OVER)
def test_what_cannot_be_read_is_passed_over_and_told(line: str) -> None:
    unit = parse(f"[Service]\nExecStart=/bin/sleep 5\n{line}\n")
    told = (*service_spec.unit_spec("x.service", unit).warnings, *service_spec.service_spec(unit, {}).warnings)
    assert told == (f"x.service:3: {PASSED_OVER[line]}",)


@pytest.mark.needs("systemd-analyze")
def test_systemd_passes_over_the_same(tmp_path: Path) -> None:
    for number, line in enumerate(PASSED_OVER):
        (tmp_path / f"x{number}.service").write_text(f"[Service]\nExecStart=/bin/sleep 5\n{line}\n")
    command = [judges.find("systemd-analyze") or "", "verify", "--man=no", *map(str, sorted(tmp_path.iterdir()))]
    said = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    for number, words in enumerate(PASSED_OVER.values()):
        assert f"{tmp_path}/x{number}.service:3: {words}\n" in said


def test_a_value_that_cannot_be_read_leaves_the_one_before_it() -> None:
    spec = service_spec.service_spec(
        parse("[Service]\nExecStart=/a\nType=exec\nType=simpel\nRestartSec=3\nRestartSec=x\n"), {}
    )
    assert (spec.type, spec.restart_s) == ("exec", 3)


def test_a_service_of_the_message_bus_runs_without_one() -> None:
    spec = service_spec.service_spec(parse("[Service]\nExecStart=/a\nType=dbus\nBusName=a.b\n"), {})
    assert spec.type == "simple"
    assert spec.warnings == (
        "Type=dbus: there is no message bus on this machine, the service counts as started when it runs.",
        "x.service:4: BusName= has no effect on this machine, ignoring.",
    )


def test_who_has_a_watchdog_may_notify() -> None:
    def access(text: str) -> str:
        return service_spec.service_spec(parse(f"[Service]\nExecStart=/a\n{text}\n"), {}).notify_access

    assert [
        access(each)
        for each in (
            "",
            "WatchdogSec=10",
            "Type=notify",
            "WatchdogSec=10\nNotifyAccess=none",
            "WatchdogSec=10\nNotifyAccess=all",
        )
    ] == [
        "none",
        "main",
        "main",
        "main",
        "all",
    ]


def test_drop_ins_of_a_template_a_prefix_and_a_kind_count_the_nearest_first(tmp_path: Path) -> None:
    (tmp_path / "a-b@.service").write_text("[Service]\nExecStart=/a\n")
    for folder, names in {
        "a-b@x.service.d": "1",
        "a-b@.service.d": "12",
        "a-.service.d": "123",
        "service.d": "1234",
        "b-.service.d": "5",
    }.items():
        (tmp_path / folder).mkdir()
        for name in names:
            (tmp_path / folder / f"{name}.conf").touch()
    found = loader.Loader([str(tmp_path)]).drop_ins("a-b@x.service")
    assert [str(path.relative_to(tmp_path)) for path in found] == [
        "a-b@x.service.d/1.conf",
        "a-b@.service.d/2.conf",
        "a-.service.d/3.conf",
        "service.d/4.conf",
    ]
