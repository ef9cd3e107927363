// Converts a failed call into an error with a hint. After a connection failure, it probes the
// endpoints to distinguish a refused connection, a timeout, an unknown host and a TLS mismatch.

import type { ConnectionOptions } from "node:tls";
import { OperationError, TlsMismatchError } from "../../base/operation-error.ts";
import { Status } from "../../base/status.ts";
import type { Client } from "../../client/client.ts";
import { type Endpoint, formatEndpoint, parseEndpoint } from "../../client/connection/endpoint.ts";
import { PortalError } from "../../client/errors.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { hasFullDisk } from "../../operations/check/cluster-report.ts";
import { causeOf } from "../../rpc/grpc/rpc-error.ts";
import { CommandError, ExitCode } from "../terminal/exit-code.ts";
import { fullDiskHint, noSpaceHint } from "./explain-no-space.ts";
import { type FlagNames, type GlobalOptions, globalFlagNames } from "./global-options.ts";

type ProbeResult = "refused" | "silent" | "unknown-host" | "speaks-tls" | "reachable";

const probeMs = 1000;
/**
 * Matches a connection that the server closed immediately. A Node server rejects a client
 * certificate this way, without a TLS alert.
 */
const closedImmediately = /closed before the server's SETTINGS|ECONNRESET|EPIPE/;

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
    const cause = causeOf(error.cause);
    if (cause) {
      // Any other cause names its own remedy.
      const hint = hasFullDisk({ errors: [cause] }) ? fullDiskHint : undefined;
      return new OperationError(error.message, hint);
    }
    const status = await client?.maintenance.status().catch(() => undefined);
    return new OperationError(error.message, noSpaceHint(status));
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
  const plain =
    !globals.caFile && !globals.certFile && !globals.insecureSkipTlsVerify && !globals.requiresTls;
  const aboutTls = await tlsHint(error, globals, client);
  const found = await Promise.all(
    endpoints.map(async (text) => {
      const endpoint = parseEndpoint(text);
      const finding = await probe(endpoint, plain && !endpoint.secure);
      return describe(finding, formatEndpoint(endpoint), error, aboutTls, flags);
    }),
  );
  // If any endpoint is reachable, the unreachable ones did not cause the failure.
  const isAnyReachable = found.includes(undefined);
  const first = isAnyReachable ? undefined : found[0];
  const mayBeRefused = globals.certFile && closedImmediately.test(error.message);
  const aboutRepair = error.message.includes("may still be starting")
    ? "the member may also be repairing its data; see `portal cluster health`"
    : undefined;
  const reachable = endpoints.filter((_, at) => found[at] === undefined).join(", ");
  // The message may name only an endpoint that is down, as if the others had not been tried.
  const aboutOthers = found.some(Boolean)
    ? `${reachable} can be reached, but may be starting or lack a quorum; see \`portal cluster health\``
    : undefined;
  const hint = mayBeRefused ? aboutTls : (aboutRepair ?? hintFor(error, flags) ?? aboutOthers);
  return first ?? new OperationError(error.message, hint);
}

function describe(
  finding: ProbeResult,
  where: string,
  error: PortalError,
  aboutTls: string,
  flags: FlagNames,
): OperationError | undefined {
  switch (finding) {
    case "refused":
      return new OperationError(
        `nothing is listening on ${where}`,
        `start a server with \`portal server\`, or pass its address with ${flags.endpoints}`,
      );
    case "silent":
      return new OperationError(
        `no response from ${where}`,
        "check the address and any firewall in between",
      );
    case "unknown-host":
      return new OperationError(
        `no such host: ${where}`,
        `check the spelling of ${flags.endpoints}`,
      );
    case "speaks-tls":
      return new TlsMismatchError(
        `${where} expects TLS`,
        `use ${flags.endpoints}${flags.endpoints.startsWith("--") ? "=" : " "}https://${where} ${flags.tls[0]}=<file>`,
      );
    case "reachable":
      return isTlsError(error)
        ? new TlsMismatchError(`TLS with ${where} failed: ${error.message}`, aboutTls)
        : undefined;
  }
}

