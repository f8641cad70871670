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
    "postgres://ann:x@db/shop",
    "-----BEGIN RSA PRIVATE KEY-----",
  ];
  expect(secret.filter((text) => !containsSecret(text))).toEqual([]);
  const open = ['"Forgot your password?"', "https://example.org:8080/a@b", '{"host":"db"}', "x".repeat(1_000_000)];
  expect(open.filter(containsSecret)).toEqual([]);
});
