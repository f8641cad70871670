# Runs commands side by side, without mixing their output. Source it after lib.bash. It sets the trap for EXIT.

logs=$(mktemp -d)
# The names of the commands in the background, by their process groups.
running=()
failed=()

stop_background() {
  local group
  for group in "${!running[@]}"; do kill -- "-$group" 2>/dev/null || true; done
  rm -rf "$logs"
}
trap stop_background EXIT

timed() { # name command…
  local began=$SECONDS result=passed
  echo "== $1"
  "${@:2}" || result=FAILED
  echo "== $1: $result after $(elapsed $((SECONDS - began)))"
  [[ $result == passed ]]
}

in_foreground() { timed "$@" || failed+=("$1"); }

# Job control gives the command a process group, by which it can be stopped with its children. Without it, the shell would
# also make the command ignore SIGINT, which tests send.
in_background() { # name command…
  set -m
  timed "$@" </dev/null &>"$logs/$1" &
  running[$!]=$1
  set +m
}

# Waits for the commands in the background, and prints their output.
wait_for_background() {
  local group
  for group in "${!running[@]}"; do
    say "Waiting for: ${running[group]}"
    wait "$group" || failed+=("${running[group]}")
    cat "$logs/${running[group]}"
    unset 'running[group]'
  done
}

# Does the same, and then ends the script if any command has failed.
finish_all() {
  wait_for_background
  ((${#failed[@]} == 0)) || die "these parts failed, see above:$(printf '\n  %s' "${failed[@]}")"
}
