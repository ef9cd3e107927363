// Plans a server's certificates. A cluster has one certificate authority, whose key is on every
// server, so that any of them can be lost. Each server issues its own certificate with that key.

import { X509Certificate } from "node:crypto";
import { OperationError } from "../../base/operation-error.ts";
import type { Host } from "../../io/process/system-host.ts";
import { makeCertificate, type PemPair } from "../../store/config/tls/self-signed.ts";
import { pinnedPath } from "./compat/release-0-3.ts";
import { authorityKeyPath, certificatePath, keyPath, trustedPath } from "./layout.ts";
import { type Step, writeSteps } from "./units.ts";

/** `certificate` holds all that the servers trust. The authority's own comes first. */
export type Authority = PemPair;

const validityYears = 30;
/** A new certificate is backdated, because the clock of another machine may be behind. */
const backdated = () => new Date(Date.now() - 86_400_000);

/** Returns this machine's authority, or a new one if it has none. */
export async function readAuthority(host: Host): Promise<Authority> {
  const [certificate, key] = [await host.read(trustedPath), await host.read(authorityKeyPath)];
  if (certificate && key) return { certificate, key };
  if (certificate)
    throw new OperationError(
      `${authorityKeyPath} is missing`,
      "copy it from another server or a backup",
    );
  const subject = "O=Portal, CN=Cluster authority";
  const made = await makeCertificate(["localhost"], validityYears, backdated(), { subject });
  return { ...made, certificate: made.certificate + ((await host.read(pinnedPath)) ?? "") };
}

/** `address` is the server's private address, or "". */
export async function identitySteps(
  host: Host,
  authority: Authority,
  address: string,
): Promise<Step[]> {
  const steps = [
    ...(await writeSteps(host, authorityKeyPath, authority.key)),
    ...(await writeSteps(host, trustedPath, authority.certificate, "public")),
  ];
  const addresses = ["127.0.0.1", address].filter(Boolean);
  const stored = (await host.read(keyPath)) && (await host.read(certificatePath));
  const own = stored ? new X509Certificate(stored) : undefined;
  const isIssued = own?.verify(new X509Certificate(authority.certificate).publicKey);
  if (isIssued && addresses.every((ip) => own?.checkIP(ip))) return steps;
  const apply = async () => {
    const options = { subject: "O=Portal, CN=Server", issuer: authority };
    const made = await makeCertificate(
      ["localhost", ...addresses],
      validityYears,
      backdated(),
      options,
    );
    // An interruption must not pair the old certificate with the new key.
    await host.remove(certificatePath);
    await host.write(keyPath, made.key);
    await host.run("chown", "portal", keyPath);
    await host.write(certificatePath, made.certificate, "public");
  };
  return [...steps, { text: `Generate ${certificatePath} and its key`, apply }];
}
