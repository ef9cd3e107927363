// Runs a single health probe: a command, an HTTP request, a TCP connection or a gRPC health check.

import { errorText } from "../../../../base/error-text.ts";
import { hostOf, parseAddress } from "../../../../base/text/address.ts";
import type { Connection, Network, NetworkConnectOptions } from "../../../../io/net/network.ts";
import { findForeignPort, listeningAddresses } from "../../../../io/process/listening-addresses.ts";
import type { CommandOptions, Processes } from "../../../../io/process/processes.ts";
import { findUser, isAppUser } from "../../../../io/process/run-as.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import { waitAtMost } from "../../../../io/time/delay.ts";
import { Channel } from "../../../../rpc/grpc/client/channel.ts";
import { createClient } from "../../../../rpc/grpc/client/client.ts";
import {
  HealthCheckResponse_ServingStatus,
  HealthDefinition,
} from "../../../../wire/generated/health.ts";
import { expandPorts, type Ports, probeUrl } from "../../../shared/model/ports.ts";
import type { Probe } from "../../../shared/model/worker-spec.ts";
import { quoteLine, summarizeResponse } from "./summarize-response.ts";

/** A probe that the agent runs. The "ready" message is excluded, because the worker sends it. */
export type ActiveProbe = Exclude<Probe, { message: "ready" }> | HttpProbe | TcpProbe;

export interface HttpProbe extends Extract<Probe, { http: string }> {
  /** Decides which statuses pass if `status` is absent. The default is `isSuccess`. */
  readonly passes?: (status: number) => boolean;
}

interface TcpProbe extends Extract<Probe, { tcp: string }> {
  /** Closes the probe's half of the connection, and passes only when the program reacts. */
  readonly awaitsClose?: boolean;
  readonly passesOnTimeout?: boolean;
}

/**
 * Resolves to the reason for the failure, or to undefined on success. Never rejects. It waits
 * `timeoutMs` for the program, and at most as long again to explain a refused connection.
 */
export type RunProbe = (probe: ActiveProbe, timeoutMs: number) => Promise<string | undefined>;

export interface ProbeDependencies {
  readonly clock: Clock;
  readonly network: Network;
  readonly processes: Processes;
}

/** The run that is checked. A failed probe reports what its program did instead. */
export interface ProbedRun {
  pids(): Promise<number[]>;
  redact(text: string): string;
  readonly ports?: Ports | undefined;
}

/** User agent of HTTP and gRPC probes. */
const userAgent = "portal-agent";
const maxResponseBytes = 8_192;
/** How long a probe that has already failed waits for the rest of the response. */
const bodyWaitMs = 250;
/** Most programs open their port within this time, and looking for it would only slow them down. */
const startingMs = 1_000;

export function createProbes(
  context: Omit<CommandOptions, "command">,
  dependencies: ProbeDependencies,
  run: ProbedRun = { pids: async () => [], redact: (text) => text },
): RunProbe {
  const { network, processes, clock } = dependencies;
  const expand = (text: string) => expandPorts(text, context.environment);
  const createdMs = clock.now();
  const runProbe: RunProbe = async (probe, timeoutMs) => {
    try {
      if ("command" in probe) {
        return await probeCommand(processes, { ...context, command: probe.command, timeoutMs });
      }
      const mayTimeOut = "passesOnTimeout" in probe && probe.passesOnTimeout;
      const lateResult = mayTimeOut ? undefined : `no response within ${timeoutMs} ms`;
      return await withTimeout(clock, timeoutMs, lateResult, (signal) => {
        if ("http" in probe) {
          return probeHttp(
            { ...probe, http: expand(probeUrl(probe.http)) },
            run,
            signal,
            dependencies,
          );
        }
        if ("tcp" in probe) return probeTcp({ ...probe, tcp: expand(probe.tcp) }, network, signal);
        return probeGrpc({ ...probe, grpc: expand(probe.grpc) }, timeoutMs, dependencies);
      });
    } catch (error) {
      const text = errorText(error);
      if (!text.includes("ECONNREFUSED")) return text;
      const { PORT } = context.environment;
      const isOwnPort = text.endsWith(`:${PORT}`);
      const isStarting = clock.now() - createdMs < startingMs;
      const found = isStarting
        ? undefined
        : await waitAtMost(clock, timeoutMs, describeListeners(run));
      if (found === undefined) return isOwnPort ? `${text} (nothing listens on $PORT)` : text;
      return `${found}, ${isOwnPort ? `and nothing listens on $PORT at ${text.split(" ").at(-1)}` : `and the check got ${text}`}`;
    }
  };
  const { user } = context;
  return typeof user === "string" && isAppUser(user) && run.ports
    ? requireOwnPorts(runProbe, user, run.ports)
    : runProbe;
}

