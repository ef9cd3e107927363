// Converts a failed call into an error with a hint. After a connection failure, it probes the
// endpoints to distinguish a refused connection, a timeout, an unknown host and a TLS mismatch.

import type { ConnectionOptions } from "node:tls";
import { Status } from "../base/status.ts";
import type { Client } from "../client/client.ts";
import { type Endpoint, formatEndpoint, parseEndpoint } from "../client/connection/endpoint.ts";
import { PortalError } from "../client/errors.ts";
import { systemNetwork } from "../io/net/network.ts";
import { causeOf } from "../rpc/grpc/failure-cause.ts";
import { type FlagNames, type GlobalOptions, globalFlagNames } from "./commands/global-options.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { fullDiskHint, noSpaceHint } from "./explain-no-space.ts";

type Finding = "refused" | "silent" | "unknown-host" | "speaks-tls" | "reachable";

const probeMs = 1000;
/**
 * Matches a connection that the server closed immediately. A Node server rejects a client
 * certificate this way, without a TLS alert.
 */
const closedAtOnce = /closed before the server's settings|ECONNRESET|EPIPE/;

/**
 * Returns the error to show to the user. Anything other than a PortalError is returned unchanged.
 */
export async function explainFailure(
  error: unknown,
  globals: GlobalOptions,
  endpoints: readonly string[],
  client: Client | undefined,
): Promise<unknown> {
  if (!(error instanceof PortalError)) return error;
  if (error.reason === "noSpace") {
    if (causeOf(error.cause)) return new CommandError(ExitCode.error, error.message, fullDiskHint);
    const status = await client?.maintenance.status().catch(() => undefined);
    return new CommandError(ExitCode.error, error.message, noSpaceHint(status));
  }
  const flags = globals.flagNames ?? globalFlagNames;
  const isConnection =
    (error.code === Status.UNAVAILABLE && error.reason === "unavailable") ||
    (error.code === Status.DEADLINE_EXCEEDED && !error.message.startsWith("etcdserver:"));
  if (!isConnection) {
    // etcdctl also treats failed authentication as a connection failure.
    const code = error.reason === "authFailed" ? ExitCode.badConnection : ExitCode.error;
    return new CommandError(code, error.message, hintFor(error, flags));
  }
  const plain = !globals.caFile && !globals.certFile && !globals.insecureSkipTlsVerify;
  const aboutTls = await tlsHint(error, globals, client);
  const found = await Promise.all(
    endpoints.map(async (text) => {
      const endpoint = parseEndpoint(text);
      const finding = await probe(endpoint, plain && !endpoint.secure);
      return describe(finding, formatEndpoint(endpoint), error, aboutTls, flags);
    }),
  );
  // If any endpoint is reachable, the unreachable ones did not cause the failure.
  const isAnswered = found.includes(undefined);
  const first = isAnswered ? undefined : found[0];
  const mayBeRefused = globals.certFile && closedAtOnce.test(error.message);
  const hint = mayBeRefused ? aboutTls : hintFor(error, flags);
  return first ?? new CommandError(ExitCode.error, error.message, hint);
}

function describe(
  finding: Finding,
  where: string,
  error: PortalError,
  aboutTls: string,
  flags: FlagNames,
): CommandError | undefined {
  switch (finding) {
    case "refused":
      return new CommandError(
        ExitCode.error,
        `nothing listens on ${where}`,
        `start one with \`portal server\`, or say where it is with ${flags.endpoints}`,
      );
    case "silent":
      return new CommandError(
        ExitCode.error,
        `no answer from ${where}`,
        "check the address, and whether a firewall is in between",
      );
    case "unknown-host":
      return new CommandError(
        ExitCode.error,
        `no such host: ${where}`,
        `check the spelling of ${flags.endpoints}`,
      );
    case "speaks-tls":
      return new CommandError(
        ExitCode.error,
        `${where} expects TLS`,
        `use ${flags.endpoints}${flags.endpoints.startsWith("--") ? "=" : " "}https://${where} ${flags.tls[0]}=<file>`,
      );
    case "reachable":
      return isTlsTrouble(error)
        ? new CommandError(ExitCode.error, `TLS with ${where} failed: ${error.message}`, aboutTls)
        : undefined;
  }
}

