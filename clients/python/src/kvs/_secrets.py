"""Keeps the stored names below a segment `secrets` out of messages, since the key of a map can be a secret itself."""

Path = tuple[object, ...]

SECRETS = "secrets"


class Declared(str):
    """A name that comes from the application: a segment of the bound key, or a field of the type."""


def root_of(key: str) -> Path:
    return tuple(map(Declared, key.split("/"))) if key else ()


def shown(path: Path, start: int = 0) -> str:
    """Joins the names from `start` on, with an asterisk for each that may be secret. An integer is an index."""
    first_secret = path.index(SECRETS) + 1 if SECRETS in path else len(path)
    names = [
        str(name) if index < first_secret or isinstance(name, Declared | int) else "*"
        for index, name in enumerate(path)
    ]
    return "/".join(names[start:])


def shown_key(prefix: str, name: str) -> str:
    """A key below a prefix, with one asterisk for all of its segments that may be secret."""
    path = list(root_of(prefix))
    for segment in filter(None, name.split("/")):
        if SECRETS in path:
            return shown((*path, segment))
        path.append(segment)
    return shown(tuple(path))
