from certificates import Authority
from cluster import Cluster, eventually
from library import complete_only, fails
from proxy import respond


def test_missing_credentials_have_their_type_of_error(connect, proxy, key):
    with fails(r"Unauthenticated \[credentials-missing]"):
        connect(proxy, token="").live(key)


@complete_only
def test_a_missing_scope_has_its_type_of_error(connect, cluster, proxy, key):
    with fails(r"Forbidden \[scope-missing]"):
        connect(proxy, token=cluster.new_token(scopes=["read"])["token"]).put(key, value=1)


def test_a_token_file_is_read_again(connect, cluster, proxy, key, tmp_path):
    file, first = tmp_path / "token", cluster.new_token()
    file.write_text(f"\ufeff{first['token']}\r\n")
    client = connect(proxy, token="", token_file=file)
    client.live(key)
    file.write_text("")
    client.reach(f"{key}/a")
    cluster.write("DELETE", f"/api/tokens/{first['id']}")
    cluster.put(f"{key}/a", 2)
    eventually(lambda: client.copy()["failing"])
    file.write_text(cluster.token[:40])
    with fails(r"Unauthenticated \[token-"):
        client.reach(key, "get")
    file.write_text(cluster.token)
    client.reach(f"{key}/a")
    cluster.put(f"{key}/a", 3)
    eventually(client.values, {"a": 3})


def test_a_wrong_setting_is_named(connect, proxy, tmp_path):
    (tmp_path / "blank").write_text("\n")
    (tmp_path / "utf16").write_text("token", "utf-16")
    (tmp_path / "wrapped").write_text("to\nken")
    for variables, message in [
        ({"token_file": tmp_path / "missing"}, "missing"),
        ({"token_file": tmp_path / "blank"}, "blank is empty"),
        ({"token_file": tmp_path / "utf16"}, "utf16 has characters other than visible ASCII"),
        ({"token_file": tmp_path / "wrapped"}, "wrapped has .* line breaks or spaces"),
        ({"ca": tmp_path / "blank"}, "blank has no certificate"),
        ({"cert": tmp_path / "blank"}, "blank needs a certificate and its key"),
        ({"server": "ftp://ann:hunter2@db"}, "(?s)^(?!.*hunter2).*is not .* address"),
        ({"server": "unix:/admin.sock"}, "admin.sock. is not .* address"),
    ]:
        with fails(message):
            connect(proxy, token="", **variables)


def test_tls_with_a_mounted_secret_and_with_a_client_certificate(connect, tmp_path):
    authority = Authority(tmp_path / "authority")
    (tmp_path / "ca.crt").write_text(authority.pem)
    (tmp_path / "app.pem").write_text(authority.issue("app"), "utf-8-sig", newline="\r\n")
    with Cluster(tmp_path, 1, authority.context, tls=authority.tls) as cluster:
        [node] = cluster.nodes
        (tmp_path / "url").write_text(node.url)
        (tmp_path / "token").write_text(cluster.token)
        connect(token="", secret_dir=tmp_path).reach("shop/a")
        cluster.put("shop/a", 2)
        client = connect(node, token="", ca=tmp_path / "ca.crt", cert=tmp_path / "app.pem")
        client.live("shop")
        assert client.values() == {"a": 2}
        connect(node).check_distrust("shop/a")


def test_an_unusable_token_file_and_a_rejected_token_are_logged_once(log, connect, cluster, proxy, key, tmp_path):
    file = tmp_path / "token"
    file.write_text(cluster.token)
    client = connect(proxy, token="", token_file=file)
    client.live(key)
    file.unlink()
    proxy.faults = [respond(401, "token-expired"), respond(502)] * 2
    proxy.down()
    proxy.up()
    eventually(lambda: proxy.faults, [])
    assert (log().count("token-expired"), log().count("using the last token")) == (1, 1)
