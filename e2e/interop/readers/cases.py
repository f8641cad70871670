"""Generates files. A case is ordinary, or has one odd place among ordinary lines."""

import dataclasses
import json
from collections.abc import Callable, Sequence
from random import Random


@dataclasses.dataclass
class Case:
    extension: str
    # The text of each layer, the base first.
    layers: list[str]
    # The odd lines of the last layer. A message must name one of them, or the setting, or else only the file.
    lines: Sequence[int] = ()
    setting: str = ""
    # KVS must give no message.
    is_ordinary: bool = False
    # KVS must give a message even if the reader refuses the file.
    is_mistake: bool = False


Generator = Callable[[Random], Case]

NAMES = "host port timeout replicas enabled region image level path limit ratio owner".split()
WORDS = "db1 eu-west-1 info nginx:1.27 /var/log 10.0.0.1 1.2.3 512Mi 30s 100m v2 none online 5xx e2e a_b".split()
NUMBERS = "0 1 -1 8080 0.5 1.10 -2.75 1000000 true false".split()


def some(random: Random, parts: Sequence[str], most: int) -> str:
    return "".join(random.choices(parts, k=random.randint(1, most)))


def among(random: Random, extension: str, ordinary: list[str], odd: str) -> Case:
    """Puts the odd lines between the ordinary entries."""
    at = random.randint(0, len(ordinary))
    first = "".join(f"{entry}\n" for entry in ordinary[:at]).count("\n") + 1
    text = "\n".join([*ordinary[:at], odd, *ordinary[at:]]) + random.choice(["\n", "\n", ""])
    return Case(extension, [text], range(first, first + odd.count("\n") + 1))


# YAML

KEYWORDS = "yes no on off y n true false null ~ .inf -.inf +.inf .nan inf nan = <<".split()
DIGITS = "0 0 1 7 8 9 12 30 59 60 644 2024".split()
SIGNS = "_ . . : e E e+ e- + - 0x 0X 0o 0O 0b F ,".split()


def odd_scalar(random: Random) -> str:
    def digits(most: int = 2) -> str:
        return some(random, DIGITS, most)

    sign = random.choice(["", "", "", "-", "+"])
    word = random.choice(KEYWORDS)
    date = random.choice(["2024-02-09", "2024-2-9", "1999-12-31"])
    return random.choice([
        random.choice([word, word.upper(), word.title(), word.title().swapcase(), ".NaN"]),
        random.choice([word, word.upper(), word.title()]),
        sign + some(random, DIGITS + SIGNS, 5),
        sign + digits() + random.choice(SIGNS) + digits(),
        sign + random.choice(["0", "0x", "0X", "0o", "0b", "0_", ".", ""]) + digits(random.choice([1, 2, 12])),
        sign + random.choice(["", digits()]) + random.choice(["", ".", ".5"]) + random.choice(["e", "E+", "e-"]) + digits(),
        sign + ":".join(digits(1) for _ in range(random.randint(2, 3))) + random.choice(["", ".5"]),
        f"0x{random.getrandbits(random.choice([8, 60, 64, 128, 160])):x}",
        date + random.choice(["", "", "T10:00:00Z", " 10:00:00", "t1:02:03.5 +2", "T10:00", "-rc1"]),
    ])


def yaml_entries(random: Random) -> list[str]:
    def scalar() -> str:
        return random.choice([*WORDS, *NUMBERS, "yes please", "https://example.org/a?b=c#d", f'"{odd_scalar(random)}"',
                              f"'{odd_scalar(random)}'", "null", "[]", "Zoë"])

    return [random.choice([
        f"{name}: {scalar()}",
        f"{name}: {scalar()} # on or off, since 2024-02-09",
        f"{name}:\n  - {scalar()}\n  - {scalar()}",
        f"{name}:\n  404: {scalar()}\n  'on': {scalar()}",
        f"{name}: |\n  mode: 0644\n  yes\nafter_{name}: 1",
    ]) for name in random.sample(NAMES, random.randint(1, 4))]


def ordinary_yaml(random: Random) -> Case:
    return Case("yaml", ["\n".join(yaml_entries(random)) + "\n"], is_ordinary=True)


def yaml_value(random: Random) -> Case:
    form = random.choice(["odd: {}", "odd: {}", "odd:\n  - {}", "odd: [{}]", "odd: {{a: {}}}", "odd: &a {}\nsame: *a"])
    return among(random, "yaml", yaml_entries(random), form.format(odd_scalar(random)))


def yaml_name(random: Random) -> Case:
    form = random.choice(["odd:\n  {}: 1", "odd:\n  {}: 1", "odd: &a {}\nsame:\n  *a : 1"])
    return among(random, "yaml", yaml_entries(random), form.format(odd_scalar(random)))


