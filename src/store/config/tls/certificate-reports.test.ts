import { expect, test } from "vitest";
import { TestAuthority } from "../testing/test-authority.ts";
import { reportCertificates } from "./certificate-reports.ts";

const root = await TestAuthority.create("root", 3650);
const old = await root.createIntermediate("old", 2);
const next = await root.createIntermediate("next", 900);
const namesake = await root.createIntermediate("old", 800);
const ofOld = (await old.issue("m1")).cert;
const ofNext = (await next.issue("m1")).cert;

test.each([
  ["an intermediate in the chain", ofOld + old.cert, [root], ["intermediate 2", "ca 3650"]],
  ["an old CA that is still the issuer", ofOld, [old, next], ["ca 900", "ca 2"]],
  ["no old CA after the renewal", ofNext, [old, next], ["ca 900"]],
  ["the issuer beside a successor of the same name", ofOld, [namesake, old], ["ca 800", "ca 2"]],
  ["a CA that signs only for clients", ofNext, [old], ["ca 2"]],
])("reports %s", (_, pem, authorities, expected) => {
  const bundle = { flag: "cacert", file: "ca.pem", pem: authorities.map(({ cert }) => cert) };
  const found = reportCertificates([{ flag: "cert", file: "m1.pem", pem }], bundle).map(
    ({ kind, notAfterMs }) => `${kind} ${Math.round((notAfterMs - Date.now()) / 86_400_000)}`,
  );
  expect(found).toEqual(["leaf 1", ...expected]);
});

test("ignores the system's CAs", () => {
  expect(reportCertificates([], { flag: "cacert", file: "", pem: old.cert })).toEqual([]);
});
