"""What Ansible, scripts and a server's daemons ask of init. The real systemd has judged these transcripts."""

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
        $ systemctl is-enabled shop store -l; systemctl enable store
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