def yaml_tag(random: Random) -> Case:
    tag = random.choice("! !!str !!int !!float !!bool !!null !!binary !!timestamp !Ref".split())
    value = random.choice([odd_scalar(random), "12", "'12'", "1.5", "aGk=", "true", "''"])
    odd = random.choice([f"odd: {tag} {value}"] * 4 + [f"odd:\n  {tag} {value}: 1", "odd: !!set {a, b}", "odd: !!omap [a: 1, b: 2]",
                                                       "odd: !!pairs [a: 1]", "odd: !!map {a: 1}", "odd: !!seq [1]"])
    return among(random, "yaml", yaml_entries(random), odd)


def yaml_text(random: Random) -> Case:
    parts = ["a", "b", " ", " ", "\t", ":", "#", "?", "-", ",", "''", "é", "😀", "\u00a0", "\u0085", "\u2028", "\\n", "\\/", "\\x41",
             "\\u00e9", "\\N", "\\_", "\\\n  ", "\n  ", "\n\n  ", "\n    "]
    form = random.choice(["odd: a{}", "odd: '{}'", 'odd: "{}"', "odd: [a{}]", "odd: {{a{}}}", "odd: |\n  {}", "odd: >\n  {}",
                          "odd: |+\n  {}", "odd: >-\n  {}"])
    return among(random, "yaml", yaml_entries(random), form.format(some(random, parts, 5)))


def yaml_merge(random: Random) -> Case:
    """Merge keys and repeated names, in any order."""
    members = random.choices(["<<: *a", "<<: *b", "<<: [*a, *b]", "<<: {p: 7}", "p: 5", "q: {s: 6}", "'p': 8", "r: 9", "'<<': *a"],
                             k=random.randint(1, 3))
    odd = "one: &a {p: 1, q: {t: 2}}\ntwo: &b {p: 3, r: 4}\nodd:" + "".join(f"\n  {member}" for member in members)
    return among(random, "yaml", yaml_entries(random), odd)


def ordinary_merge(random: Random) -> Case:
    merged = random.choice(["*a", "[*a, *b]"])
    return Case("yaml", [f"one: &a {{p: 1, q: 2}}\ntwo: &b {{p: 3, r: 4}}\nboth:\n  <<: {merged}\n  q: 5\n"], is_ordinary=True)


# JSON

def json_with(random: Random, gaps: Sequence[str], commas: Sequence[str], odd: str = "") -> str:
    def gap() -> str:
        return random.choice(gaps)

    def value() -> str:
        text = json.dumps(random.choice([*WORDS, "http://a/*b*/", "// c", ",]", 'a"//', "\\"]))
        return random.choice([text, random.choice(NUMBERS), f"[{gap()}{text}{gap()}{random.choice(commas)}{gap()}]"])

    members = [f'{gap()}"{name}"{gap()}:{gap()}{value()}{gap()}' for name in random.sample(NAMES, random.randint(1, 4))]
    return f"{gap()}{{{odd}{','.join(members)}{random.choice(commas)}{gap()}}}{gap()}"


def ordinary_json(random: Random) -> Case:
    gaps = ["", "", " ", "\n", "\r\n", ' // it\'s "a": {\n', "/* a,\n ] */", "/**/"]
    return Case("json", [json_with(random, gaps, ["", ","]) for _ in range(random.randint(1, 2))], is_ordinary=True)


def json_value(random: Random) -> Case:
    value = random.choice([odd_scalar(random), "'a'", "[1,,]", "[,]", "1/**/2", "1 # a\n", "{a: 1}", '1, /* " */ "odd": 2', '"\\x41"'])
    text = json_with(random, ["", " /* a */ "], ["", ","], f'\n\n"odd": {value},\n')
    return Case("json", [text], [3])


# Variables

def env_entries(random: Random) -> list[str]:
    def value() -> str:
        word = random.choice(WORDS + NUMBERS)
        return random.choice([word, word, f'"{word} # a"', f"'{word}'", f"{word} # a $NOTE", "", "#fff", "pa$word", "5$", "'$2y$10$Ab$$'",
                              '"a\\nb"', '"a\nb"', "C:\\temp", "postgres://u:p@db/a?b=c"])

    return [random.choice(["", "", "export ", "# A=${B}\n"]) + f"{name.upper()}={value()}" for name in random.sample(NAMES, random.randint(1, 4))]


def ordinary_env(random: Random) -> Case:
    return Case("env", ["\n".join(["BASE=1", *env_entries(random)]) + "\n" for _ in range(random.randint(1, 2))], is_ordinary=True)


