import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { TestAuthority } from "../testing/test-authority.ts";
import { readTlsFiles } from "./pem-files.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-pem-"));
afterAll(() => rmSync(folder, { recursive: true }));
const authority = await TestAuthority.create("authority");
const { cert, key } = await authority.issue("server");
const sound = { ca: authority.cert, cert, key };

type Contents = Partial<Record<keyof typeof sound, string | Buffer>>;

function read(contents: Contents) {
  const save = (name: keyof typeof sound) => {
    writeFileSync(join(folder, `${name}.pem`), contents[name] ?? sound[name]);
    return join(folder, `${name}.pem`);
  };
  return readTlsFiles({ caFile: save("ca"), certFile: save("cert"), keyFile: save("key") });
}

test.each<[string, (pem: string) => string | Buffer]>([
  ["doubled line ends", (pem) => pem.replaceAll("\n", "\r\n\r\n")],
  ["blanks around each line", (pem) => pem.replace(/^|$/gm, "  ")],
  ["one line", (pem) => pem.replaceAll("\n", " ")],
  ["line ends spelled out", (pem) => JSON.stringify(pem)],
  ["UTF-16", (pem) => Buffer.from(`\uFEFF${pem}`, "utf16le")],
  ["words in an old code page", (pem) => Buffer.from(`für Zürich\n${pem}`, "latin1")],
  ["a certificate commented out", (pem) => cert.replace(/^(?=.)/gm, "# ") + pem],
])("reads files with %s like well-formed ones", (_, saved) => {
  expect(read({ ca: saved(sound.ca), cert: saved(cert), key: saved(key) })).toEqual(read({}));
});

const locked = { type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase: "word" } as const;

test.each<[RegExp, Contents]>([
  [/--cacert: .*ca\.pem holds no certificate .* is empty/, { ca: "" }],
  [/ca\.pem is cut off: certificate 2/, { ca: cert + cert.slice(0, 200) }],
  [/ca\.pem is damaged: certificate 1/, { ca: cert.replace(/\n.*/, "") }],
  [/ca\.pem .* has a private key$/, { ca: key }],
  [/ca\.pem .*DER/, { ca: new X509Certificate(cert).raw }],
  [/ca\.pem .* base64/, { ca: btoa(cert) }],
  [/--cert and --key are swapped: .*cert\.pem .*key\.pem/, { cert: key, key: cert }],
  [/key\.pem .* has the certificate "CN=server"/, { key: cert }],
  [/key\.pem .* with a passphrase/, { key: createPrivateKey(key).export(locked) }],
  [/does not belong .*"CN=authority", .*"CN=server"/, { cert: sound.ca + cert }],
])("explains why a file is unusable: %s", (message, contents) => {
  expect(() => read(contents)).toThrow(message);
});
