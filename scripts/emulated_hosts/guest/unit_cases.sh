#!/bin/bash
# Unit files as people write and break them. The same script runs under systemd and under our init, and prints what
# each of them answers. It writes to /etc/systemd/system, so it is only for a machine that is thrown away.
#
# Usage: unit_cases.sh CASE...
# A case is a function `case_NAME`. Its unit is NAME.service, which is "$u".
export LC_ALL=C.UTF-8 TZ=UTC
cd /etc/systemd/system || exit 1

# Each further argument is a line, with the escapes of printf's %b.
write() { mkdir -p "$(dirname "$1")" && printf '%b\n' "${@:2}" >"$1"; }
unit() { write "$u.service" "$@"; }
service() { unit '[Unit]' 'Description=Demo' '[Service]' "$@"; }
oneshot() { service Type=oneshot "$@"; }
drop_in() { write "$u.service.d/20-mine.conf" "$@"; }
script() { write "/run/$u" "$@" && chmod +x "/run/$u"; }

ctl() {
  echo "\$ systemctl $*"
  systemctl "$@" 2>&1
  echo "exit code $?"
}

await() {
  for _ in {1..50}; do
    [[ $(systemctl show "${2:-$u}" -p SubState --value) == "$1" ]] && return
    sleep 0.2
  done
  echo "The state did not become $1."
}

state() {
  systemctl show "${1:-$u}" -p LoadState,ActiveState,SubState,Result,ExecMainStatus,NRestarts,NeedDaemonReload |
    sort | paste -sd ' '
  ctl status -l -n0 "${1:-$u}" | grep -E '^ *(Loaded|Active|Process|Warning): |^Unit |^exit code' |
    sed -E 's/^ +//; s/ since .*//; s/^Process: [0-9]+/Process: PID/'
}

field() { sed -E 's/.*"'"$1"'" ?: ?"(([^"\\]|\\.)*)".*/\1/; s/\\(["\\])/\1/g' /run/entries; }

# Prints each entry's priority, author and message. A line appears once, because systemd loads an unused unit again for
# every question. The lines are grouped by their authors, who write at the same time.
journal() {
  journalctl --sync 2>/dev/null
  journalctl -q -u "${1:-$u}" -o json >/run/entries
  paste -d ' ' <(field PRIORITY) <(field SYSLOG_IDENTIFIER) <(field MESSAGE) | grep -v ': Consumed ' |
    sed -E 's/(process|PID) [0-9]+/\1 PID/' | awk '!seen[$0]++' | sort -s -k2,2
}

report() {
  state "$@"
  journal "$@"
  [[ ! -e /run/said ]] || { cat /run/said && rm /run/said; }
}

# Starts the unit, and reports once it has the given sub-state.
try() {
  ctl start "$u"
  [[ -z $1 ]] || await "$1"
  report
}

# A simple service counts as started before its process has executed the program.
await_exec() { until grep -q sleep "/proc/$(systemctl show "$u" -p MainPID --value)/comm"; do sleep 0.1; done; }
running() { service "$SLEEP" "$@" && systemctl start "$u"; }

SLEEP='ExecStart=/bin/sleep 1000'
TRUE=ExecStart=/bin/true
# This program shows its arguments. The journal cannot always tell the unit of a process that ends at once.
write /run/say '#!/bin/sh' '{ printf "arguments:"; printf " <%s>" "$@"; echo; } >>/run/said'
chmod +x /run/say

