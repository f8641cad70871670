"""A web application with Spring Boot. The same jars run on each supported line of Boot."""

import contextlib
import http.client
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from cluster import DEADLINE, ENVIRONMENT, HOST, PORTS, Cluster, eventually

APPLICATION = Path(__file__).parent / "applications/spring-boot"
# Each version, and the name of its starter for web applications.
BOOTS = {"3.5.16": "web", "4.2.1": "webmvc"}
FAST = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
OLD, NEW = "old-password-7f3a", "new-password-91bc"
PASSED, UNDONE = 0, 6
PROPERTIES = """
spring.config.import=kvs:common,kvs:shop/main
management.endpoints.web.exposure.include=health,info,env,configprops
management.endpoint.env.show-values=always
management.endpoint.configprops.show-values=always
management.endpoint.health.probes.enabled=true
"""


def maven(*arguments: object) -> None:
    environment = {"MAVEN_OPTS": " ".join(FAST)} | os.environ
    subprocess.run(["mvn", "--batch-mode", "--quiet", *map(str, arguments)], env=environment, check=True)


@pytest.fixture(scope="module")
def jars(tmp_path_factory) -> list[Path]:
    copy = tmp_path_factory.mktemp("jars") / "java"
    shutil.copytree(Path(__file__).parents[1] / "java", copy, ignore=shutil.ignore_patterns("target"))
    maven("--file", copy, "package", "-Dmaven.test.skip")
    return list(copy.glob("*/target/*.jar"))


@pytest.fixture(params=BOOTS)
def class_path(request, jars, tmp_path) -> str:
    classes, listed = tmp_path / "classes", tmp_path / "jars"
    versions = [f"-Dboot.version={request.param}", f"-Dboot.web={BOOTS[request.param]}"]
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
    maven("--file", APPLICATION, *versions, goal, f"-Dmdep.outputFile={listed}")
    path = ":".join([str(classes), *map(str, jars), listed.read_text()])
    assert f"spring-boot-{request.param}.jar" in path
    options = ["-parameters", *(f"-J{option}" for option in FAST)]
    subprocess.run(["javac", *options, "-cp", path, "-d", classes, APPLICATION / "Shop.java"], check=True)
    (classes / "application.properties").write_text(PROPERTIES)
    return path


@dataclass
class Shop:
    """The application, and the commands of its team."""

    cluster: Cluster
    class_path: str
    port: int

    @property
    def log(self) -> Path:
        return self.cluster.folder / "shop.log"

    def kvs(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        [node], folder = self.cluster.nodes, self.cluster.folder
        variables = {"KVS_SERVER": node.url, "KVS_TOKEN": node.root, "HOME": str(folder)}
        command, environment = [os.environ["KVS_BIN"], *arguments], ENVIRONMENT | variables
        return subprocess.run(command, check=False, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True)

    def apply(self, *options: str, **documents: object) -> int:
        folder = self.cluster.folder / "config"
        shutil.rmtree(folder, ignore_errors=True)
        (folder / "base").mkdir(parents=True)
        stage = {"prefix": "shop/main", "from": ["base"], "instances": {"app": "100%"}}
        (folder / "kvs-apply.yaml").write_text(json.dumps({"stages": [stage], "merge": True}))
        usual = {"cart": {"limit": 20}, "db": {"user": "b", "password": NEW}, "server": {"port": self.port}}
        for name, document in (usual | documents).items():
            (folder / f"base/{name}.json").write_text(json.dumps(document))
        return self.kvs("apply", "config", "--yes", *options).returncode

    def deploy(self, **documents: object) -> None:
        assert self.apply("--no-instances", **documents) == PASSED

    @contextlib.contextmanager
    def process(self, *options: str) -> Iterator[subprocess.Popen[bytes]]:
        command = ["java", *FAST, "-cp", self.class_path, "example.Shop", *options]
        command += [f"--server.address={HOST}", f"--server.tomcat.basedir={self.cluster.folder}/tomcat"]
        # Nothing listens at the first address.
        variables = {"KVS_SERVER": f"{HOST}:{next(PORTS)},{self.cluster.nodes[0].url}", "KVS_TOKEN": self.cluster.token}
        with self.log.open("a") as log:
            folder, environment = self.cluster.folder, ENVIRONMENT | variables
            with subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log) as process:
                try:
                    yield process
                finally:
                    process.kill()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with self.process("--kvs.cache-file=cache/shop.json") as process:

            def is_ready() -> bool:
                assert process.poll() is None, self.log.read_text()
                with contextlib.suppress(ConnectionRefusedError):
                    return self.get("/actuator/health/readiness") == {"status": "UP"}
                return False

            eventually(is_ready)
            yield
            for endpoint, word in {"info": "ageSeconds", "env": "db.password", "configprops": "Database"}.items():
                text = json.dumps(self.get(f"/actuator/{endpoint}"))
                assert word in text and OLD not in text and NEW not in text
            process.terminate()
            process.wait(DEADLINE)

    def failure(self, *options: str) -> str:
        before = len(self.log.read_text())
        with self.process(*options) as process:
            assert process.wait(DEADLINE) == 1
        return self.log.read_text()[before:]

    def get(self, path: str = "/") -> dict:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=DEADLINE)) as connection:
            connection.request("GET", path)
            return json.load(connection.getresponse())

    def state(self) -> dict:
        return self.get("/actuator/info")["kvs"]["shop/main"]

    def error(self) -> str:
        return self.state().get("error", "")


