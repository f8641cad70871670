"""Requires that KVS gives each generated file the value that its real reader gives, or a message that names the place.

    compare.py KVS FOLDER SEED COUNT READER…

Ordinary files must give the same value without any message. `run` installs the readers, and calls this.
"""

import collections
import dataclasses
import json
import math
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from random import Random

import cases
import tools
from cases import Case

LAYERS = ["base", "second", "third"]
MANIFEST = f"merge: true\nstages: [{{prefix: app, from: [{', '.join(LAYERS)}]}}]\n"
# Gives the stage a value if all cases are refused.
ANCHOR = "base/anchor.json"


@dataclasses.dataclass
class Outcome:
    """What KVS has made of a case."""
    # The JSON or text of each key below that of the file. A document has the empty name.
    texts: dict[str, str] = dataclasses.field(default_factory=dict)
    messages: list[str] = dataclasses.field(default_factory=list)
    # A plan that fails prints its notices too, so this includes cases that only have a notice.
    is_removed: bool = False


def as_values(outcomes: list[Outcome], _folder: Path) -> list[object]:
    return [json.loads(outcome.texts[""]) if "" in outcome.texts else outcome.texts for outcome in outcomes]


def through_spring(outcomes: list[Outcome], folder: Path) -> list[object]:
    """Spring reads what KVS stores, too, and only its own rules say which property a name stands for."""
    files = [folder / f"{number}.{'yaml' if '' in outcome.texts else 'keys'}" for number, outcome in enumerate(outcomes)]
    for file, outcome in zip(files, outcomes, strict=True):
        # JSON is YAML for Spring only if it escapes the line breaks of YAML 1.1.
        file.write_text(re.sub("[\x85\u2028\u2029]", lambda it: json.dumps(it[0])[1:-1], outcome.texts.get("", json.dumps(outcome.texts))))
    return tools.spring([[file] for file in files])


@dataclasses.dataclass
class Reader:
    read: Callable[[tools.Files], list[object]]
    generators: list[cases.Generator]
    # What an application gets from KVS.
    receive: Callable[[list[Outcome], Path], list[object]] = as_values
    # Whether all its numbers are doubles, so that it loses digits which KVS keeps.
    rounds: bool = False


READERS = {
    "helm": Reader(tools.helm, [*cases.YAML * 2, *cases.LAYERS, cases.reshaped_layers], rounds=True),
    "pyyaml": Reader(tools.pyyaml, cases.YAML),
    "python-dotenv": Reader(tools.python_dotenv, cases.ENV),
    "node-config": Reader(tools.node_config, [*cases.YAML, *cases.JSON * 4, *cases.LAYERS, cases.reshaped_layers], rounds=True),
    # Spring keeps the fields of a map that a later layer replaces, and KVS follows Helm, as the manual says.
    "spring": Reader(tools.spring, [*cases.YAML, *cases.PROPERTIES * 2, *cases.LAYERS], through_spring),
}


def write(generated: list[Case], folder: Path) -> tools.Files:
    for layer in LAYERS:
        (folder / layer).mkdir(parents=True)
    (folder / "kvs-apply.yaml").write_text(MANIFEST)
    (folder / ANCHOR).write_text("1")
    files = [[folder / layer / f"case{number}.{case.extension}" for layer in LAYERS[:len(case.layers)]]
             for number, case in enumerate(generated)]
    for case, layers in zip(generated, files, strict=True):
        for text, file in zip(case.layers, layers, strict=True):
            file.write_bytes(text.encode())
    return files