/**
 * Another app can take an assigned port before the program opens it. Its answers would then pass the
 * check, and it would get the program's visitors. The first success after a failure is therefore verified.
 */
function requireOwnPorts(runProbe: RunProbe, user: string, ports: Ports): RunProbe {
  let hasPassed = false;
  return async (probe, timeoutMs) => {
    let failure = await runProbe(probe, timeoutMs);
    if (failure === undefined && !hasPassed) {
      const verify = findUser(user).then(({ uid }) => findForeignPort(Object.values(ports), uid));
      failure = await verify.then(
        (port) =>
          port === undefined ? undefined : `another user's program listens on port ${port}`,
        errorText,
      );
    }
    hasPassed = failure === undefined;
    return failure;
  };
}

/** Returns undefined if the system does not reveal where the run's processes listen. */
async function describeListeners(run: ProbedRun): Promise<string | undefined> {
  try {
    const pids = await run.pids();
    if (pids.length === 0) return undefined;
    const addresses = await listeningAddresses(pids);
    if (addresses.length === 0) return "the program is running but has not opened any TCP port";
    return `the program listens on ${addresses.slice(0, 5).join(", ")}`;
  } catch {
    return undefined;
  }
}

/** Resolves to `lateResult` at the timeout, even if the probe ignores its abort signal. */
function withTimeout(
  clock: Clock,
  timeoutMs: number,
  lateResult: string | undefined,
  run: (signal: AbortSignal) => Promise<string | undefined>,
): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const abort = new AbortController();
    const timer = clock.setTimer(timeoutMs, () => {
      resolve(lateResult);
      abort.abort();
    });
    run(abort.signal)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
}

async function probeCommand(
  processes: Processes,
  options: CommandOptions & { readonly timeoutMs: number },
): Promise<string | undefined> {
  const { exitCode, signal, timedOut, output } = await processes.run(options);
  if (exitCode === 0) return undefined;
  const how = timedOut
    ? `timed out after ${options.timeoutMs} ms`
    : `exited with ${exitCode ?? signal}`;
  return output === "" ? how : `${how}: ${output.split("\n", 1)[0]}`;
}

async function probeTcp(
  { tcp: address, awaitsClose }: TcpProbe,
  network: Network,
  signal: AbortSignal,
): Promise<string | undefined> {
  // Also accept an IPv6 address without brackets, such as "::1:8080".
  const found = parseAddress(address.replace(/^([^[\]]*:[^[\]]*)(:\d+)$/, "[$1]$2"));
  if (typeof found === "string") return `"${address}" is not host:port`;
  const options = { host: found.host || "127.0.0.1", port: found.port, signal };
  const connection = await network.connect(options);
  if (awaitsClose) await halfClose(connection, signal);
  connection.destroy();
  return undefined;
}

/** Sends a FIN, and resolves when the peer sends anything or closes, or when `signal` aborts. */
function halfClose(connection: Connection, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = () => resolve();
    signal.addEventListener("abort", finish);
    connection.handler = { onData: finish, onEnd: finish, onClose: finish, onWritable() {} };
    connection.end();
  });
}

/**
 * Uses a new connection and closes it after a status that passes. A keep-alive connection would
 * delay the server's graceful shutdown.
 */
