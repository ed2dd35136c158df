"""Pure: what `systemctl --help` and `journalctl --help` print."""

SYSTEMCTL = """systemctl [OPTIONS...] COMMAND ...

Start, stop and examine this machine's services, such as the kubelet and containerd.

Commands that look at units:
  status                  Show whether a unit runs, and its last log lines; begin here
  cat                     Print a unit's file and its drop-ins, with their paths
  show                    Print a unit's properties as KEY=VALUE
  is-active               Exit with 0 if a unit runs
  is-failed               Exit with 0 if a unit has failed
  is-enabled              Say whether a unit starts at boot
  list-units              Show the loaded units and their states
  list-unit-files         Show every unit on the disk, and whether it starts at boot
  list-dependencies       Draw the tree of units that a unit pulls in
  list-jobs               Show the starts and stops that are under way
  list-sockets            Show the sockets that start a service on demand
  list-timers             Show when each timer is due
  list-automounts         Print an empty list, because machines have none

Commands that act now:
  start                   Run a unit, without changing what happens at boot
  stop                    End a unit's processes
  restart                 Stop a unit and start it, for example after you edit its configuration
  try-restart             Restart a unit, but leave a stopped one alone
  reload                  Run a unit's ExecReload command
  reload-or-restart       Reload a unit that has such a command, and restart any other
  try-reload-or-restart   Do the same, but leave a stopped unit alone
  kill                    Signal a unit's processes, after which Restart= applies
  reset-failed            Forget that a unit has failed, and how often it was started
  set-property            Change a setting of a unit, such as a resource limit
  clean                   Delete the directories that were made for a stopped unit
  isolate                 Run a target's units, and stop the rest

Commands for unit files:
  daemon-reload           Read the unit files again; your edits do not count before this
  daemon-reexec           Act as daemon-reload
  edit                    Open a drop-in that overrides parts of a unit
  revert                  Delete your overrides of a unit
  enable                  Start a unit at every boot, and with --now also at once
  disable                 No longer start a unit at boot
  reenable                Make a unit's links afresh, after its [Install] section has changed
  preset                  Act as enable, because machines have no preset files
  mask                    Make a unit impossible to start
  unmask                  Undo mask
  link                    Make a unit file known that lies in another directory
  add-wants               Have a target pull in a unit
  add-requires            Have a target depend on a unit
  get-default             Print which target the machine boots into
  set-default             Choose that target

Commands for the whole machine:
  is-system-running       Say whether the boot is over, and 'degraded' if a unit has failed
  show-environment        Print the variables that every service gets
  set-environment         Add such variables, for services that start from now on
  unset-environment       Remove such variables
  default                 Go to the target that the machine boots into
  rescue                  Go to rescue.target, which stops the ordinary services
  reboot                  Stop all units, and boot again
  poweroff                Stop all units, and leave the machine off
  halt                    Stop all units, and end the machine's processes"""

JOURNALCTL = """journalctl [OPTIONS...] [MATCHES...]

Read what this machine's services have logged. If a node is NotReady, try "journalctl -u kubelet -e".

Options that select lines:
  -u --unit=UNIT            Those of one unit; repeat it for several
  -t --identifier=NAME      Those that a program logged under this name
  -b --boot[=ID]            Those of this boot, or with -1 of the one before
  -S --since=TIME           Those from this time on, such as "5 min ago"
  -U --until=TIME           Those up to this time
  -p --priority=LEVEL       Those that are at least this serious, such as err
  -g --grep=PATTERN         Those that match this regular expression
  -n --lines[=N]            Only the last N
  -c --cursor=CURSOR        Those from a position that --show-cursor printed
     --after-cursor=CURSOR  Those behind such a position
     --cursor-file=FILE     Those that are new since the last call with this file
  -D --directory=DIR        Those of a journal in another place, such as a copy
  -k --dmesg                Show the kernel's log of this boot

Options for the output:
  -f --follow               Keep printing new lines, until Ctrl-C
     --no-tail              With -f, begin with all old lines
  -e --pager-end            Open the pager at the newest lines
     --no-pager             Print straight to the terminal
  -r --reverse              Go backwards in time
  -o --output=FORMAT        Choose a format, such as cat for bare messages, or json
     --output-fields=NAMES  Keep only these fields in a format that lists fields
  -x --catalog              Explain init's own messages
     --utc                  Ignore the local time zone
     --no-hostname          Leave the machine's name out of each line
     --show-cursor          End with the position of the last line
  -q --quiet                Leave out remarks such as "No entries"

Options that do something else:
     --list-boots           Show when each boot began and ended
  -N --fields               Print the fields that a match such as _PID=1 can name
  -F --field=NAME           Print the values that occur in this field
     --disk-usage           Say how large the journal is
     --rotate               Begin a new file, so that the current one can be deleted
     --vacuum-size=BYTES    Delete old files until the journal is this small
     --vacuum-time=AGE      Delete the files that are older than this
     --vacuum-files=N       Delete old files until this many are left

Options that a machine does not need, but accepts:
  -a --all, -l --full, -m --merge, --system, --sync, --flush"""
