"""What Ansible, scripts and a server's daemons ask of init.

systemd 257 prints the same, except that it no longer warns of a refused notification, as 252 does.
"""

import pytest

from harness.processes.init_box import CAN_UNSHARE, Box

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]


@pytest.fixture(scope="module")
def box(tmp_path_factory):
    machine = Box(tmp_path_factory.mktemp("tools"))
    try:
        machine.boot()
        yield machine
        assert (machine.root / "console").read_text() == ""
    finally:
        machine.close()


def test_systemctl_answers_the_questions_of_ansibles_modules(box):
    box.unit("shop.service", "[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=basic.target\nAlias=store.service\n")
    box.unit("broken.service", "[Service]\n")
    box.check("""
        $ cat /proc/1/comm; systemctl is-system-running --wait >/dev/null; systemctl show -P Version
        systemd
        25…
        $ systemctl --force daemon-reload && systemctl --force -q enable --now shop
        $ systemctl show shop | grep -E '=$|^(CanReload|RestartUSec|TimeoutStopUSec)=' | sort
        CanReload=no
        RestartUSec=100ms
        TimeoutStopUSec=1min 30s
        $ systemctl show shop -p LoadError; systemctl show gone broken | grep LoadError
        LoadError=
        LoadError=org.freedesktop.systemd1.NoSuchUnit "Unit gone.service not found."
        LoadError=…broken.service…
        $ systemctl is-enabled shop store; systemctl enable store
        enabled
        alias
        Failed to enable unit: Refusing to operate on … store.service
        [exit 1]
        $ systemctl -q disable store; systemctl is-enabled shop
        disabled
        [exit 1]
        $ systemctl list-units --no-legend 'gone*'; systemctl list-unit-files --no-legend gone.service
        [exit 1]
        $ systemctl show job@.service --property=ActiveState
        Failed to get properties: Unit name job@.service is neither a valid invocation ID nor unit name.
        [exit 1]
    """)


def test_shutdown_takes_a_message_and_returns_before_the_machine_is_down(tmp_path):
    machine = Box(tmp_path)
    try:
        machine.boot()
        machine.check("""
            $ power_commands shutdown -r 0 "For the new kernel"
            Reboot scheduled for …
        """)
        assert machine.process.wait(60) == 133
    finally:
        machine.close()


def test_escapes_in_names_and_commands_are_bytes(box):
    command = r'sh -c "echo %I %f \xc3\xa9 \303\251 \u00e9 >/run/said"'
    box.unit("say@.service", f"[Unit]\nDescription=%I\n[Service]\nType=oneshot\nExecStart={command}\n")
    box.check(r"""
        $ systemctl start say@café; cat said
        Invalid unit name "say@café" escaped as "say@caf\xc3\xa9" (maybe you should use systemd-escape?).
        café /café é é é
        $ systemctl start 'say@\xff\x00b'; od -An -N2 -tx1 said
        ff 20
        $ ln -s say@.service /etc/systemd/system/tell@.service; systemctl daemon-reload; systemctl show -P Id tell@x
        say@x.service
    """)


@pytest.mark.parametrize("size", [1, 2, 3, 11])
def test_a_ring_of_links_is_a_missing_unit(box, size):
    name = f"ring{size}-"
    box.check(f"""
        $ for i in $(seq {size}); do ln -s {name}$((i % {size} + 1)).service /etc/systemd/system/{name}$i.service; done
        $ systemctl start {name}1
        Failed to start {name}1.service: Unit {name}1.service not found.
        [exit 5]
        $ systemctl is-enabled {name}1; systemctl enable {name}1; systemctl list-unit-files --no-legend {name}1.service
        Failed to get unit file state for {name}1.service: Too many levels of symbolic links
        Failed to enable unit: Refusing to operate on … {name}1.service
        {name}1.service bad enabled
    """)


def test_every_way_of_logging_has_the_unit_and_the_run(box):
    commands = (
        "echo by output",
        "logger -u /run/systemd/journal/dev-log by syslog",
        "logger --journald=/run/fields",
        "systemd-cat echo by stream",
    )
    box.unit("talk.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\n" + "ExecStart=%s\n" * 4 % commands)
    box.check(r"""
        $ printf 'MESSAGE=by fields\nORDER=7\n_SYSTEMD_UNIT=other.service\n' >fields
        $ systemctl start talk; systemctl restart talk; systemctl show -P InvocationID talk >id
        ? journalctl -o cat -u talk _SYSTEMD_INVOCATION_ID=$(cat id) | sort
        by fields
        by output
        by stream
        by syslog
        $ journalctl -o cat INVOCATION_ID=$(cat id) + ORDER=7 _SYSTEMD_UNIT=talk.service
        by fields
        Starting talk.service...
        by fields
        Finished talk.service.
    """)


