# shellcheck shell=bash disable=SC2034
# For scripts/up and scripts/down: sets $in_container, and takes --container[=ENGINE] out of their arguments.
in_container=false
[ "$(uname -s)" = Linux ] || in_container=true
arguments=()
for word in "$@"; do
  case $word in
    --container) in_container=true ;;
    --container=*)
      in_container=true
      export KUBETTE_ENGINE=${word#*=}
      ;;
    *) arguments+=("$word") ;;
  esac
done
# bash 3.2 takes an empty array for an unset variable.
set -- ${arguments[@]+"${arguments[@]}"}
