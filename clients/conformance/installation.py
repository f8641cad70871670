"""Installs the libraries outside the checkout, and runs the examples of their pages. Git URLs get the last commit."""

import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import tomllib
import zipfile
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from cluster import HOST, PORTS, Cluster, eventually
from library import CLIENTS

ROOT = CLIENTS.parent
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
sources = pytest.mark.parametrize("source", ["package", "git"])

PAGE = """<script type="importmap">{"imports": {"#platform": "./dist/browser.js"}}</script>
<script type="module">
import { Client } from "./dist/index.js";
const client = new Client({ servers: "SERVERS", token: () => "TOKEN" });
await client.put("page/a", 2n ** 70n, { ifAbsent: true });
const live = await client.live("page");
const onChange = (value) => client.put("seen", [live.get("a"), value.b, "page" in localStorage]);
await client.bind("page", { cache: "page", onChange });
const changes = await client.watch("watched");
await client.put("watched", 7);
await client.put("page/b", (await changes.next()).value.value);
</script>"""


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """A folder with the packages, and with the repository kvs.git."""
    folder = tmp_path_factory.mktemp("built")
    subprocess.run([ROOT / "scripts/clients", "package", folder], check=True)
    subprocess.run(["git", "clone", "--quiet", "--bare", ROOT, folder / "kvs.git"], check=True)
    return folder


@pytest.fixture
def shell(tmp_path, cluster):
    environment = os.environ | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token, "PYTHONPATH": ""}
    return functools.partial(
        subprocess.check_output, shell=True, cwd=tmp_path, env=environment, text=True, timeout=1800
    )


def examples(folder, page, language):
    """The programs on a library's page, which must include the one in its README, and those of the last release."""
    paths = [f"{folder}/README.md", f"docs/develop/{page}.md"]
    show = ["git", "show", *(f"{os.environ['KVS_RELEASE_COMMIT']}:{path}" for path in paths)]
    texts = [*((ROOT / path).read_text() for path in paths), subprocess.check_output(show, cwd=ROOT, text=True)]
    [shown], blocks, released = (re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text) for text in texts)
    assert shown in blocks and released
    return list(dict.fromkeys(blocks + released))


@sources
def test_python(source, built, shell, tmp_path):
    origin = f"{built}/*.whl" if source == "package" else f"'git+file://{built}/kvs.git#subdirectory=clients/python'"
    shell(f"{sys.executable} -m venv venv && venv/bin/pip install {origin}")
    for example in examples("clients/python", "python", "python"):
        (tmp_path / "example.py").write_text(example)
        assert shell("venv/bin/python example.py") == "db1\n"


@sources
def test_typescript(source, built, shell, tmp_path):
    shell("npm init --yes")
    if source == "package":
        shell(f"npm install {built}/*.tgz zod")
    else:
        shell(f"git clone file://{built}/kvs.git kvs && npm ci --prefix kvs/clients/typescript")
        shell("npm pack ./kvs/clients/typescript && npm install ./*.tgz zod")
    for example in examples("clients/typescript", "typescript", "ts"):
        (tmp_path / "example.mts").write_text(example)
        shell(f"{CLIENTS}/typescript/node_modules/.bin/tsc --strict --module nodenext example.mts >&2")
        assert shell("node example.mjs") == "db1\n"


def test_typescript_loads_with_common_tools(built, shell, tmp_path):
    shutil.copytree(CLIENTS / "typescript/tests/consumers", tmp_path, dirs_exist_ok=True)
    shell(f"npm install {built}/*.tgz && cp program.ts program.cts && cp program.ts program.mts")
    for environment in "node", "jsdom":
        shell(f"npx jest --env={environment} --cacheDirectory=cache jest.test.js")
        shell(f"npx vitest run --environment={environment} vitest.test.mjs >&2")

    # The consumers have an older compiler than the library.
    for tsc in "npx tsc --strict", f"{CLIENTS}/typescript/node_modules/.bin/tsc --strict":
        for options in "node16", "commonjs", "preserve --moduleResolution bundler", "nodenext":
            shell(f"{tsc} --skipLibCheck --target es2022 --module {options} program.cts program.mts >&2")
        assert shell("node program.cjs && node program.mjs") == "db1\ndb1\n"
        # The declarations are valid by themselves, also for the oldest target.
        shell(f"echo 'export * from \"kalzu-kvs\"' >all.ts && {tsc} --noEmit --typeRoots none all.ts >&2")

    for source in "program.cjs", "program.mjs":
        for kind, bundle in ("cjs", "bundle.cjs"), ("esm", "bundle.mjs"):
            shell(f"npx esbuild {source} --bundle --platform=node --format={kind} --outfile={bundle}")
            assert shell(f"node {bundle}") == "db1\n"
        # A custom condition turns the condition "module" off, so that `require` gets CommonJS.
        for options in "", "--conditions=custom":
            assert "localStorage" in shell(f"npx esbuild {source} --bundle --platform=browser {options}")


