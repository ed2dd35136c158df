"""The programs that a user types, such as `systemctl` and `journalctl`. They run outside PID 1."""
