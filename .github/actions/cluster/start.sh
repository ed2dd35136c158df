#!/usr/bin/env bash
# Installs the kubette that this file came with, and starts a cluster or rehearses. action.yml describes the inputs.
set -euo pipefail

checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd -P)

check_boolean() {
  if [ "$2" != true ] && [ "$2" != false ]; then
    echo "::error::The input $1 must be true or false."
    exit 1
  fi
}

# Only GitHub's own runners are changed, because they are discarded after the job. Root needs no change.
may_prepare_runner() {
  [ "${RUNNER_ENVIRONMENT:-}" = github-hosted ] && [ "$(id -u)" != 0 ]
}

allow_user_namespaces() {
  local setting=kernel.apparmor_restrict_unprivileged_userns
  if [ "$(sysctl -n "$setting" 2>/dev/null)" = 1 ]; then
    sudo -n sysctl -w "$setting=0" || echo "::warning::AppArmor may deny user namespaces to kubette."
  fi
}

# Ubuntu 26.04 would apply its profiles for curl and other programs inside pods too. kubette's profile prevents that.
load_apparmor_profile() {
  local path=/etc/apparmor.d/kubette
  command -v apparmor_parser >/dev/null || return 0
  kubette doctor --apparmor-profile | sudo -n tee "$path" >/dev/null && sudo -n apparmor_parser -r "$path" ||
    echo "::warning::AppArmor may confine programs inside pods."
}

# systemd delegates the cgroup of a user's service. Runner.Worker starts each step, so later steps inherit its cgroup.
move_job_into_cgroup() {
  local uid group workers pid
  uid=$(id -u)
  group=/sys/fs/cgroup/user.slice/user-$uid.slice/user@$uid.service/github-job
  sudo -n systemctl start "user@$uid" && sudo -n mkdir -p "$group" || return
  workers=$(pgrep -x -u "$uid" Runner.Worker) || echo "::warning::Clusters that later steps start will have no cgroup."
  for pid in $$ $workers; do
    echo "$pid" | sudo -n tee "$group/cgroup.procs" >/dev/null || return
  done
}

# The report has the names of other people's objects, so the runner must not take any of its lines for a command.
rehearse() {
  local words report token code=0
  read -r -a words <<<"${INPUT_REHEARSE//$'\n'/ }"
  report=$(kubette rehearse "${words[@]}") || code=$?
  token=kubette-$RANDOM$RANDOM$RANDOM
  printf '%s\n' "::stop-commands::$token" "$report" "::$token::"
  printf '    %s\n' "${report//$'\n'/$'\n    '}" >>"$GITHUB_STEP_SUMMARY"
  return "$code"
}

check_boolean kind "$INPUT_KIND"
check_boolean install_only "$INPUT_INSTALL_ONLY"
if [ "$INPUT_INSTALL_ONLY" = true ] && [ -n "$INPUT_CLUSTER_NAME$INPUT_CONFIG$INPUT_ARGS" ]; then
  echo "::warning::cluster_name, config and args have no effect with install_only."
fi
if [ -n "$INPUT_REHEARSE" ] && [ "$INPUT_CLUSTER_NAME$INPUT_CONFIG$INPUT_ARGS$INPUT_KIND$INPUT_INSTALL_ONLY" != falsefalse ]; then
  echo "::error::The input rehearse cannot be combined with another."
  exit 1
fi

venv=$("$checkout/scripts/install")
# The environment's own directory would hide the job's python and etcd.
programs=$(mktemp -d "$RUNNER_TEMP/kubette.XXXXXX")
ln -s "$venv/bin/kubette" "$venv/bin/kubectl" "$programs"
echo "$programs" >>"$GITHUB_PATH"
export PATH=$programs:$PATH
kubette version
if [ -n "$INPUT_REHEARSE" ]; then
  rehearse
  exit
fi

start=(kubette up)
if [ "$INPUT_KIND" = true ]; then
  shim=$(kubette shim kind)
  ln -s "$shim" "$programs/kind"
  start=(kind create cluster)
fi
[ -z "$INPUT_CLUSTER_NAME" ] || start+=("--name=$INPUT_CLUSTER_NAME")
[ -z "$INPUT_CONFIG" ] || start+=("--config=$INPUT_CONFIG")
read -r -a flags <<<"${INPUT_ARGS//$'\n'/ }"

if may_prepare_runner; then
  allow_user_namespaces
  load_apparmor_profile
  move_job_into_cgroup || echo "::warning::The job has no cgroup, so limits of CPU and memory have no effect."
fi
if [ "$INPUT_INSTALL_ONLY" = false ]; then
  "${start[@]}" "${flags[@]}"
fi