def test_systemd_cat_logs_its_input_or_a_command(box):
    box.check(r"""
        $ printf '<3>one\nplain\n' | systemd-cat -t job; printf '<7>two' | systemd-cat -tjob -perr --level-prefix=no
        $ systemd-cat -t job --stderr-priority=3 sh -c 'echo plain; echo three >&2; exit 4'
        [exit 4]
        ? journalctl -t job -p err -o cat
        one
        <7>two
        three
        $ systemd-cat nowhere; systemd-cat -p loud
        Failed to execute process: No such file or directory
        Failed to parse priority value.
        [exit 1]
    """)


@pytest.mark.needs("systemd-analyze")
def test_systemds_own_programs_log_and_notify(box):
    script = (
        "(systemd-notify --ready; true); systemd-notify EXTEND_TIMEOUT_USEC=50000000; sleep 5; systemd-notify --ready"
    )
    box.unit("slow.service", f'[Service]\nType=notify\nTimeoutStartSec=5\nExecStart=sh -c "{script}; sleep 99"\n')
    box.check("""
        $ systemctl start slow; /usr/bin/systemd-cat -t real -p err echo hello
        ? journalctl -t real -p err -o cat
        hello
        $ journalctl -u slow -p warning -o cat
        slow.service: Got notification message from PID …, but reception only permitted for main PID …
    """)


def test_a_transient_service_is_removed_unless_it_has_failed(box):
    box.check("""
        $ systemd-run -u nap -p After=basic.target -p CPUQuota=50% -p ProtectClock=yes sleep 99; systemd-run -u nap true
        Running as unit: nap.service…
        Failed to start transient service unit: Unit nap.service was already loaded or has a fragment file.
        [exit 1]
        $ systemctl daemon-reload; systemctl restart nap; systemctl is-enabled nap; systemctl is-active nap
        transient
        active
        $ systemctl stop nap; systemd-run --wait -u nap sh -c 'exit 3' 2>&1 | head -4; systemctl is-failed nap
        Running as unit: nap.service…
        Finished with result: exit-code
        Main processes terminated with: code=exited…status=3…
        Service runtime: …
        failed
        $ systemctl reset-failed nap; systemd-run -qG --wait -u nap -p Type=oneshot sh -c 'kill -9 $$$$'
        [exit 255]
        $ echo in | B=c systemd-run -qGPd -u nap -E 'A=a "b' -E B sh -c 'cat; echo $A $B %n; pwd >&2; exit 2'
        in
        a "b c %n
        /run
        [exit 2]
        $ systemd-run -u nap -p Colour=red true; systemd-run -u nap --on-active=soon true; systemd-run nowhere
        …Unknown …Colour…
        …Failed to parse …soon…
        Failed to find executable nowhere: No such file or directory
        [exit 1]
        $ find systemd/transient -name 'nap.*'
    """)


def test_a_transient_timer_and_a_scope_are_removed_when_they_are_done(box):
    box.unit("late-own.service", "[Service]\nExecStart=true\n")
    box.check("""
        $ systemd-run -u later --on-active=0.2 --timer-property=AccuracySec=1ms touch /run/later
        Running timer as unit: later.timer
        Will run service as unit: later.service
        $ systemd-run -qu late-own --on-active=0.1 --timer-property=AccuracySec=1ms
        $ systemd-run -qu late-night --on-calendar=yearly true; systemctl stop late-night.timer
        $ systemd-run -qu late-short --scope sh -c 'systemctl is-active late-short.scope; exit 4'
        active
        [exit 4]
        $ systemd-run -qu late-long --scope sh -c 'sleep 999 >/dev/null 2>&1 & echo $! >pid'
        ? ls later; ls systemd/transient | grep late
        later
        late-long.scope
        $ systemctl stop late-long.scope
        ? test -e /proc/$(cat pid) || ls systemd/transient | grep late
        [exit 1]
    """)
