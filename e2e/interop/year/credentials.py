"""Everything that expires, and an administrator who renews each of these only when a node warns of it."""

from collections.abc import Callable
from dataclasses import dataclass

from world import Node, World, expect

NOTICE_DAYS = 2
LEAF = "-CA ca.pem -CAkey ca.key -addext basicConstraints=critical,CA:FALSE"


@dataclass
class Credential:
    name: str
    lifetime_days: int
    # The code of the problem that announces its expiry, and a word of the cause.
    warning: tuple[str, str]
    create: Callable[[int], None]
    end: int = 0
    renewals: int = 0

    def issue(self, day: int) -> None:
        self.create(self.lifetime_days)
        self.end = day + self.lifetime_days

    def is_announced_by(self, problem: dict[str, str]) -> bool:
        return problem["code"] == self.warning[0] and self.warning[1] in problem["cause"]


class Administrator:
    def __init__(self, world: World, addresses: list[str]) -> None:
        self.world, self.addresses = world, addresses
        self.hub: Node | None = None
        self.credentials: list[Credential] = []
        for name in ("ca", "node", "ann"):
            world.run(f"openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out {name}.key")
        self.add(Credential("the authority", 300, ("authority-expiring", "CN=ca"), self.authority))
        self.add(Credential("the nodes' certificate", 90, ("certificate-expiring", "CN=node"), self.node_certificate))
        self.add(Credential("a client's certificate", 60, ("credential-expiring", '"ann"'), self.client_certificate))

    def create_accounts(self, hub: Node, invitation_options: str) -> None:
        self.hub, self.invitation_options = hub, invitation_options
        for user in ("ann", "job"):
            hub.kvs(f"user create {user} --scope read")
        self.add(Credential("an enrolment", 45, ("enrolment-expiring", '"shops"'), self.enrolment))

    def add(self, credential: Credential) -> None:
        credential.issue(self.world.day)
        self.credentials.append(credential)

    def attend_to(self, problems: list[dict[str, str]]) -> None:
        """Fails if a warning is late, early, or about anything else."""
        day = self.world.day
        for credential in self.credentials:
            left = credential.end - day
            if not any(map(credential.is_announced_by, problems)):
                expect(left > NOTICE_DAYS, f"nothing warns that {credential.name} expires in {left} days")
            # A node that the client has not used since the renewal keeps warning for a day.
            elif left < credential.lifetime_days - 1:
                expect(left < credential.lifetime_days / 4, f"a warning about {credential.name} is {left} days early")
                credential.issue(day)
                credential.renewals += 1
            problems = [problem for problem in problems if not credential.is_announced_by(problem)]
        expect(not problems, f"the nodes report {problems}")

    def sign(self, name: str, days: int, options: str = "") -> str:
        return self.world.run(f"openssl req -x509 -key {name}.key -subj /CN={name} -days {days} {options}")

    def authority(self, days: int) -> None:
        self.world.write("ca.pem", self.sign("ca", days))
        if self.hub:
            self.hub.kvs("edge update * --hub-ca ca.pem")

    def node_certificate(self, days: int) -> None:
        names = ",".join(f"IP:{address}" for address in self.addresses)
        self.world.write("node.pem", self.sign("node", days, f"{LEAF} -addext subjectAltName={names}"))

    def client_certificate(self, days: int) -> None:
        self.world.write("ann.pem", self.sign("ann", days, LEAF) + self.world.read("ann.key"))

    def enrolment(self, days: int) -> None:
        options = f"--names enrolled* --uses 10 --ttl {days}d --push events/{{name}} {self.invitation_options}"
        self.world.write("shops.edge", self.hub.kvs(f"edge enrolment create shops {options}"))
