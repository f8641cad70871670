# Runs a container that boots systemd (systemd-nspawn), for scripts that test a service: source it after lib.bash.
# The container ends with the script, and cannot reach this machine's mounts, services or network.

# Creates $work, with the container's root in $tree. Later mounts end with the script.
prepare_container() {
  if [[ ${1:-} != --unshared ]]; then
    ((EUID == 0)) || die "a container needs root"
    unshare --mount true || die "mounting is not permitted here"
    [[ $(findmnt -nt cgroup2 -o TARGET) ]] || die "a container needs a mounted cgroup2"
    "$root/scripts/setup" systemd
    exec unshare --mount --propagation private "$0" --unshared
  fi
  mkdir -p "$cache"
  work=$(mktemp -d "$cache/container.XXXXXX")
  tree=$work/tree container='' own_cgroup='' variables=()
  # If this machine runs systemd, that creates a cgroup for the container. Otherwise this does.
  if [[ ! -d /run/systemd/system ]]; then
    own_cgroup=$(findmnt -nt cgroup2 -o TARGET | head -1)/${work##*/}
    mkdir -p /run/systemd
    mount -t tmpfs tmpfs /run/systemd
  fi
  mkdir -p "$tree"
  mount -t tmpfs -o mode=755 tmpfs "$tree"
  trap remove_container EXIT
}

remove_container() {
  halt
  [[ -z $own_cgroup ]] || find "$own_cgroup" -depth -type d -exec rmdir {} \; 2>/dev/null || true
  umount "$tree" && rm -rf "$work"
}

# boot [OPTION…]: starts the container, with further options of systemd-nspawn.
boot() {
  local name=${work##*/}
  local options=(--register=no --private-network --console=pipe "--machine=${name//./-}" --boot "--directory=$tree" "$@")
  (
    if [[ $own_cgroup ]]; then
      mkdir -p "$own_cgroup"
      echo "$BASHPID" >"$own_cgroup/cgroup.procs"
      options+=(--keep-unit)
      export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
    fi
    exec systemd-nspawn "${options[@]}" </dev/null >"$work/console" 2>&1
  ) &
  container=$!
  eventually "systemd has booted" booted
}

booted() {
  kill -0 "$container" 2>/dev/null || { cat "$work/console" >&2; die "the container has ended"; }
  inside systemctl show --property=Version >/dev/null 2>&1
}

halt() {
  [[ $container ]] || return 0
  # systemd-nspawn then stops the services, as at a shutdown.
  kill "$container" 2>/dev/null || true
  wait "$container" || true
  container=
}

first_process() { cut -d ' ' -f 1 "/proc/$container/task/$container/children"; }

# inside COMMAND…: runs a command in the container, with its environment and $variables.
inside() {
  env -i PATH=/usr/sbin:/usr/bin HOME=/root ${variables[@]+"${variables[@]}"} nsenter --target "$(first_process)" --all -- "$@"
}

# add_address IP: gives the container an address that is not one of loopback.
add_address() { nsenter --target "$(first_process)" --net -- ip address add "$1/32" dev lo; }

# eventually WHAT COMMAND…: waits up to a minute until the command succeeds.
eventually() {
  local what=$1 deadline=$((SECONDS + 60)); shift
  until "$@"; do
    if ((SECONDS >= deadline)); then
      inside journalctl --no-pager -n 40 >&2 || true
      die "not within a minute: $what"
    fi
    sleep 0.1
  done
  say "ok: $what"
}