function hintFor(error: PortalError, flags: FlagNames): string | undefined {
  switch (error.reason) {
    case "compacted":
      return "history before the compaction is gone: use a newer --rev, or none";
    case "futureRevision":
      return "the store has not come that far: `portal endpoint status -w fields` shows its revision";
    case "leaseNotFound":
      return "it expired or was revoked: `portal lease list` shows those that are alive";
    case "memberNotFound":
      return "`portal member list` shows the members and their ids";
    case "notEnoughStartedMembers":
      return "start the members that were added first, or remove them: `portal member list`";
    case "unhealthy":
      return "members must have been connected for 5 seconds: see `portal endpoint health --cluster`";
    case "learnerNotReady":
      return "wait until it has caught up: `portal endpoint status --cluster` shows how far it is";
    case "tooManyLearners":
      return "promote or remove a learner first, or raise --max-learners of the servers";
    case "userEmpty":
      return `authentication is on: say who you are with ${flags.user} name, which asks for the password`;
    case "permissionDenied":
      return "its roles do not allow that: `portal user get <name> --detail` shows what they do";
    case "authFailed":
      return `check the name and the password of ${flags.user}`;
    case "rootUserNotFound":
      return "`portal user add root` first, and remember its password";
    case "userNotFound":
      return "`portal user list` shows the users";
    case "roleNotFound":
      return "`portal role list` shows the roles; `portal role add` adds one";
    case "roleNotGranted":
      return "`portal user get <name>` shows the roles that a user has";
    case "permissionNotGranted":
      return "`portal role get <role>` shows what was granted; give the same key, or --prefix or --from-key";
    case "invalidAuthMgmt":
      return 'while authentication is on, the user "root" and its role stay: `portal auth disable` first';
    case "authNotEnabled":
      return "`portal auth enable` turns it on";
    case "unimplemented":
      return "the server does not offer this call";
    case "deadlineExceeded":
      return "the server is there, but slow or without a quorum: see `portal cluster health`";
    case "timeout":
    case "timeoutDueToLeaderFail":
    case "timeoutDueToConnectionLost":
    case "noLeader":
      return "too few members may be reachable: see `portal cluster health`";
    case "notSupportedForLearner":
      return "ask another member; a learner serves `portal get --consistency=s` alone";
    default:
      return undefined;
  }
}

function isTlsTrouble(error: PortalError): boolean {
  return /certificate|self.signed|tls|ssl|altname|handshake|wrong version|packet length/i.test(
    error.message,
  );
}

async function tlsHint(
  error: PortalError,
  { caFile, certFile, flagNames: flags = globalFlagNames }: GlobalOptions,
  client: Client | undefined,
): Promise<string> {
  const [caFlag, certFlag, keyFlag] = flags.tls;
  if (/wrong version number|packet length|before secure TLS/i.test(error.message)) {
    return `the server seems to speak cleartext: use http:// or no scheme in ${flags.endpoints}`;
  }
  if (/altnames/.test(error.message)) {
    return `the server's certificate is for other names: use one of them in ${flags.endpoints}, or issue it anew with this one in subjectAltName`;
  }
  const contents = async (pem: unknown) =>
    (await import("../store/config/tls/pem-contents.ts")).describeContents(
      Buffer.from(String(pem)),
    );
  if (/self.signed|issuer|unable to verify|signature failure/i.test(error.message)) {
    const advice = `give the CA that signed the server's certificate with ${caFlag}`;
    if (!caFile) return advice;
    return `${caFile} is not that of this server: it ${await contents(client?.tls?.ca)}; ${advice}`;
  }
  if (certFile && (/alert/i.test(error.message) || closedAtOnce.test(error.message))) {
    return `the server may not accept ${certFile}, which ${await contents(client?.tls?.cert)}: see its log`;
  }
  return `check ${caFlag}, ${certFlag} and ${keyFlag}; https:// in ${flags.endpoints} asks for TLS`;
}

/**
 * Opens a connection to `endpoint`. If that succeeds and `mayBeTls` is set, it also tries a TLS
 * handshake.
 */
async function probe(endpoint: Endpoint, mayBeTls: boolean): Promise<Finding> {
  const target = endpoint.kind === "unix" ? { path: endpoint.path } : hostAndPort(endpoint);
  const knock = async (tls?: ConnectionOptions): Promise<Finding> => {
    try {
      const signal = AbortSignal.timeout(probeMs);
      (await systemNetwork.connect({ ...target, tls, signal })).destroy();
      return "reachable";
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "ECONNREFUSED" || code === "ENOENT") return "refused";
      return code === "ENOTFOUND" || code === "EAI_AGAIN" ? "unknown-host" : "silent";
    }
  };
  const found = await knock();
  if (found !== "reachable" || !mayBeTls) return found;
  const secure = await knock({ rejectUnauthorized: false, ALPNProtocols: ["h2"] });
  return secure === "reachable" ? "speaks-tls" : "reachable";
}

function hostAndPort({ host, port }: Extract<Endpoint, { kind: "tcp" }>) {
  return { host, port };
}
