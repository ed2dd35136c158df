# Plays the hardware of a set of servers, from a copy in their directory: host.sh STAGE NETWORK NAME...
# The stages start, switch and boot follow each other, each in further namespaces. ssh uses the stage connect.
set -euo pipefail

stage=$1
network=$2
shift 2
cd "$(dirname "$0")"
mapfile -t cgroups <server-cgroups

# The kubelet insists on setting these, and the kernel has only one of each.
KUBELET_SYSCTLS=(vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_max{keys,bytes})
# The kernel reports a reboot of a PID namespace as a SIGHUP of its init.
REBOOTED=129

address_of() {
  echo "$network.1${1#server}"
}

make_cgroup() {
  mkdir "$1"
  if [ -e "$1/cpuset.effective_cpus" ]; then # A new cpuset of cgroup v1 is empty.
    cat "$1/../cpuset.cpus" >"$1/cpuset.cpus"
    cat "$1/../cpuset.mems" >"$1/cpuset.mems"
  fi
}

enter_new_cgroups() {
  for group in "${cgroups[@]}"; do
    [ ! -d "$group/$1" ] || find "$group/$1" -depth -type d -delete
    make_cgroup "$group/$1"
    echo 0 >"$group/$1/cgroup.procs"
  done
}

start() {
  for group in "${cgroups[@]}"; do
    make_cgroup "$group"
    [ ! -e "$group/cgroup.controllers" ] || sed -E 's/\w+/+&/g' "$group/cgroup.controllers" >"$group/cgroup.subtree_control"
  done
  enter_new_cgroups starter
  exec unshare --net --pid --fork --mount-proc bash "$0" switch "$network" "$@"
}

switch() {
  ip link set lo up
  ip link add switch address 02:00:00:00:00:fe up type bridge
  ip address add "$network.1/24" dev switch
  # The gateway has no further route. As a router it says so at once, and clients need not wait for their timeouts.
  echo 1 >/proc/sys/net/ipv4/ip_forward
  # `connect` relies on every process of this cgroup being in this network.
  enter_new_cgroups switch
  for name; do
    echo "$(address_of "$name") $name"
  done >hosts
  for name; do
    install_server "$name"
    keep_running "$name" &
  done
  wait
}

# containerd changes only its databases in place, so the other files can be hard links into the cache.
copy_images() (
  cd kubernetes
  cp -a --link var "$1" 2>/dev/null || cp -a var "$1"
  find var -name '*.db' -exec cp --parents --remove-destination {} "$1" \;
)

install_server() {
  mkdir "$1" "$1"/{root,upper,work}
  mount -t overlay -o "lowerdir=kubernetes:debian,upperdir=$1/upper,workdir=$1/work" overlay "$1/root"
  # containerd cannot put its own overlays on an overlay.
  cp -a debian/var "$1/var"
  copy_images "$PWD/$1"
  mount --bind "$1/var" "$1/root/var"
  cp -r guest "$1/root/tmp/setup"
  cp hosts key key.pub host_key known_hosts "$1/root/tmp/setup"
  env -i PATH=/usr/sbin:/usr/bin unshare --root="$1/root" --mount-proc bash /tmp/setup/install.sh "$1" "$(address_of "$1")"
}

keep_running() {
  mkfifo "$1/power-button"
  while true; do
    local status=0
    power_on "$1" &
    wait $! || status=$?
    ip link delete "$1" 2>/dev/null || true # The kernel removes it too, but takes its time.
    [ $status = $REBOOTED ] || read -r _ <"$1/power-button"
  done
}

power_on() {
  enter_new_cgroups "$1"
  # In a cgroup namespace, systemd can neither see the host's cgroups nor create further hierarchies.
  exec env --default-signal unshare --cgroup --ipc --mount --net --uts --pid --fork bash "$0" boot "$network" "$1"
}

plug_in() {
  local switch=/proc/1/ns/net # This is still the /proc of the switch's PID namespace.
  ip link add eth0 address "02:00:00:00:00:0${1#server}" type veth peer name "$1" netns $switch
  nsenter --net=$switch ip link set "$1" master switch up
  ip address add "$(address_of "$1")/24" broadcast + dev eth0
  ip link set eth0 up
  ip route add default via "$network.1"
}

# Hides a file of the kernel behind an ordinary file, whose text comes from the standard input.
mask() {
  install -D --mode=644 /dev/null "run/masks/$1"
  cat >"run/masks/$1"
  mount --bind "run/masks/$1" "$1"
}

mount_proc() {
  mount -t proc proc proc
  mount --bind proc/sys proc/sys
  mount --bind proc/sys/net proc/sys/net
  mount -o remount,bind,ro proc/sys
  for setting in "${KUBELET_SYSCTLS[@]}"; do
    mask "proc/sys/$setting" <"/proc/sys/$setting"
  done
  mask proc/sys/kernel/random/boot_id </proc/sys/kernel/random/uuid
  [ ! -e proc/swaps ] || head -1 /proc/swaps | mask proc/swaps
  [ ! -e proc/sysrq-trigger ] || mask proc/sysrq-trigger </dev/null
}

mount_sys() {
  mount -t sysfs -o ro sysfs sys
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mount -t cgroup2 cgroup2 sys/fs/cgroup
    return
  fi
  mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  grep -E '^\S+ /sys/fs/cgroup/\S+ cgroup' /proc/mounts | while read -r _ point type options _; do
    mkdir ".$point"
    mount -t "$type" -o "$options" "$type" ".$point"
  done
  find /sys/fs/cgroup -maxdepth 1 -type l -exec cp -P {} sys/fs/cgroup \;
  mount -o remount,bind,ro sys/fs/cgroup
  systemd_flags=(systemd.unified_cgroup_hierarchy=0 SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1)
}

mount_dev() {
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev
  cp -a /dev/null dev/kmsg # The kubelet must be able to open it.
  mkdir dev/pts
  mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
}

boot() {
  local systemd_flags=()
  plug_in "$1"
  cd "$1/root"
  mount -t tmpfs -o mode=755 tmpfs run
  mount_proc
  mount_sys
  mount_dev
  pivot_root . mnt
  PATH=/usr/sbin:/usr/bin
  umount --lazy /mnt
  mount --make-rshared /
  exec setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-syslog,-mac_admin \
    env -i container=other /sbin/init "${systemd_flags[@]}"
}

connect() {
  local relay='exec 3<>"/dev/tcp/$0/22"; setpriv --pdeathsig=KILL cat <&0 >&3 & exec cat <&3'
  if ! read -r pid <"${cgroups[0]}/switch/cgroup.procs"; then
    echo "cannot connect to $1: the servers are not running" >&2
    exit 1
  fi
  exec nsenter --target "$pid" --net bash -ec "$relay" "$(address_of "$1")"
}

"$stage" "$@"
