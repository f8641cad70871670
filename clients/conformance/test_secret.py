"""The Secret of a KvsUser, and other files that change while a client runs."""

import json
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from certificates import Authority
from cluster import HOST, PORTS, Cluster, eventually
from library import Library, complete_only, fails
from proxy import Proxy
from roll_calls import RollCalls

Connect = Callable[..., Library]

WITHHELD = r"^Unauthenticated \[credentials-missing].*token was not sent.*KVS_TOKEN_FILE"


def mount(folder: Path, **files: str) -> Path:
    """Replaces all files at once, as the kubelet does. `ca` stands for ca.crt."""
    files = {"ca.crt" if name == "ca" else name: text for name, text in files.items()}
    folder.mkdir(exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
    for name, text in files.items():
        (version / name).write_text(text)
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").replace(folder / "..data")
    for name in "url", "token", "ca.crt":
        if name not in files:
            (folder / name).unlink(missing_ok=True)
        elif not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    return folder


def restart(cluster: Cluster, authority: Authority | None) -> None:
    """Starts the stopped node at the same port, with TLS if there is an authority."""
    [node] = cluster.nodes
    settings = json.loads(node.config.read_text()) | {"tls": authority.tls if authority else {}}
    node.config.write_text(json.dumps(settings))
    node.tls = authority and authority.context
    node.start()


@pytest.fixture(scope="session")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authorities") / "first")


@pytest.fixture(scope="session")
def other_authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authorities") / "second")


@pytest.fixture(scope="module")
def secure(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("secure"), 1, authority.context, tls=authority.tls) as cluster:
        yield cluster


def test_tls_is_turned_on_renewed_and_turned_off(connect, authority, other_authority, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        [node] = cluster.nodes
        folder = mount(tmp_path / "secret", url=node.url, token=cluster.token)
        client = connect(token="", secret_dir=folder, timeout=20)
        client.live("shop")
        if client.is_complete:
            client.watch("shop")
        for value, issuer in enumerate([authority, other_authority, None]):
            node.kill()
            files = {"url": f"https://{HOST}:{node.port}", "ca": issuer.pem} if issuer else {"url": node.url}
            mount(folder, token=cluster.token, **files)
            restart(cluster, issuer)
            if client.is_complete:
                # A write with a condition is not repeated, so its first attempt has to use the new files.
                client.put(f"shop/{value}", value=value, if_absent=True)
                while (event := client.event())[0] != "put":
                    pass
                assert event == ("put", str(value), value)
            else:
                cluster.put(f"shop/{value}", value)
            eventually(client.values, {str(n): n for n in range(value + 1)})


@complete_only
def test_a_new_address_gets_the_next_request_and_the_session(connect, cluster, proxies, key, tmp_path):
    first, second = proxies
    folder = mount(tmp_path, url=f"http://{HOST}:{next(PORTS)},{first.url}", token=cluster.token)
    client = connect(token="", secret_dir=folder)
    client.put(key, value=1)
    client.live(key)
    mount(folder, url=second.url, token=cluster.token)
    client.put(f"{key}/a", value=2, if_absent=True)
    [headers] = [headers for method, headers in second.requests if method == "PUT"]
    assert headers["kvs-session"]
    first.down()
    client.put(f"{key}/a", value=3)
    eventually(client.values, {"a": 3})


def test_an_open_stream_takes_no_new_token_to_its_old_address(
    connect: Connect, cluster: Cluster, proxies: list[Proxy], key: str, tmp_path: Path
) -> None:
    old, new = proxies
    connect(token="", secret_dir=mount(tmp_path, url=old.url, token=cluster.token)).live(key)
    token = cluster.new_token()["token"]
    mount(tmp_path, url=new.url, token=token)
    RollCalls(old, key).start()
    eventually(lambda: len(old.answers + new.answers), 1)
    assert not any(token in headers["authorization"] for _, headers in old.answers)


def test_files_that_appear_later_are_used(log, connect, secure, authority, key, tmp_path):
    client = connect(*secure.nodes, token="", secret_dir=mount(tmp_path))
    client.check_distrust(key)
    mount(tmp_path, ca=authority.pem)
    with fails(r"Unauthenticated \[credentials-missing]"):
        client.reach(key)
    # The address that the program was given keeps its precedence.
    mount(tmp_path, ca=authority.pem, token=secure.token, url=f"http://{HOST}:{next(PORTS)}")
    with fails(WITHHELD):
        client.reach(key)
    mount(tmp_path, ca=authority.pem, token=secure.token, url=secure.nodes[0].url)
    client.reach(key)
    assert "using the last" not in log()


def test_the_token_of_the_secret_goes_only_to_the_address_that_it_came_with(connect, cluster, proxies, key, tmp_path):
    own, other = proxies
    whole = mount(tmp_path / "whole", url=f"{own.url}/", token=cluster.token)
    only_token = mount(tmp_path / "only-token", token=cluster.token)
    for settings in [
        {"server": other.url, "secret_dir": whole},
        {"in_code": other.url, "secret_dir": whole},
        {"server": other.url, "secret_url": own.url, "secret_token": cluster.token},
        {"server": own.url, "in_code": other.url, "secret_dir": only_token},
        {"server": "unix:admin.sock", "in_code": other.url, "secret_dir": only_token},
    ]:
        with fails(WITHHELD):
            connect(token="", **settings).reach(key)
    assert other.requests and not any(headers["authorization"] for _, headers in other.requests)
    for settings in [
        {"server": f"http://{HOST}:{next(PORTS)},{own.url.removeprefix('http://')}", "secret_dir": whole},
        {"server": other.url, "secret_dir": whole, "token_file": whole / "token"},
        {"server": own.url, "secret_dir": only_token},
        {"in_code": own.url, "secret_dir": only_token},
    ]:
        connect(token="", **settings).reach(key)


def test_a_named_address_follows_the_secret_to_tls(
    connect: Connect, cluster: Cluster, other_authority: Authority, key: str, tmp_path: Path
) -> None:
    plain = cluster.nodes[0].url
    secured = plain.replace("http:", "https:")
    folder = mount(tmp_path, url=plain, token=cluster.token)
    clients = [connect(token="", server=plain, secret_dir=folder), connect(in_code=plain, secret_dir=folder)]
    # The node accepts plain HTTP from this machine, so only a wrong authority shows that a client uses TLS.
    mount(folder, url=secured, token=cluster.token, ca=other_authority.pem)
    for client in clients:
        client.check_distrust(key)
    mount(folder, url=secured, token=cluster.token, ca=cluster.ca())
    for client in clients:
        client.reach(key)
    # A program may also turn to TLS before its Secret does.
    mount(folder, url=plain, token=cluster.token, ca=cluster.ca())
    connect(token="", server=secured, secret_dir=folder).reach(key)


def test_a_named_server_may_have_a_public_certificate(
    connect: Connect, language: str, secure: Cluster, authority: Authority, cluster: Cluster, key: str, tmp_path: Path
) -> None:
    folder = mount(tmp_path / "secret", url=secure.nodes[0].url, token=secure.token, ca=cluster.ca())
    settings = {"token": "", "secret_dir": folder, "environment": authority.as_public(language)}
    connect(*secure.nodes, **settings).reach(key)
    connect(**settings).check_distrust(key)


def test_damaged_files_keep_the_last_settings(log, connect, secure, authority, other_authority, key, tmp_path):
    url = secure.nodes[0].url
    client = connect(token="", secret_dir=mount(tmp_path, url=url, token=secure.token, ca=authority.pem))
    for files in [
        {"url": "http", "token": "", "ca": other_authority.pem + authority.pem[:200]},
        {"url": "https:/", "token": "", "ca": authority.pem[:200]},
        {"url": "", "token": "", "ca": ""},
        {},
    ]:
        mount(tmp_path, **files)
        client.reach(key)
    for name in "address", "token", "certificate authority":
        assert log().count(f"using the last {name}") == 1, name
    # The last authority is not trusted beside a new one, not even for a connection that is open.
    mount(tmp_path, ca=other_authority.pem)
    client.check_distrust(key)


def test_joined_files_keep_all_their_parts(connect, secure, authority, other_authority, key, tmp_path):
    url = f"\ufeffhttps://{HOST}:{next(PORTS)},\r\n\r\n\ufeffhttps://{HOST}:{next(PORTS)}\r\n{secure.nodes[0].url}\r\n"
    ca = f"\ufeff{other_authority.pem}\ufeff{authority.pem}"
    connect(token="", secret_dir=mount(tmp_path, url=url, token=secure.token, ca=ca)).reach(key)
    connect(token="", secret_url=url, secret_token=f"\ufeff{secure.token}", secret_ca=ca).reach(key)
    with fails("ca.crt has no certificate in PEM, or a damaged one"):
        connect(token="", secret_dir=mount(tmp_path, url=url, ca=authority.pem + other_authority.pem[:200]))


def test_named_certificates_are_read_again(log, connect, secure, authority, other_authority, key, tmp_path):
    ca, cert, renewed = tmp_path / "ca.pem", tmp_path / "app.pem", authority.issue("app")
    ca.write_text(other_authority.pem)
    cert.write_text(authority.issue("nobody"))
    folder = mount(tmp_path / "secret", ca=authority.pem, token=secure.token)
    client = connect(*secure.nodes, token="", ca=ca, cert=cert, secret_dir=folder)
    client.check_distrust(key)
    ca.write_text(authority.pem)
    with fails("^Unauthenticated"):
        client.reach(key)
    for text in renewed, renewed[:-100], "":
        cert.write_text(text)
        client.reach(key)
    assert log().count("using the last client certificate") == 1


@pytest.mark.parametrize("form", [[], ["-traditional"]], ids=["PKCS8", "PKCS1"])
def test_an_encrypted_key_is_explained(
    connect: Connect, secure: Cluster, authority: Authority, tmp_path: Path, form: list[str]
) -> None:
    file = tmp_path / "client.pem"
    command = ["openssl", "genrsa", "-aes128", "-passout", "pass:secret", *form]
    file.write_text(authority.pem + subprocess.check_output(command, text=True))
    with fails(f"{file}.*passphrase"):
        connect(*secure.nodes, ca=authority.file, cert=file).reach("a", "get")


def test_the_variables_of_the_secret_come_last(connect, secure, authority, proxy, key, tmp_path):
    variables = {"secret_url": secure.nodes[0].url, "secret_token": secure.token, "secret_ca": authority.pem}
    connect(token="", **variables).reach(key)
    client = connect(proxy, **variables)
    client.reach(key)
    assert proxy.count(client.method) == 1
    connect(token="", secret_dir=mount(tmp_path, url=secure.nodes[0].url), **variables).check_distrust(key, "get")
    with fails("KVS_SECRET_CA has no certificate"):
        connect(token="", **variables | {"secret_ca": "none"})


def test_a_rejected_token_of_a_variable_advises_the_mount(connect, proxy, key, tmp_path):
    client = connect(token="", secret_dir=mount(tmp_path), secret_url=proxy.url, secret_token="outdated")
    for op in "get", "live":
        with fails("^Unauthenticated.*KVS_SECRET_TOKEN.*mount the Secret"):
            client.reach(key, op)
    mount(tmp_path, token="outdated")
    with fails("^Unauthenticated(?!.*mount)"):
        client.reach(key, "get")
