# Reads commands from the docs, for the tests in this folder: source it after scripts/lib.bash.

# commands PAGE [HEADING]: prints the lines of the page's shell blocks, or of those directly below one heading.
commands() {
  awk -v wanted="${2:-}" '
    /^```/ { inside = $0 == "```sh"; next }
    !inside && /^#+ / { heading = $0; sub(/^#+ /, "", heading) }
    inside && (wanted == "" || heading == wanted) { print; found = 1 }
    END { exit !found }' "$root/$1" || die "$1 has no commands${2:+ below \"$2\"}"
}