def env_value(random: Random) -> Case:
    # A plan does not print control characters such as \a, so the letter is no escape.
    parts = ["c", "1", " ", "\t", "\u00a0", "#", " #", "=", "'", '"', "`", "\\", "\\\\", "\\n", "\\'", '\\"', "\\$", "\\x41", "$", "$$", "{", "}",
             "$HOST", "${HOST}", "${PORT:-1}", "${PORT-1}", "${UNSET}", "${PATH}", "${}", "é"]
    quote = random.choice(["", "'", '"'])
    value = random.choice([some(random, parts, 4)] * 3 + [odd_scalar(random)])
    entries = [entry for entry in env_entries(random) if not {"'", '"'} & set(entry)]
    return among(random, "env", entries, f"ODD={quote}{value}{quote}")


def env_name(random: Random) -> Case:
    name = some(random, ["A", "b", "1", "_", ".", "-", " ", "'", "é", "[0]", "export ", "#", ":", "HOST"], 3)
    case = among(random, "env", env_entries(random), name + random.choice(["=1", " = 1", ": 1", ""]))
    # If the odd name repeats an ordinary one, the message names the later of the two lines.
    lines = enumerate(case.layers[0].split("\n"), 1)
    repeats = [number for number, line in lines if "HOST" in name and line.removeprefix("export ").startswith("HOST=")]
    return dataclasses.replace(case, lines=[*case.lines, *repeats])


def properties_entries(random: Random) -> list[str]:
    values = [*WORDS, *NUMBERS, "", "${app.name}", "a,\\\n  b", "caf\\u00e9", '"a" # b', "yes", "0644"]
    return [random.choice(["", "", "# é\n"]) + f"app.{name}{random.choice(['=', ' = ', ': '])}{random.choice(values)}"
            for name in random.sample(NAMES, random.randint(1, 4))]


def ordinary_properties(random: Random) -> Case:
    layers = ["\n".join(["base=1", *properties_entries(random)]) + "\n" for _ in range(random.randint(1, 2))]
    return Case("properties", layers, is_ordinary=True)


def properties_line(random: Random) -> Case:
    parts = ["a", "1", " ", "\t", "=", ":", "#", "!", ",", "\\\\", "\\ ", "\\=", "\\t", "\\u0041", "\\u00", "\\\n", "\\\n  ", "é", "'", "[]", "[0]"]
    odd = random.choice([f"odd={some(random, parts, 4)}z", f"odd{some(random, parts, 3)}=a, b", "odd[]=a, b", f"odd={odd_scalar(random)}",
                         "#---\nspring.config.activate.on-profile=prod\nodd=1"])
    return among(random, "properties", properties_entries(random), odd)


# Layers

def block(document: object, indent: str = "") -> str:
    if not isinstance(document, dict) or not document:
        return f" {json.dumps(document)}\n"
    return "\n" * bool(indent) + "".join(f"{indent}{name}:{block(value, indent + '  ')}" for name, value in document.items())


def tree(random: Random, leaves: Sequence[object]) -> dict[str, object]:
    """Each name has the same shape in all trees, unless the leaves have others."""
    def section() -> dict[str, object]:
        fields = {name: random.choice(leaves) for name in random.sample(NAMES[:4], random.randint(1, 3))}
        return fields | random.choice([{}, {"hosts": random.sample(WORDS, random.randint(1, 3))}])

    return {name: section() | random.choice([{}, {"pool": section()}]) for name in random.sample(["db", "web", "log"], 2)}


def ordinary_layers(random: Random) -> Case:
    return Case("yaml", [block(tree(random, [1, 0, "a", "", False])) for _ in range(random.randint(2, 3))], is_ordinary=True)


def reshaped_layers(random: Random) -> Case:
    """Layers that change the type of a field, or remove it."""
    return Case("yaml", [block(tree(random, [1, "a", None, [], [1], {}, {"a": 1}, {"b": None}])) for _ in range(2)])


def mistaken_layer(random: Random) -> Case:
    text = random.choice(["replicas:3", "replicas=3", "- replicas: 3", "3", "[]", "db.host:a\ndb.port:1"])
    return Case("yaml", [block(tree(random, [1])), f"{text}\n"], is_mistake=True)


def respelled_layers(random: Random) -> Case:
    """Both layers have one setting, with dots or nested maps."""
    def layer(value: str) -> str:
        dots = [random.choice([".", "\n"]) for _ in range(2)]
        document: object = value
        for name in reversed(f"spring{dots[0]}datasource{dots[1]}url".split("\n")):
            document = {name: document}
        return block(document)

    return Case("yaml", [random.choice(["", "spring.name: a\n"]) + layer("test"), layer("production")], setting="datasource")


YAML: list[Generator] = [ordinary_yaml, ordinary_merge, yaml_merge, yaml_tag, *[yaml_name, yaml_text] * 2, *[yaml_value] * 6]
LAYERS: list[Generator] = [ordinary_layers, mistaken_layer, respelled_layers]
JSON: list[Generator] = [ordinary_json, json_value]
ENV: list[Generator] = [ordinary_env, env_name, *[env_value] * 4]
PROPERTIES: list[Generator] = [ordinary_properties, *[properties_line] * 2]