async function probeHttp(
  { http: text, headers = {}, status: expected, passes: isAccepted = isSuccess }: HttpProbe,
  { redact }: ProbedRun,
  signal: AbortSignal,
  { network, clock }: ProbeDependencies,
): Promise<string | undefined> {
  const url = new URL(text);
  if (url.protocol !== "http:" && url.protocol !== "https:")
    return `${text} is not an http or https URL`;
  const isSecure = url.protocol === "https:";
  const host = hostOf(url.hostname);
  const options: NetworkConnectOptions = {
    host,
    port: Number(url.port) || (isSecure ? 443 : 80),
    signal,
    // The probe checks health, not identity. Certificates are rarely issued for 127.0.0.1.
    ...(isSecure && { tls: { rejectUnauthorized: false } }),
  };
  const connection = await network.connect(options);
  const passes = (status: number) =>
    expected === undefined ? isAccepted(status) : status === expected;
  const reading = readResponse(connection, passes, signal, clock);
  const defaults = { Host: url.host, "User-Agent": userAgent, Accept: "*/*", Connection: "close" };
  const lines = new Map<string, string>();
  for (const [name, value] of Object.entries({ ...defaults, ...headers })) {
    lines.set(name.toLowerCase(), `${name}: ${value}`);
  }
  const head = [`GET ${url.pathname}${url.search} HTTP/1.1`, ...lines.values()];
  connection.write(Buffer.from(`${head.join("\r\n")}\r\n\r\n`));
  const { response, isComplete } = await reading;
  const status = statusOf(response);
  if (passes(status)) return undefined;
  if (response === "") return `${text} closed the connection without a response`;
  if (Number.isNaN(status)) {
    return `${text} did not send an HTTP/1.1 response, but ${quoteLine(redact(response))}`;
  }
  const summary = summarizeResponse(response, isComplete, redact);
  if (expected !== undefined) {
    return `${text} returned status ${status} instead of ${expected}${summary}`;
  }
  const mayBeIntended = url.pathname === "/" && status >= 400 && status < 500;
  const remedy = mayBeIntended
    ? " (if that is intended, check another path with `check` in portal.yaml, or with --check PATH)"
    : "";
  return `${text} returned status ${status}${summary}${remedy}`;
}

export function isSuccess(status: number): boolean {
  return status >= 200 && status < 400;
}

function statusOf(response: string): number {
  return Number(/^HTTP\/1\.[01] (\d{3})\b/.exec(response)?.[1]);
}

/** Reads the status line, and the beginning of the rest if the status does not pass. */
function readResponse(
  connection: Connection,
  passes: (status: number) => boolean,
  signal: AbortSignal,
  clock: Clock,
): Promise<{ readonly response: string; readonly isComplete: boolean }> {
  return new Promise((resolve, reject) => {
    let response = "";
    let timer: Timer | undefined;
    const finish = (isComplete = false): void => {
      timer?.cancel();
      resolve({ response, isComplete });
      connection.destroy();
    };
    signal.addEventListener("abort", () => finish());
    connection.handler = {
      onData: (chunk) => {
        response += chunk.toString("latin1", 0, maxResponseBytes - response.length);
        if (response.length >= maxResponseBytes) return finish();
        if (!response.includes("\n")) return;
        if (passes(statusOf(response))) return finish();
        timer ??= clock.setTimer(bodyWaitMs, () => finish());
      },
      onWritable: () => undefined,
      onEnd: () => finish(true),
      onClose: (error) => {
        if (error !== undefined && timer === undefined) reject(error);
        finish();
      },
    };
  });
}

async function probeGrpc(
  probe: { readonly grpc: string; readonly service: string },
  timeoutMs: number,
  dependencies: ProbeDependencies,
): Promise<string | undefined> {
  const channel = new Channel([probe.grpc], { userAgent, proxy: false }, dependencies);
  try {
    const client = createClient(HealthDefinition, channel);
    const { status } = await client.check({ service: probe.service }, { timeoutMs });
    if (status === HealthCheckResponse_ServingStatus.SERVING) return undefined;
    const names = Object.entries(HealthCheckResponse_ServingStatus);
    return `${probe.grpc} returned ${names.find(([, value]) => value === status)?.[0] ?? status}`;
  } finally {
    await channel.close();
  }
}
