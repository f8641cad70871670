import { expect, test } from "vitest";
import { containsSecret, isSecretKey } from "../src/secrets";

test("names of secrets are recognised in any style, and in any segment of a key", () => {
  const secret =
    "DB_PASSWORD PGPASSWORD db.pass apiKey APIKEY api-key tls.key STRIPE_KEY authToken token2 tokens/ci secrets/db dsn";
  expect(secret.split(" ").filter((key) => !isSecretKey(`app/${key}`))).toEqual([]);
  const open = "host key keyboard monkey bypass passenger tokenizer secretary author publicKey sort_key";
  expect(open.split(" ").filter((key) => isSecretKey(`app/${key}`))).toEqual([]);
});

test("secrets are found within text of any format", () => {
  const secret = [
    '{"db":{"password":"x"}}',
    '"{\\"token\\":1}"',
    "export API_KEY=x",
    "[secrets]\ndb = 'x'",
    "<password>x</password>",
    "- name: DB_PASSWORD\n  value: x",
    "kind: Secret\ndata: {admin: x}",
    "postgres://ann:x@db/shop",
    "-----BEGIN RSA PRIVATE KEY-----",
  ];
  expect(secret.filter((text) => !containsSecret(text))).toEqual([]);
  const open = ['"Forgot your password?"', "https://example.org:8080/a@b", '{"host":"db"}', "x".repeat(1_000_000)];
  expect(open.filter(containsSecret)).toEqual([]);
});

test("secrets in markup, directives and arguments are found, as by the command line", () => {
  const secret = [
    '<db><password encoding="none">x</password></db>',
    "user ann\r\n  password x\r\n",
    "port 6379\nrequirepass\tx",
    '{"redis.conf":"requirepass x\\nport 6379"}',
    "run --password x",
    "run '--api-key' x",
    '{"args":["--password","x"]}',
    "API key: x",
    '[credential "shop"]\nx',
    '"a\\n[credential \\"shop\\"]\\nx"',
    "kind: SecretList",
    'passwords["db"] = x',
    "- name: Stripe key\n  value: x",
  ];
  expect(secret.filter((text) => !containsSecret(text))).toEqual([]);
  const open = [
    '"Password forgotten?"',
    '{"title":"Password forgotten?","size":1}',
    "<p>Your password</p>",
    "run --mode=password",
    "run --bypass x",
    "password\n",
    ...["<", " ", "-", "a:", "[", '"', "://", "\\n["].map((part) => part.repeat(200_000)),
  ];
  expect(open.filter(containsSecret)).toEqual([]);
});

test("the data of a split Kubernetes Secret is a secret, but words are not", () => {
  const isSecret = (text: string) => containsSecret(JSON.stringify(text));
  expect(["cHc=", "aHVudGVy", "/+8A/w=="].filter((text) => !isSecret(text))).toEqual([]);
  expect(["main", "database", "Frankfurt123", "a=b"].filter(isSecret)).toEqual([]);
});
