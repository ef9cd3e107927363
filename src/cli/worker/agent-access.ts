// Describes the identity with which an agent connects to the store. Agents with the same
// credentials get the same description. See scheduler/agent/lease/access-view.ts.

import { createHash, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { normalizePem } from "../../io/net/pem.ts";
import type { AgentOptions } from "../../scheduler/agent/agent.ts";
import type { GlobalOptions } from "../context/global-options.ts";

export async function accessOf(
  globals: GlobalOptions,
): Promise<Pick<AgentOptions, "user" | "certificate">> {
  const { user, token, certFile } = globals;
  // Other users can read the description, so it holds only a hash of the token.
  if (token !== undefined) {
    return { user: `token ${createHash("sha256").update(token).digest("hex").slice(0, 12)}` };
  }
  if (user !== undefined) return { user: `user ${user}` };
  if (certFile === undefined) return { user: "" };
  const { subject } = new X509Certificate(normalizePem(await readFile(certFile)));
  return { user: "", certificate: /^CN=(.*)$/m.exec(subject)?.[1] ?? subject };
}
