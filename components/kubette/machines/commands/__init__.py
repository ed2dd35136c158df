"""The programs that replace the host's `date`, `ssh` and `scp` on a machine."""
