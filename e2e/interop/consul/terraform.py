"""Terraform's provider for Consul against KVS, run by OpenTofu, for e2e/interop/consul/run. Address and token come from
CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN.

    terraform.py PROGRAM check     applies the configuration in standard input and one with a subtree, restores what other
                                   clients have changed, tries a path with `//`, and destroys all; on a node without
                                   other keys
    terraform.py PROGRAM refused   applies what KVS does not support, and prints the error
"""

import json
import os
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

# conda-forge has the provider in the same folder as OpenTofu. So no registry is needed, nor `tofu init`.
SETTINGS = """
provider_installation {
  dev_overrides {
    "hashicorp/consul" = "%s"
  }
}
"""
# The configuration in standard input writes shop/price, and leaves it there.
SUBTREE = """
variable "socks" {
  default = "red"
}

variable "drawer" {
  default = "socks"
}

resource "consul_key_prefix" "room" {
  path_prefix = "room/"
  subkeys     = { "lamp" = "on", "${var.drawer}/left" = var.socks }
}

resource "consul_keys" "door" {
  key {
    path   = "shop/door"
    value  = "open"
    flags  = 7
    delete = true
  }
}

data "consul_keys" "shop" {
  depends_on = [consul_keys.shop]
  key {
    name = "price"
    path = "shop/price"
  }
  key {
    name    = "offer"
    path    = "shop/offer"
    default = "none"
  }
}

data "consul_key_prefix" "room" {
  depends_on  = [consul_key_prefix.room]
  path_prefix = "room/"
}

output "found" {
  value = merge(data.consul_keys.shop.var, data.consul_key_prefix.room.subkeys)
}
"""
REFUSED = """
resource "consul_node" "web" {
  name    = "web"
  address = "10.0.0.20"
}
"""
# Exit code of `plan -detailed-exitcode` if there is something to do.
CHANGES = 2


class Tofu:
    def __init__(self, program, folder, configuration):
        self.program, self.folder = program, folder
        provider = next(Path(program).parent.parent.glob("plugins/*/hashicorp/consul/*/*"))
        (folder / "tofurc").write_text(SETTINGS % provider)
        (folder / "main.tf").write_text(configuration)

    def run(self, *arguments, code=0):
        environment = os.environ | {"TF_CLI_CONFIG_FILE": "tofurc", "TF_CLI_ARGS": "-no-color"}
        done = subprocess.run(
            [self.program, *arguments], cwd=self.folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != code:
            sys.exit(f"tofu {' '.join(arguments)}: exit code {done.returncode}, not {code}\n{done.stdout}")
        return done.stdout

    def plan(self, *variables, code=0):
        self.run("plan", "-detailed-exitcode", *variables, code=code)

    def apply(self, *variables, **expected):
        self.run("apply", "-auto-approve", *variables)
        found = json.loads(self.run("output", "-json", "found"))
        if found != {"price": "3", "offer": "none", "lamp": "on"} | expected:
            sys.exit(f"tofu apply {' '.join(variables)}: found {found}")
        self.plan(*variables)


def call(method, path, value=None):
    """Changes or reads keys without Terraform."""
    request = urllib.request.Request(
        f"{os.environ['CONSUL_HTTP_ADDR']}/v1/kv/{path}", value, {"X-Consul-Token": os.environ["CONSUL_HTTP_TOKEN"]}, method=method)
    with urllib.request.urlopen(request) as answer:
        return json.load(answer)


def check(tofu):
    tofu.apply(**{"socks/left": "red"})
    call("PUT", "shop/price", b"4")
    call("PUT", "room/intruder", b"1")
    call("DELETE", "room/lamp")
    tofu.plan(code=CHANGES)
    tofu.apply("-var=socks=blue", **{"socks/left": "blue"})
    if (flags := call("GET", "shop/door")[0]["Flags"]) != 7:
        sys.exit(f"shop/door has the flags {flags}, not 7")
    # The provider writes room/socks//left, and then tries to delete room/socks/left as a key that it does not want.
    for _ in range(2):
        printed = tofu.run("apply", "-auto-approve", "-var=socks=blue", "-var=drawer=socks/", code=1)
        if "empty segments" not in " ".join(printed.split()) or "room/socks/left" not in call("GET", "room/?keys"):
            sys.exit(f"tofu apply with // in a path: {printed}")
    tofu.apply("-var=socks=blue", **{"socks/left": "blue"})
    tofu.run("destroy", "-auto-approve")
    if (left := call("GET", "?keys")) != ["shop/price"]:
        sys.exit(f"after tofu destroy: {left}")


with tempfile.TemporaryDirectory(prefix="kvs-terraform-") as work:
    match sys.argv[1:]:
        case [program, "check"]:
            check(Tofu(program, Path(work), sys.stdin.read() + SUBTREE))
        case [program, "refused"]:
            print(Tofu(program, Path(work), REFUSED).run("apply", "-auto-approve", code=1))
