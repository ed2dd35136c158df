#!/bin/sh
# PID 1 of a host without systemd. It mounts what a small distribution mounts, and runs the smoke test.
export PATH=/usr/sbin:/usr/bin
busybox mount -t proc proc /proc
busybox mount -t sysfs sysfs /sys
busybox mount -t cgroup2 cgroup2 /sys/fs/cgroup
busybox mount -t tmpfs tmpfs /run
busybox mkdir -p /dev/pts /dev/shm
busybox mount -t devpts -o ptmxmode=0666 devpts /dev/pts
busybox mount -t tmpfs tmpfs /dev/shm
busybox ln -s /proc/self/fd /dev/fd
busybox ip link set lo up
busybox hostname -F /etc/hostname
python3 -u /opt/smoke/driver.py