def plan(kvs: str, folder: Path, files: tools.Files) -> list[Outcome]:
    """One refusal stops the plan of all cases, so this deletes the files that it names, and tries again."""
    outcomes = [Outcome() for _ in files]
    while True:
        done = subprocess.run([kvs, "plan", ".", "--offline", "--json", "--show-secrets"], cwd=folder, capture_output=True)
        named = collections.defaultdict(list)
        for message in done.stderr.decode().split("\n"):
            for number in set(re.findall(r"\bcase(\d+)\.", message)):
                named[int(number)].append(message)
        for number, messages in named.items():
            outcomes[number] = Outcome(messages=messages, is_removed=done.returncode != 0)
        if done.returncode == 0:
            break
        if done.returncode != 1 or not named:
            sys.exit(f"kvs plan has failed with {done.returncode}: {done.stderr.decode()}")
        for file in (file for number in named for file in files[number]):
            file.unlink()
    for line in done.stdout.decode().split("\n")[:-1]:
        value = json.loads(line)
        if key := re.fullmatch(r"app/case(\d+)/?(.*)", value["key"], re.DOTALL):
            # The text of the line has the digits of the numbers.
            outcomes[int(key[1])].texts[key[2]] = value["text"] if "text" in value else line.partition(',"data":')[2][:-1]
    return outcomes


def comparable(value: object, rounds: bool) -> object:
    """A name is text, as in JSON. A field that is null counts as absent, since KVS removes it. True is not 1."""
    if isinstance(value, dict):
        return {json.dumps(name) if name is None or isinstance(name, int | float) else name: comparable(field, rounds)
                for name, field in value.items() if field is not None}
    if isinstance(value, list):
        return [comparable(item, rounds) for item in value]
    if isinstance(value, bool):
        return ("boolean", value)
    if rounds and isinstance(value, float) and math.isinf(value):
        return {"number": json.dumps(value)}
    return float(value) if rounds and isinstance(value, int) else value


def named_lines(message: str) -> set[int]:
    lists = re.findall(r"\blines? (\d+(?:(?:, | and | to )\d+)*)", message)
    spans = re.findall(r"(\d+)(?: to (\d+))?", " ".join(lists))
    return {line for first, last in spans for line in range(int(first), int(last or first) + 1)}


def names_place(case: Case, message: str) -> bool:
    has_line = not case.lines or not named_lines(message).isdisjoint(case.lines)
    return f"{LAYERS[len(case.layers) - 1]}/case" in message and has_line and case.setting in message


def judge(case: Case, outcome: Outcome, expected: object, actual: object, rounds: bool) -> str:
    """The verdict, in capitals if it is a failure."""
    is_equal = not outcome.is_removed and comparable(expected, rounds) == comparable(actual, rounds)
    if case.is_ordinary:
        return "NOISY" if outcome.messages else "ordinary" if is_equal else "DIFFERENT"
    if is_equal:
        return "equal"
    if any(names_place(case, message) for message in outcome.messages):
        return "refused or noticed"
    if expected is None and not case.is_mistake:
        return "invalid for the reader"
    return "MISPLACED" if outcome.messages else "DIFFERENT"


def compare(kvs: str, folder: Path, reader: Reader, generated: list[Case]) -> collections.Counter[str]:
    files = write(generated, folder / "files")
    expected = reader.read(files)
    outcomes = plan(kvs, folder / "files", files)
    verdicts: collections.Counter[str] = collections.Counter()
    for case, outcome, wanted, actual in zip(generated, outcomes, expected, reader.receive(outcomes, folder), strict=True):
        verdict = judge(case, outcome, wanted, actual, reader.rounds)
        verdicts[verdict] += 1
        if verdict.isupper() and verdicts[verdict] <= 20:
            print(f"{verdict}: {case.extension} {case.layers!r}\n  {folder.name}: {wanted!r}\n  kvs: {actual!r} {outcome.messages}")
    return verdicts


def main(kvs: str, folder: str, seed: str, count: str, *names: str) -> None:
    has_failed = False
    for name in names:
        reader, random = READERS[name], Random(f"{seed} {name}")
        generated = [reader.generators[at % len(reader.generators)](random) for at in range(int(count))]
        verdicts = compare(kvs, Path(folder, name), reader, generated)
        print(f"{name}: {', '.join(f'{number} {verdict}' for verdict, number in verdicts.most_common())}", flush=True)
        has_failed |= any(verdict.isupper() for verdict in verdicts)
    if has_failed:
        sys.exit(f"KVS differs from a reader; repeat this with KVS_SEED={seed}")


if __name__ == "__main__":
    main(*sys.argv[1:])