@sources
def test_go(source, built, shell, tmp_path):
    # Go takes no file URL, so Git maps a name to the folder.
    local = (
        f"export GOPROXY=off GOPRIVATE=git.invalid GOMODCACHE={tmp_path}/_modules GOFLAGS=-modcacherw "
        f"GIT_ALLOW_PROTOCOL=https:file GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://{built}/.insteadOf "
        "GIT_CONFIG_VALUE_0=https://git.invalid/"
    )
    if source == "package":
        shell(f"tar xf {built}/kvs-go-*.tar.gz")
    origin = "./kvs-go" if source == "package" else "git.invalid/kvs.git/clients/go@HEAD"
    shell(f"go mod init example && go mod edit -replace kalzu.dev/kvs={origin}")
    for example in examples("clients/go", "go", "go"):
        (tmp_path / "main.go").write_text(example)
        assert shell(f"{local} && go mod tidy && go run .") == "db1\n"


@sources
def test_java(source, built, shell, cluster, tmp_path):
    # In a repository of its own, no earlier installation can stand in for this one.
    repository = Path(os.environ["KVS_CACHE"]) / "maven-installation"
    shutil.rmtree(repository / "dev/kalzu", ignore_errors=True)
    mvn = f"mvn --batch-mode --quiet -Dmaven.repo.local={repository}"
    if source == "package":
        for pom in built.glob("*.pom"):
            file = pom if "parent" in pom.name else pom.with_suffix(".jar")
            shell(f"{mvn} install:install-file -Dfile={file} -DpomFile={pom} >&2")
    else:
        shell(f"git clone file://{built}/kvs.git kvs && {mvn} --file kvs/clients/java install >&2")
    shutil.copytree(CLIENTS / "conformance/applications/maven", tmp_path / "new")
    shell(f"{mvn} --file new -Dkvs.version={VERSION} compile dependency:build-classpath -Dmdep.outputFile=jars >&2")
    java = f"java -XX:TieredStopAtLevel=1 -cp new/target/classes:{(tmp_path / 'new/jars').read_text()}"
    cluster.put("shop/db/host", "db1")
    assert shell(f"{java} example.Shop") == "db1\n"
    programs = [block for block in examples("clients/java", "java", "java") if "class Example" in block]
    assert programs
    for example in programs:
        (tmp_path / "Example.java").write_text(example)
        assert shell(f"{java} Example.java") == "db1\n"


def test_each_jar_has_its_sources_and_javadoc_and_all_have_the_licences(built):
    for name in "kvs", "kvs-spring-boot-starter":
        for kind, ending in {"": ".class", "-sources": ".java", "-javadoc": "/package-summary.html"}.items():
            with zipfile.ZipFile(built / f"{name}-{VERSION}{kind}.jar") as jar:
                files = jar.namelist()
            assert any(file.endswith(ending) for file in files) and not any("driver" in file for file in files)
            assert {"META-INF/LICENSE-APACHE", "META-INF/LICENSE-MIT"} <= set(files)


def test_rust_needs_no_rocksdb(built, shell, tmp_path):
    shell(f"cargo init --name kvs-example && cargo add kvs-client --git file://{built}/kvs.git")
    shell("cargo add tokio --features macros,rt-multi-thread && cargo add serde --features derive")
    for example in examples("crates/client", "rust", "rust"):
        (tmp_path / "src/main.rs").write_text(example)
        assert shell("cargo run --quiet") == "db1\n"
    assert "rocksdb" not in (tmp_path / "Cargo.lock").read_text()


def test_a_page_of_another_origin_uses_the_package_in_a_browser(built, shell, tmp_path):
    shell(f"tar xf {built}/*.tgz")
    files = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path / "package")
    with ThreadingHTTPServer((HOST, 0), files) as site, contextlib.ExitStack() as stack:
        origin = f"http://{HOST}:{site.server_port}"
        cluster = stack.enter_context(Cluster(tmp_path, 1, cors_allowed_origins=[origin]))
        [node] = cluster.nodes
        page = PAGE.replace("SERVERS", f"{HOST}:{next(PORTS)},{node.url}").replace("TOKEN", cluster.token)
        (tmp_path / "package/index.html").write_text(page)
        threading.Thread(target=site.serve_forever, daemon=True).start()
        stack.callback(site.shutdown)
        command = (
            "chromium --headless --disable-gpu --disable-quic --no-first-run --disable-background-networking "
            f"--disable-component-update --disable-sync --enable-logging=stderr --user-data-dir=profile {origin}"
        ).split() + ["--no-sandbox"] * (os.geteuid() == 0)
        browser = stack.enter_context(subprocess.Popen(command, cwd=tmp_path, start_new_session=True))
        stack.callback(os.killpg, browser.pid, signal.SIGKILL)
        eventually(lambda: node.request("GET", "/kv/seen?raw"), (200, f"[{2**70},7,true]"))
