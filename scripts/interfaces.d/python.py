"""Prints what griffe finds between the packages in two folders. Its own command would add a work tree to the repository."""

import sys

import griffe  # type: ignore[import-not-found]

# Most options of the library are members of a TypedDict.
extensions = griffe.load_extensions("unpack_typeddict")
old, new = (
    griffe.load("kvs", search_paths=[folder], extensions=extensions)
    for folder in sys.argv[1:]
)
for breakage in griffe.find_breaking_changes(old, new):
    values = (breakage.old_value, breakage.new_value)
    detail = " -> ".join(
        str(getattr(value, "name", value)) for value in values if value is not None
    )
    print(f"{breakage.obj.path}: {breakage.kind.value}: {detail}")
