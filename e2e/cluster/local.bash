# Chooses and starts a Kubernetes cluster on this machine, for the scenarios and for `make kubernetes`. Source it after
# scripts/lib.bash. It has to run with the Bash 3.2 of macOS.
#
# The variable `provider` is `kind`, or `native` for e2e/cluster/cluster. The caller names its cluster with `kind_name`
# and SITE, and sets KUBECONFIG to a file of its own, so that neither kind nor kubectl uses that of the user.

cluster=$root/e2e/cluster/cluster

# Both print why the provider cannot run.
has_kind() {
  { docker info >/dev/null; } 2>&1 && return
  echo "To use Docker, install and start it. On Linux, your user must be in the group docker."
  return 1
}
has_native() {
  "$cluster" check 2>&1 && return
  echo "A cluster without Docker requires root on Linux."
  return 1
}

# choose_provider PROVIDER…: chooses the first that can run here.
choose_provider() {
  local reason reasons=
  for provider; do
    if reason=$("has_$provider"); then return; fi
    reasons+=$'\n'$reason
  done
  die "the cluster cannot run on this machine:$reasons"
}

# download NAME URL CHECKSUM_URL: installs a program into the folder of tools.
download() {
  local file=$cache/tools/$1 sum
  say "Downloading $2 (once)"
  mkdir -p "$cache/tools"
  curl -fsSL -o "$file.part" "$2" && sum=$(curl -fsSL "$3") || die "$1 could not be downloaded; install it, and run this again"
  [[ $(openssl dgst -sha256 <"$file.part") == *"${sum%% *}" && $sum ]] || die "the download of $1 has a wrong checksum"
  chmod +x "$file.part"
  mv "$file.part" "$file"
}

# kind runs Kubernetes 1.33 or newer from version 0.28 on.
has_recent_kind() { [[ $(kind version 2>/dev/null) =~ ^kind\ v([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] > 0 || BASH_REMATCH[2] >= 28)); }

install_kind() {
  local system processor url
  system=$(uname -s | tr '[:upper:]' '[:lower:]') processor=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
  has_recent_kind || PATH=$cache/tools:$PATH
  url=https://github.com/kubernetes-sigs/kind/releases/download/v0.32.0/kind-$system-$processor
  has_recent_kind || { download kind "$url" "$url.sha256sum" && hash -r; }
  PATH=$PATH:$cache/tools
  url=https://dl.k8s.io/release/v1.36.1/bin/$system/$processor/kubectl
  command -v kubectl >/dev/null || download kubectl "$url" "$url.sha256"
}

# Installs what the provider lacks, and puts kubectl on the PATH.
prepare_provider() {
  case $provider in
  kind) install_kind ;;
  native)
    "$root/scripts/setup" e2e
    "$cluster" prepare >&2
    PATH=$PATH:${KVS_E2E_CLUSTER:-$cache/kubernetes}/bin
    ;;
  esac
}

# start_cluster MACHINES [OPTION OF KIND…]: creates the cluster, or starts the one that exists with its data, and writes
# the file in KUBECONFIG.
start_cluster() {
  local file machine
  case $provider in
  kind)
    if [[ $'\n'$(kind get clusters 2>/dev/null)$'\n' == *$'\n'$kind_name$'\n'* ]]; then
      for machine in $(kind get nodes --name "$kind_name"); do docker start "$machine" >/dev/null; done
    else
      kind create cluster --name "$kind_name" "${@:2}" >&2
    fi
    kind get kubeconfig --name "$kind_name" >"$KUBECONFIG"
    ;;
  native)
    file=$("$cluster" resume "$1")
    cp "$file" "$KUBECONFIG"
    ;;
  esac
  retry "the API server does not answer" kubectl get --raw /readyz
}

# retry COMPLAINT COMMAND…: repeats the command until it succeeds, for up to five minutes.
retry() {
  local deadline=$((SECONDS + 300)) printed
  until printed=$("${@:2}" 2>&1); do
    ((SECONDS < deadline)) || { say "$printed"; die "$1"; }
    sleep 1
  done
}

load_images() { # archive…
  local archive machine machines
  case $provider in
  kind)
    machines=$(kind get nodes --name "$kind_name")
    for machine in $machines; do
      # shellcheck disable=SC2002 # kind passes the open file to Docker, which needs a pipe as in docker_save.
      for archive; do cat "$archive" | kind load image-archive --name "$kind_name" --nodes "$machine" /dev/stdin; done
    done
    ;;
  native) "$cluster" load "$@" ;;
  esac
}

# Deletes the cluster with all data.
delete_cluster() {
  case $provider in
  kind) kind delete cluster --name "$kind_name" ;;
  native) "$cluster" down ;;
  esac
}
