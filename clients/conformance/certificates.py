"""Certificates for the nodes and clients of a test."""

import ssl
import subprocess
from pathlib import Path

from cluster import HOST


class Authority:
    """It has its files in a folder of its own."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder, self.file = folder, folder / "ca.crt"
        self.create("ca", f"-subj /CN={folder.name} -addext keyUsage=keyCertSign")
        self.issue("node")
        self.pem, self.context = self.file.read_text(), ssl.create_default_context(cafile=self.file)
        # The setting `tls` of a node, which also accepts the clients of this authority.
        files = {"cert_file": "node.crt", "key_file": "node.key", "client_ca_file": "ca.crt"}
        self.tls = {name: str(folder / file) for name, file in files.items()}

    def issue(self, name: str) -> str:
        """Returns a certificate and its key."""
        extensions = f"-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{HOST}"
        return self.create(name, f"-subj /CN={name} -CA ca.crt -CAkey ca.key {extensions}")

    def as_public(self, language: str) -> dict[str, str]:
        """Returns the variables that make this an authority of the system for a library."""
        if language != "java":
            return {"NODE_EXTRA_CA_CERTS" if language == "typescript" else "SSL_CERT_FILE": str(self.file)}
        store = self.folder / "public.jks"
        command = "keytool -importcert -noprompt -storetype JKS -storepass secret -file ca.crt -keystore"
        subprocess.run([*command.split(), store], cwd=self.folder, check=True)
        return {"JAVA_TOOL_OPTIONS": f"-Djavax.net.ssl.trustStore={store}"}

    def create(self, name: str, options: str) -> str:
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes {options}"
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt"]
        subprocess.run([*command.split(), *files], cwd=self.folder, check=True)
        return (self.folder / f"{name}.crt").read_text() + (self.folder / f"{name}.key").read_text()
