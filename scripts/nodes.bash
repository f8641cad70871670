# Starts and stops nodes on this machine, for scripts/cluster, sites and shop. They source lib.bash first, and set
# `folder` and `names`.
: "${root:?}" "${folder:?}" "${names:?}"

given=${KVS_BIN:-$(command -v cargo >/dev/null || command -v kvs || true)}
program=${given:-$CARGO_TARGET_DIR/trial/kvs}
log=$(mktemp)
trap 'rm -f "$log"' EXIT
unset "${!KVS__@}" KVS_SERVER KVS_TOKEN

build() {
  [[ ! $given ]] || return 0
  "$root/scripts/setup" build
  "$root/scripts/trial-program" >/dev/null
}

config() { echo "$folder/$1.yaml"; }
# setting NAME KEY: prints a value from its configuration.
setting() { sed -n "s/^$2: //p" "$(config "$1")"; }
url() { echo "http://127.0.0.1:$(setting "$1" port)"; }
# Whether this node runs with our configuration: a node of another folder may have the same name.
runs() { "$program" status "$1" --json 2>/dev/null | grep -qF "\"config\":\"$(config "$1")\""; }

is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# free_port FROM OFFSET…: prints the first of a row of ports, one for each node, that is free at each of these offsets.
free_port() {
  local first at offset
  for ((first = $1; first <= $1 + 900; first += 20)); do
    for at in "${!names[@]}"; do
      for offset in "${@:2}"; do is_free $((first + at + offset)) || continue 3; done
    done
    echo "$first" && return
  done
  die "there are not enough free ports for ${#names[@]} nodes from $1 on"
}

make_cluster_file() {
  mkdir -p "$folder"
  [[ -e $folder/cluster.kvs ]] || "$program" cluster new --out "$folder/cluster.kvs" >&2
}

# Starts all at once, since an empty node waits for the others.
start_nodes() {
  local name began=()
  for name in "${names[@]}"; do
    runs "$name" && continue
    "$program" start "$(config "$name")" >>"$log" 2>&1 &
    began+=($!)
  done
  for job in "${began[@]}"; do wait "$job" || die "a node did not start: $(<"$log")"; done
}

is_ready() { "$program" status "$1" --json 2>/dev/null | grep -q '"mode":"normal"'; }

wait_until_ready() {
  local name deadline=$((SECONDS + 60))
  for name in "${names[@]}"; do
    until is_ready "$name"; do
      ((SECONDS < deadline)) || die "$name is not ready: see ~/.kvs/logs/kvs_$name.yaml.log"
      sleep 0.1
    done
  done
}

stop_nodes() {
  [[ -x $program ]] || die "$program does not exist, so no node was started"
  local name
  for name in "${names[@]}"; do
    if runs "$name"; then "$program" stop "$name"; else say "$name does not run"; fi
  done
}

wipe() {
  stop_nodes
  local at
  for at in "${!names[@]}"; do rm -rf -- "$(config "${names[at]}")" "$folder/data$((at + 1))"; done
  rm -f -- "$folder/cluster.kvs"
  # The folder may have other files, which stay.
  rmdir -- "$folder" 2>/dev/null || true
}