case_plain() { service "$SLEEP"; try; ctl restart "$u"; ctl reload "$u"; ctl stop "$u"; ctl reload "$u"; report; }
case_missing() { try; for verb in stop restart is-active is-failed is-enabled enable disable cat; do ctl $verb "$u"; done; }
case_empty() { : >"$u.service"; try; ctl is-enabled "$u"; }
case_masked() { ctl mask "$u"; try; ctl enable "$u"; ctl unmask "$u"; }
case_dangling_link() { ln -s "/opt/$u.service" .; try; }
case_no_install() { service "$SLEEP"; ctl enable "$u" | sed -n '1,2p;$p'; ctl is-enabled "$u"; }
case_enable_now() { service "$SLEEP" '[Install]' WantedBy=multi-user.target; ctl enable --now "$u"; state; ctl disable --now "$u"; }
case_executable_file() { oneshot "$TRUE"; chmod 777 "$u.service"; try; }
case_template() { write "$u@.service" '[Service]' Type=oneshot 'ExecStart=/run/say %i %I %n'; ctl start "$u@"; u=$u@a-b; try; }

case_second_execstart() { service "$SLEEP"; drop_in '[Service]' "$SLEEP"; try; }
case_second_execstart_running() {
  running
  drop_in '[Service]' "$SLEEP"
  systemctl daemon-reload
  ctl restart "$u"
  state
  ctl stop "$u"
  state
  drop_in '[Service]' ExecStart= "$SLEEP"
  systemctl daemon-reload
  try
}
case_broken_then_killed() {
  running Restart=always
  drop_in '[Service]' "$SLEEP"
  systemctl daemon-reload
  kill -KILL "$(systemctl show "$u" -p MainPID --value)"
  await failed
  report
}
case_failed_then_broken() { oneshot ExecStart=/bin/false; ctl start "$u"; oneshot; systemctl daemon-reload; try; }
case_only_reset() { service "$SLEEP"; drop_in '[Service]' ExecStart=; try; }
case_drop_in_no_section() { oneshot 'ExecStart=/run/say $A'; drop_in Environment=A=1; try; }
case_drop_in_order() {
  oneshot 'ExecStart=/run/say $A' Environment=A=unit
  for name in 10-a.conf 9-b.conf 99-c.conf.bak override; do write "$u.service.d/$name" '[Service]' "Environment=A=$name"; done
  write "$u.service.d/.hidden.conf" '[Service]' ExecStart=/bin/false
  try
}
case_drop_in_bad_header() { oneshot 'ExecStart=/run/say $A'; drop_in '[Service]' Environment=A=1 '[Service' Environment=A=2; try; }
case_drop_in_open_quote() { service "$SLEEP"; drop_in '[Service]' ExecStart= 'ExecStart=/bin/sleep "5'; try; }
case_drop_in_dangling() { oneshot "$TRUE"; mkdir "$u.service.d"; ln -s /opt/gone.conf "$u.service.d"; try; }
case_drop_in_resets_requires() { unit '[Unit]' Requires=gone.service '[Service]' "$SLEEP"; drop_in '[Unit]' Requires=; try; }
case_no_reload() { running; drop_in '[Service]' Nice=1; ctl restart "$u"; state; systemctl daemon-reload; state; }
case_edit_unused() { oneshot 'ExecStart=/run/say old'; ctl start "$u"; oneshot 'ExecStart=/run/say new'; try; }
case_deleted_running() { running; rm "$u.service"; systemctl daemon-reload; ctl restart "$u"; state; ctl stop "$u"; report; }

