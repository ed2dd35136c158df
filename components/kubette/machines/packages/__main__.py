"""The entry point of a machine's apt commands, whose scripts `machines.disk.programs` writes."""

import sys

from kubette.machines.packages import apt

sys.exit(apt.main(sys.argv[1], sys.argv[2:]))