def page(limit: int, login: str = f"b:{NEW}") -> dict[str, object]:
    return {"limit": limit, "property": str(limit), "login": login, "sale": False}


def test_a_spring_application_survives_bad_deployments_and_an_outage(class_path, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        [node], shop = cluster.nodes, Shop(cluster, class_path, next(PORTS))
        cluster.put("common/cart/limit", 1)
        shop.deploy(db={"user": "a", "password": OLD})
        with shop.running():
            assert shop.get() == page(20, f"a:{OLD}")
            shop.deploy()
            eventually(shop.get, page(20))

            assert shop.apply(cart={"limit": -1}, db={"user": "c", "password": OLD}) == UNDONE
            eventually(shop.error, "")
            assert shop.get() == page(20) and "violates the constraint Positive" in shop.log.read_text()

            shop.deploy(server={"port": NEW})
            eventually(lambda: "server.port" in shop.error())
            # Boot reads the sale and the level before it knows any type.
            shop.deploy(cart={"limit": NEW, "sale": True}, logging={"level": {"root": NEW}})
            eventually(lambda: "logging.level.root" in shop.error())
            assert shop.get() == page(20)

        with shop.running():
            assert shop.get() == page(20) and "logging.level.root" in shop.error()

        shop.deploy(cart={"limit": NEW})
        with shop.running():
            assert shop.get() == page(20) and "cart.limit" in shop.error()
        assert 'field "cart.limit": cannot be converted to int' in shop.failure()
        assert '"failed"' in shop.kvs("instances", "shop/main", "--json").stdout
        (tmp_path / "token").write_text("not-a-token")
        refusal = shop.failure("--kvs.token-file=token", "--kvs.cache-file=cache/shop.json")
        assert re.search("Cannot start with the configuration from KVS: .*token", refusal)

        node.kill()
        with shop.running():
            assert shop.get() == page(20) and shop.error() and shop.state()["ageSeconds"] > 3
            assert shop.get("/actuator/health")["status"] == "UP"
            assert "kvs:shop/main is not current at the start" in shop.log.read_text()
            node.start()
            shop.deploy(cart={"limit": 30})
            eventually(lambda: (shop.get(), shop.error()), (page(30), ""))

    assert not [line for line in shop.log.read_text().splitlines() if "password-" in line or cluster.token in line]