case_latin1_comment() { oneshot '# caf\xe9' "$TRUE"; try; ctl cat "$u" | cat -v; }
case_latin1_value() { oneshot "$TRUE" 'Environment=A=caf\xe9'; try; }
case_windows() { unit '\xef\xbb\xbf[Service]\r' 'Type=oneshot\r' 'ExecStart=/run/say a \\\r' ' b\r'; try; }
case_lower_case_section() { unit '[service]' "$SLEEP"; try; }
case_bad_header() { unit '[Service] # mine' "$SLEEP"; try; }
case_misspelt_execstart() { service Execstart=/bin/true; try; }
case_wrong_section() { unit '[Unit]' Restart=always '[Service]' After=network.target StartLimitIntervalSec=0 "$SLEEP" WantedBy=a.target; try; }
case_bad_values() { service "$SLEEP" Type=Simple Restart=yes RestartSec=soon LimitNOFILE=unlimited RemainAfterExit=maybe TimeoutStartSec=-1 KillMode=all; try; }
case_old_settings() { oneshot "$TRUE" StandardOutput=syslog PIDFile=/var/run/old.pid KillMode=none; try; }
case_trailing_comment() { oneshot 'ExecStart=/run/say a # mine' 'Restart=no # never'; try; }
case_lost_backslash() { oneshot 'ExecStart=/run/say \\' '  --a=1' '  --b=2 \\' '  --c=3' '  --d'; try; }
case_space_after_backslash() { oneshot 'ExecStart=/run/say --a=1 \\ ' '  --b=2'; try; }
case_double_backslash() { oneshot 'ExecStart=/run/say \\\\' '  --a=1 \\\\' '  --b=2'; try; }
case_last_backslash() { oneshot 'ExecStart=/run/say \\' '# --a \\' '  --b \\' Restart=no; try; }
case_open_quote() { oneshot 'ExecStart=/run/say "a'; try; }
case_shell_syntax() { oneshot 'ExecStart=/run/say a > /tmp/b 2>&1 && c | $(d) * ";" \\; ; /run/say "a\\.b" \\;'; try; }
case_percent() { oneshot 'ExecStart=/run/say memory<5%,disk<10% %%d' 'Environment=P=a%40b'; try; }
case_date_format() { oneshot 'ExecStart=/run/say +%F'; try; }
case_relative_program() { oneshot ExecStart=./run.sh; try; }
case_relative_directory() { oneshot "$TRUE" WorkingDirectory=app; try; }
case_oneshot_always() { oneshot "$TRUE" Restart=always; try; }
case_only_execstop() { service ExecStop=/bin/true; try; }

case_variables() { oneshot 'Environment="A=1 2" B=--x --y=3 C="4 5"' 'ExecStart=/run/say $A ${A} x$A $B $C $NO ${NO} $$A $A/b'; try; }
case_variable_open_quote() { oneshot 'Environment=A=1 "B=2' 'ExecStart=/run/say $A $B'; try; }
case_file_overrides() { write "/run/$u" A=; oneshot "EnvironmentFile=-/run/$u" 'ExecStart=/run/say ${A}'; drop_in '[Service]' Environment=A=1; try; }
case_file_missing() { service EnvironmentFile=/etc/gone "$SLEEP"; try; }
case_file_syntax() {
  write "/run/$u" '# caf\xe9' 'export A=1' 'B = 2 # two' 'C="3' '4"' 'D=$B' 'E=--x="a b" \\' ' --y' "F=it's" 'G=--v=2 "--z"'
  oneshot "EnvironmentFile=/run/$u" 'ExecStart=/run/say ${A} ${B} $C ${D} $E ${F} ${G}'
  try
}
case_file_latin1() { write "/run/$u" A=1 'B=caf\xe9'; oneshot "EnvironmentFile=-/run/$u" 'ExecStart=/run/say ${A}'; try; }

