import { expect, test } from "vitest";
import { checkCertificates } from "./certificate-check.ts";

const validity = { notBeforeMs: 0, notAfterMs: 365 * 86_400_000 };
const leaf = {
  flag: "cert-file",
  file: "a\n.pem",
  kind: "leaf",
  subject: "",
  ...validity,
} as const;
const m1 = { name: "m1", certificates: [leaf], seen: "all" } as const;
const silent = { name: "m2", certificates: [], seen: "none" } as const;

const checkedM1 = "checked for m1; other clients were not checked";

test("adds no check to a cluster without TLS", () => {
  expect(checkCertificates([silent], 0)).toEqual([]);
});

test("names the members whose certificates it has not seen", () => {
  expect(checkCertificates([m1, silent], 0)).toMatchObject([
    {
      verdict: "warning",
      text: expect.stringMatching(/in 365 days.*; unknown for m2$/),
      details: [checkedM1],
    },
  ]);
  expect(checkCertificates([{ ...m1, seen: "clientPort" }], 0)).toMatchObject([
    { verdict: "ok", details: [checkedM1, "only the client port was checked for m1"] },
  ]);
});

test("only warns of an expired certificate, in one line per file", () => {
  const certificates = [leaf, { ...leaf, flag: "peer-cert-file" }];
  expect(checkCertificates([{ ...m1, certificates }], leaf.notAfterMs)).toMatchObject([
    {
      verdict: "warning",
      text: "expired for m1",
      details: [expect.stringContaining("a\\n.pem"), checkedM1],
    },
  ]);
});
