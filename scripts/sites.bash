# Cuts and repairs the link between the sites fra and iad, for scripts/sites and scripts/shop. Source it after nodes.bash.
# The nodes of iad dial those of fra. Nodes without a site are left alone.

# nodes_at SITE…: prints the names of their nodes.
nodes_at() {
  local name
  for name in "${names[@]}"; do
    if [[ -e $(config "$name") && " $* " == *" $(setting "$name" site) "* ]]; then echo "$name"; fi
  done
}

set_links() {
  local name
  for name in $(nodes_at iad); do
    sed "s/^links: .*/links: $1/" "$(config "$name")" >"$folder/new"
    mv "$folder/new" "$(config "$name")"
    if runs "$name"; then "$program" reload "$name" >/dev/null; fi
  done
}

link_to_fra() {
  local name list=
  for name in $(nodes_at fra); do list+="${list:+, }127.0.0.1:$(setting "$name" link_port)"; done
  set_links "[$list]"
}

link_state() {
  local status
  # The exit code is not 0 while a site is unreachable.
  status=$("$program" cluster status --json --local "$1" 2>/dev/null) || true
  case $status in
  *'"up":true'*) echo up ;;
  ?*) echo down ;;
  esac
}

# wait_for_link up|down: waits until all running nodes report that.
wait_for_link() {
  local name deadline=$((SECONDS + 60))
  for name in $(nodes_at fra iad); do
    while runs "$name" && [[ $(link_state "$name") != "$1" ]]; do
      ((SECONDS < deadline)) || die "the link is not $1: see kvs cluster status --local $name"
      sleep 0.1
    done
  done
}

require_sites() {
  local site name
  for site in fra iad; do
    for name in $(nodes_at "$site"); do ! runs "$name" || continue 2; done
    die "the site $site does not run; start it with: make $(basename "$0")"
  done
}

cut_link() {
  require_sites
  set_links '[]'
  wait_for_link down
  echo "The link is cut. Both sites still accept writes."
}

repair_link() {
  require_sites
  link_to_fra
  wait_for_link up
  echo "The link is up. The sites now exchange the writes that they missed."
}