function hintFor(error: PortalError, flags: FlagNames): string | undefined {
  switch (error.reason) {
    case "compacted":
      if (error.name === "RolledBackError") return undefined;
      return "that revision has been compacted; use a newer --rev, or omit it";
    case "futureRevision":
      return "the store has not reached that revision; `portal endpoint status -w fields` shows the current one";
    case "leaseNotFound":
      return "the lease expired or was revoked; `portal lease list` shows the active leases";
    case "memberNotFound":
      return "`portal member list` shows the members and their IDs";
    case "notEnoughStartedMembers":
      return "start or remove the unstarted members first; see `portal member list`";
    case "unhealthy":
      return "enough members must be in service and connected for 5 seconds; `portal cluster health` names any that are not";
    case "learnerNotReady":
      return "wait until the learner has caught up; `portal endpoint status --cluster` shows its progress";
    case "tooManyLearners":
      return "promote or remove a learner first, or raise --max-learners on the servers";
    case "userEmpty":
      return `authentication is enabled; pass ${flags.user} NAME, which prompts for the password`;
    case "permissionDenied":
      return "the user's roles do not allow this; `portal user get <name> --detail` shows their permissions";
    case "authFailed":
      return `check the user name and password in ${flags.user}`;
    case "rootUserNotFound":
      return "run `portal user add root` first, and keep its password";
    case "userNotFound":
      return "`portal user list` shows the users";
    case "roleNotFound":
      return "`portal role list` shows the roles; `portal role add` adds one";
    case "roleNotGranted":
      return "`portal user get <name>` shows the roles that a user has";
    case "permissionNotGranted":
      return "`portal role get <role>` shows the permissions; pass the same key and the same --prefix or --from-key flag as in the grant";
    case "invalidAuthMgmt":
      return 'the user "root" and its role are required while authentication is enabled; run `portal auth disable` first';
    case "authNotEnabled":
      return "run `portal auth enable` to enable authentication";
    case "unimplemented":
      return "the server does not support this request";
    case "deadlineExceeded":
      return "the server is reachable, but it is slow or has no quorum; see `portal cluster health`";
    case "timeout":
    case "timeoutDueToLeaderFail":
    case "timeoutDueToConnectionLost":
    case "noLeader":
      return "the cluster may have lost its quorum; see `portal cluster health`";
    case "notSupportedForLearner":
      return "use a voting member; a learner only serves `portal get --consistency=s`";
    default:
      return undefined;
  }
}

function isTlsError(error: PortalError): boolean {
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
    return `the server does not seem to use TLS; use http:// or no scheme in ${flags.endpoints}`;
  }
  if (/altnames/.test(error.message)) {
    return `the server's certificate is for other names; use one of them in ${flags.endpoints}, or reissue it with this name in subjectAltName`;
  }
  if (/certificate has expired/.test(error.message)) {
    return "renew the server's certificate or its CA, or correct the system clock; `portal cluster health` shows the dates";
  }
  const contents = async (pem: unknown) =>
    (await import("../../store/config/tls/pem-contents.ts")).describeContents(
      Buffer.from(String(pem)),
    );
  if (/self.signed|issuer|unable to verify|signature failure/i.test(error.message)) {
    const advice = `pass the CA that signed the server's certificate with ${caFlag}`;
    if (!caFile) return advice;
    return `${caFile} is not this server's CA: it ${await contents(client?.tls?.ca)}; ${advice}`;
  }
  if (certFile && (/alert/i.test(error.message) || closedImmediately.test(error.message))) {
    return `the server may not accept ${certFile}, which ${await contents(client?.tls?.cert)}: see its log`;
  }
  return `check ${caFlag}, ${certFlag} and ${keyFlag}; https:// in ${flags.endpoints} enables TLS`;
}

/**
 * Opens a connection to `endpoint`. If that succeeds and `mayBeTls` is set, it also tries a TLS
 * handshake.
 */
async function probe(endpoint: Endpoint, mayBeTls: boolean): Promise<ProbeResult> {
  const target = endpoint.kind === "unix" ? { path: endpoint.path } : hostAndPort(endpoint);
  const connect = async (tls?: ConnectionOptions): Promise<ProbeResult> => {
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
  const found = await connect();
  if (found !== "reachable" || !mayBeTls) return found;
  const secure = await connect({ rejectUnauthorized: false, ALPNProtocols: ["h2"] });
  return secure === "reachable" ? "speaks-tls" : "reachable";
}

function hostAndPort({ host, port }: Extract<Endpoint, { kind: "tcp" }>) {
  return { host, port };
}
