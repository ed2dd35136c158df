#!/bin/sh -e
# A privileged container has a /proc and a /sys of its own. These two settings there are the host's, so files hide them.
for setting in /proc/sys/net/netfilter/nf_conntrack_max /sys/module/nf_conntrack/parameters/hashsize; do
  echo 0 >"/${setting##*/}"
  mount --no-mtab --bind "/${setting##*/}" "$setting"
done
exec /usr/bin/kube-proxy "$@"
