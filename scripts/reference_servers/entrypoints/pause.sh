#!/bin/sh
# The health check of `kubeadm upgrade` asks for the version, and waits for the exit.
[ "$1" != -v ] || exec /usr/bin/pause --version
# The program is catatonit. With -P, it starts nothing and only reaps orphans.
exec /usr/bin/pause -P
