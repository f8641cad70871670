# How programs are linked statically. Source it after lib.bash.

# Sets `static_flags` to the options of rustc.
find_static_flags() {
  # The linker prefers a shared libstdc++, so the first folder that it searches has only the static one.
  local folder=$CARGO_TARGET_DIR/static-libraries library
  library=$("${CXX:-c++}" -print-file-name=libstdc++.a)
  [[ -f $library ]] || die "the static C++ library, libstdc++.a, is not installed"
  mkdir -p "$folder"
  ln -sfn "$library" "$folder/libstdc++.a"
  static_flags=(-C target-feature=+crt-static -L "native=$folder"
    # rustc names libstdc++ after the C library, which it needs. Only lld looks back, and on ARM the linker is GNU ld.
    -C 'link-arg=-Wl,-Bstatic,--start-group,-lstdc++,-lm,-lc,-lgcc_eh,-lgcc,--end-group')
  [[ ! ${CODEGEN:-} ]] || static_flags+=("-C$CODEGEN")
}

# linking_statically COMMAND…: runs a development build whose programs are static. RUSTFLAGS would compile all
# dependencies again, so a wrapper passes the flags to the programs alone. Cargo does not notice a wrapper, but each
# program reads the variable, and is therefore linked again whenever that changes.
linking_statically() {
  find_static_flags
  KVS_LINK_FLAGS=$(printf '%s\n' "${static_flags[@]}") RUSTC_WRAPPER=$root/scripts/static-rustc "$@"
}