case_wrong_path() { service ExecStart=/usr/local/bin/gone Restart=always RestartSec=1000; try auto-restart; ctl is-active "$u"; ctl stop "$u"; state; }
case_wrong_name() { service Type=exec ExecStart=gone; try; }
case_not_executable() { write "/run/$u" '#!/bin/sh'; service "ExecStart=/run/$u"; try failed; }
case_no_shebang() { script true; oneshot "ExecStart=/run/$u"; try; }
case_windows_script() { script '#!/bin/sh\r'; oneshot "ExecStart=/run/$u"; try; }
case_no_user() { service "$SLEEP" User=gone; try failed; }
case_no_group() { service "$SLEEP" Group=gone; try failed; }
case_no_directory() { service "$SLEEP" WorkingDirectory=/gone; try failed; }
case_no_log_directory() { service "$SLEEP" StandardOutput=append:/gone/log; try failed; }
case_exit_255() { service 'ExecStart=/bin/sh -c "exit 255"'; try failed; ctl is-failed "$u"; ctl reset-failed "$u"; }
case_crash_loop() { unit '[Unit]' StartLimitBurst=2 StartLimitIntervalSec=1h '[Service]' ExecStart=/bin/false Restart=always; try failed; ctl start "$u"; }
case_restarted_too_often() { running StartLimitBurst=1 StartLimitInterval=1h; ctl restart "$u"; report; ctl reset-failed "$u"; ctl start "$u"; }
case_killed() { running; await_exec; ctl kill -s KILL --kill-whom=main "$u"; await failed; report; }
case_pre_fails() { service ExecStartPre=-/bin/false 'ExecStartPre=/bin/sh -c "exit 78"' "$SLEEP" 'ExecStop=/run/say stop' 'ExecStopPost=/run/say $SERVICE_RESULT'; try; }
case_post_fails() { service "$SLEEP" ExecStartPost=/bin/false 'ExecStop=/run/say stop'; try; }
case_reload_fails() { running ExecReload=/bin/false; ctl reload "$u"; report; }
case_remains() { oneshot "$TRUE" RemainAfterExit=yes ExecStop=/bin/false; try; ctl stop "$u"; report; }
case_never_ready() { service Type=notify "$SLEEP" TimeoutStartSec=1; try; }
case_notify_fails() { service Type=notify ExecStart=/bin/false Restart=on-failure RestartSec=1000; try; }
case_notify_ends() { service Type=notify "$TRUE"; try; }
case_never_forks() { service Type=forking "$SLEEP" TimeoutStartSec=1; try; }
case_forks() { service Type=forking 'ExecStart=/bin/sh -c "sleep 1000 &"'; try; }
case_no_pid_file() { service Type=forking "$TRUE" PIDFile=/run/gone.pid TimeoutStartSec=5; try; }
case_ignores_sigterm() {
  service 'ExecStart=/usr/bin/env --ignore-signal=TERM sleep 1000' TimeoutStopSec=1
  ctl start "$u"
  await_exec
  ctl stop "$u"
  report
}

needs() { unit '[Unit]' "$1=$u-other.service" "After=$u-other.service" '[Service]' "$SLEEP"; }
other() { write "$u-other.service" '[Service]' "$@"; }
case_requires_missing() { needs Requires; try; }
case_requires_masked() { needs Requires; ln -s /dev/null "$u-other.service"; try; }
case_requires_broken() { needs Requires; other; try; }
case_requires_failing() { needs Requires; other Type=oneshot ExecStart=/bin/false; try; }
case_requires_stopped() { needs Requires; other "$SLEEP"; ctl start "$u"; ctl stop "$u-other"; report; }
case_wants_failing() { needs Wants; other Type=oneshot ExecStart=/bin/false; try; }
case_requisite() { needs Requisite; other "$SLEEP"; try; }
case_no_suffix() { unit '[Unit]' Requires=docker 'After=a.service, b.service' '[Service]' "$SLEEP"; try; }
case_cycle() { needs Requires; other "$SLEEP" '[Unit]' "After=$u.service"; ctl start "$u"; }
case_condition() { service "$SLEEP" '[Unit]' ConditionPathExists=/gone; try; }
case_assertion() { service "$SLEEP" '[Unit]' AssertPathExists=/gone; try; }
case_exec_condition() { service ExecCondition=/bin/false "$SLEEP"; try; }
case_bad_calendar() { oneshot "$TRUE"; write "$u.timer" '[Timer]' 'OnCalendar=0 3 * * *'; ctl start "$u.timer"; journal "$u.timer"; }
case_timer_alone() { write "$u.timer" '[Timer]' OnCalendar=daily; ctl start "$u.timer"; journal "$u.timer"; }

for u in "$@"; do
  echo "== $u"
  "case_$u"
done
