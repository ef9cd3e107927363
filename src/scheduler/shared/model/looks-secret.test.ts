import { expect, test } from "vitest";
import { hideUrlPasswords, looksSecret, nameLooksSecret } from "./looks-secret.ts";

test.each<[name: string, asVariable: boolean, asKey: boolean]>([
  ["SECRET", true, true],
  ["SECRET_KEY_BASE", true, true],
  ["AWS_SECRET_ACCESS_KEY", true, true],
  ["DB_PASSWORD", true, true],
  ["PGPASSWORD", true, true],
  ["DB_PASSWD", true, true],
  ["GITHUB_TOKEN", true, true],
  ["clientSecret", true, true],
  ["GOOGLE_CREDENTIALS", true, true],
  ["team/api-token", true, true],
  ["secrets/shop/url", true, true],

  ["DB_PASS", true, false],
  ["GPG_PASSPHRASE", true, false],
  ["MYSQL_PWD", true, false],
  ["API_KEY", true, false],
  ["apikey", true, false],
  ["BASIC_AUTH", true, false],
  ["PRIVATE_PEM", true, false],
  ["HASH_SALT", true, false],
  ["SENTRY_DSN", true, false],
  ["SLACK_WEBHOOK_URL", true, false],
  ["mykey", true, false],
  ["authors/key1", true, false],

  ["", false, false],
  ["PORT", false, false],
  ["PATH", false, false],
  ["NODE_ENV", false, false],
  ["DATABASE_URL", false, false],
  ["SECURE_COOKIES", false, false],
  ["team/plain", false, false],
])("%j looks secret as a variable: %s, and as a key: %s", (name, asVariable, asKey) => {
  expect(nameLooksSecret(name, "variable")).toBe(asVariable);
  expect(looksSecret(name)).toBe(asVariable);
  expect(nameLooksSecret(name, "key")).toBe(asKey);
});

test.each([
  ["postgres://shop:hunter2@db.test/shop", "postgres://shop:(hidden)@db.test/shop"],
  ["redis://:hunter2@cache.test", "redis://:(hidden)@cache.test"],
  ["sync a://u:one@a.test b://u:two@b.test", "sync a://u:(hidden)@a.test b://u:(hidden)@b.test"],
])("the password in %s looks secret under any name, and is hidden", (value, hidden) => {
  expect(looksSecret("DATABASE_URL", value)).toBe(true);
  expect(hideUrlPasswords(value)).toBe(hidden);
});

test.each(["postgres://shop@db.test:5432/shop", "https://shop.test:8443/", "anna@shop.test"])(
  "%s has no password",
  (value) => {
    expect(looksSecret("DATABASE_URL", value)).toBe(false);
    expect(hideUrlPasswords(value)).toBe(value);
  },
);
