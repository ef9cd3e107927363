// Fetches what a new server needs in order to join a cluster.
//
// A join token holds none of it. Transfer returns the credentials only while the token is valid, so
// a token that has expired or was revoked is worthless. A server that has joined has them for good.

import { OperationError, UsageError } from "../../../base/operation-error.ts";
import { parseToken } from "../../../scheduler/commands/tokens/deploy-tokens.ts";
import { TokenClient } from "../../../scheduler/commands/tokens/token-client.ts";
import { redeemJoinFile } from "../compat/release-0-3.ts";
import { type Account, peerPort } from "../layout.ts";
import type { Authority } from "../machine-identity.ts";
import type { Login } from "../store-users.ts";
import { lostQuorumHint } from "./lost-quorum.ts";
import type { ClusterDependencies } from "./roster.ts";

/** The secrets that all servers share. Servers of different versions exchange them, so fields may only be added. */
export interface Credentials {
  readonly authority: Authority;
  readonly logins: Readonly<Record<Account, Login>>;
  /** The agent's flags that choose the certificate authority of the domains. */
  readonly acmeFlags: Readonly<Record<string, string | undefined>>;
  readonly acmeCa?: string | undefined;
}

export interface Invitation extends Credentials {
  /** The addresses of the servers whose members answer. */
  readonly members: readonly string[];
  /** This machine's address on the network of the servers. */
  readonly ownAddress: string;
}

const quorumAdvice = `If the cluster has no quorum, ${lostQuorumHint}`;

/** `text` is a join token, or a join file of version 0.3.0. Rejects with an OperationError. */
export async function fetchInvitation(
  text: string,
  { host, connect, probe }: ClusterDependencies,
): Promise<Invitation> {
  const token = parseToken(text);
  using transfer = token && new TokenClient(token);
  const reply = await (transfer?.join() ?? redeemJoinFile(text, host, connect)).catch((error) => {
    const hints = [error.hint, error.code === "unavailable" && quorumAdvice].filter(Boolean);
    throw new OperationError(`Cannot join: ${error.message}`, hints.join(". ") || undefined);
  });
  if (!reply)
    throw new UsageError(
      "Cannot join: the input is not a join token",
      `pass the output of \`sudo portal token create --join\` on a server of the cluster. ${quorumAdvice}`,
    );
  if (!reply.credentials)
    throw new OperationError(
      "Cannot join: the cluster's first server is not ready for other members",
      "upgrade Portal there, and run `sudo portal setup`",
    );
  const addresses = reply.servers.filter((it) => !it.isRemoved).map(({ address }) => address);
  const answers = await Promise.all(addresses.map((ip) => probe(ip, peerPort)));
  const members = addresses.filter((_, index) => answers[index]);
  const ownAddress = answers.find(Boolean);
  if (ownAddress) return { ...JSON.parse(reply.credentials), members, ownAddress };
  throw new OperationError(
    `Cannot join: port ${peerPort} does not answer at ${addresses.join(", ")}`,
    "let the servers reach each other's ports 80, 2379 to 2382 and 14000 to 19999",
  );
}
