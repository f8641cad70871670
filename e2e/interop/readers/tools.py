"""The real readers. Each takes the layers of many cases, and returns the value of each case, or None if it refuses a file."""

import json
import logging
import os
import subprocess
from pathlib import Path
from unittest import mock

import dotenv  # type: ignore[import-not-found]
import yaml  # type: ignore[import-untyped]

Files = list[list[Path]]


def batch(command: list[str], cases: Files, folder: str | None = None) -> list[object]:
    paths = json.dumps([[str(file) for file in layers] for layers in cases])
    return json.loads(subprocess.run(command, input=paths.encode(), stdout=subprocess.PIPE, cwd=folder, check=True).stdout)


def node_config(cases: Files) -> list[object]:
    return batch(["node", str(Path(__file__).with_name("node-config.mjs"))], cases, os.environ["NODE_PACKAGES"])


def spring(cases: Files) -> list[object]:
    return batch(["java", "-XX:TieredStopAtLevel=1", "SpringReader"], cases)


def pyyaml(cases: Files) -> list[object]:
    def read(file: Path) -> object:
        try:
            return yaml.safe_load(file.read_bytes())
        except (yaml.YAMLError, ValueError, LookupError, AttributeError):  # It has no error of its own for a wrong tag.
            return None

    return [read(file) for [file] in cases]


def python_dotenv(cases: Files) -> list[object]:
    logging.getLogger("dotenv").setLevel(logging.ERROR)
    with mock.patch.dict(os.environ, clear=True):
        return [{name: value for file in layers for name, value in dotenv.dotenv_values(file).items()} for layers in cases]


def helm(cases: Files) -> list[object]:
    """Layers need a run each. Single files share one, in which `fromYaml` calls the parser that also reads values."""
    chart = cases[0][0].parents[2] / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: chart, version: 1.0.0}")

    def render(expression: str, layers: list[Path]) -> object:
        (chart / "templates/result.yaml").write_text(f"result: {{{{ {expression} | toJson | b64enc }}}}")
        done = subprocess.run(["helm", "template", chart, *(f"--values={file}" for file in layers)], capture_output=True)
        return None if done.returncode else json.loads(yaml.safe_load(done.stdout.replace(b"result:", b"!!binary")))

    (chart / "texts.json").write_text(json.dumps([layers[0].read_bytes().decode() for layers in cases]))
    each = '$all := list }}{{ range .Files.Get "texts.json" | fromJsonArray }}{{ $all = append $all (fromYaml .) }}{{ end }}{{ $all'
    singles = render(each, [])
    assert isinstance(singles, list), "Helm cannot render the chart"
    (chart / "texts.json").unlink()
    return [render(".Values", layers) if layers[1:] else None if "Error" in single else single
            for layers, single in zip(cases, singles, strict=True)]
