"""Pure: the priorities with which init writes to the journal (syslog(3))."""

ERR = 3
WARNING = 4
NOTICE = 5
INFO = 6
