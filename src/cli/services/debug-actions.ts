// Implements `portal services stats`, `logs` and `trace`, which query every instance of a service
// directly.

import { OperationError } from "../../base/operation-error.ts";
import { Status, StatusError, statusName } from "../../base/status.ts";
import { formatDuration } from "../../base/text/durations.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { ClientMethods } from "../../micro/client/client.ts";
import { createClient } from "../../micro/client/create-client.ts";
import { NetworkClient } from "../../micro/client/network-client.ts";
import { type DebugSpan, debugContract } from "../../micro/debug/debug-contract.ts";
import { serviceNotFound } from "../../micro/registry/not-found.ts";
import type { ServiceNode } from "../../micro/registry/registry.ts";
import { isGoMicro } from "../../micro/transport/go-micro/go-micro-messages.ts";
import { standardTransports } from "../../micro/transport/transport-rules.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { parseHeaders, withRegistry } from "./service-actions.ts";

export interface DebugFlags {
  readonly header?: readonly string[];
}

export interface LogFlags extends DebugFlags {
  readonly follow?: boolean;
  readonly lines?: number;
  readonly since?: number;
}

export interface TraceFlags extends DebugFlags {
  readonly calls?: number;
}

interface Instance {
  readonly id: string;
  readonly debug: ClientMethods<NonNullable<(typeof debugContract)["types"]>>;
  /** Options for every call to this instance. */
  readonly options: {
    readonly address: string;
    readonly headers: Readonly<Record<string, string>>;
  };
}

export async function stats(run: CommandRun, args: string[], flags: DebugFlags): Promise<void> {
  const found = await queryService(run, args, flags, ({ debug, options }) =>
    debug.stats(undefined, { ...run.callOptions, ...options }),
  );
  if (run.isJson) {
    const instances = found.map(({ id, answer }) => ({ id, ...answer }));
    return run.printJson({ instances });
  }
  const columns = "INSTANCE UP MEMORY HEAP CPU GC THREADS REQUESTS ERRORS RUNNING".split(" ");
  const rows = found.map(({ id, answer }) => [
    id,
    formatDuration(answer.upSeconds * 1_000),
    humanBytes(answer.memoryBytes),
    humanBytes(answer.heapBytes),
    `${answer.cpuSeconds.toFixed(1)}s`,
    `${answer.gcSeconds.toFixed(1)}s`,
    String(answer.threads ?? "-"),
    String(answer.requests),
    String(answer.errors),
    String(answer.running),
  ]);
  await run.cli.print(plainTable(columns, rows, run.screen));
}

export async function trace(run: CommandRun, args: string[], flags: TraceFlags): Promise<void> {
  const { calls: count = 100 } = flags;
  const found = await queryService(run, args, flags, ({ debug, options }) =>
    debug.trace({ count }, { ...run.callOptions, ...options }),
  );
  const spans = found
    .flatMap(({ id, answer }) => answer.map((span) => ({ instance: id, ...span })))
    .sort((a, b) => a.startedAt.localeCompare(b.startedAt));
  if (run.isJson) return run.printJson({ calls: spans });
  const columns = ["STARTED", "INSTANCE", "CALL", "TOOK", "CODE", "CALLER", "TRACE"];
  const row = (span: DebugSpan & { readonly instance: string }) => [
    span.startedAt,
    span.instance,
    span.name,
    formatDuration(span.durationMs),
    span.code,
    span.account ?? (span.peer || "-"),
    span.traceId ?? "-",
  ];
  await run.cli.print(plainTable(columns, spans.map(row), run.screen));
}

/**
 * Prints the instances' logs. With several instances, each line is prefixed with the instance ID.
 * The logs are printed one after another, or interleaved with --follow.
 */
export async function logs(run: CommandRun, args: string[], flags: LogFlags): Promise<void> {
  const { follow = false, lines: count = 100, since } = flags;
  const request = { count, follow, ...(since !== undefined && { sinceMs: since }) };
  using interruption = onInterrupt();
  const { signal } = interruption;
  await withInstances(run, args, flags, async (instances) => {
    const width = Math.max(...instances.map(({ id }) => id.length));
    const printLog = async ({ id, debug, options }: Instance) => {
      const name = instances.length > 1 ? `${id.padEnd(width)} | ` : "";
      for await (const line of debug.log(request, { ...options, signal })) {
        await run.cli.print(Buffer.from(`${escapeLine(name)}${line}\n`));
      }
    };
    let before: Promise<unknown> = Promise.resolve();
    await queryInstances(run, instances, (instance) => {
      const printed = follow ? printLog(instance) : before.then(() => printLog(instance));
      before = printed.catch(() => undefined);
      return printed.catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
    });
  });
}

async function queryService<Answer>(
  run: CommandRun,
  args: string[],
  flags: DebugFlags,
  query: (instance: Instance) => Promise<Answer>,
): Promise<readonly InstanceReply<Answer>[]> {
  return withInstances(run, args, flags, (instances) => queryInstances(run, instances, query));
}

interface InstanceReply<Answer> {
  readonly id: string;
  readonly answer: Answer;
}

/** Queries all instances concurrently and prints the failures. Throws if no instance responds. */
async function queryInstances<Answer>(
  run: CommandRun,
  instances: readonly Instance[],
  query: (instance: Instance) => Promise<Answer>,
): Promise<readonly InstanceReply<Answer>[]> {
  const answers: InstanceReply<Answer>[] = [];
  const failures: OperationError[] = [];
  const queries = instances.map(async (instance) => {
    const { id } = instance;
    try {
      answers.push({ id, answer: await query(instance) });
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      failures.push(failureOf(id, error));
    }
  });
  await Promise.all(queries);
  const [first] = failures;
  if (first !== undefined && answers.length === 0) throw first;
  for (const { message } of failures) run.cli.note(message);
  return answers.sort((a, b) => a.id.localeCompare(b.id));
}

function failureOf(id: string, { code, message }: StatusError): OperationError {
  if (code !== Status.UNIMPLEMENTED) {
    return new OperationError(`${id}: ${statusName(code)}: ${message}`);
  }
  const text = `${id} has no debug endpoints`;
  return new OperationError(text, "start the service with `debug: new Debug()`");
}

async function withInstances<Result>(
  run: CommandRun,
  [service = ""]: string[],
  flags: DebugFlags,
  use: (instances: readonly Instance[]) => Promise<Result>,
): Promise<Result> {
  const headers = parseHeaders(flags.header);
  return withRegistry(run, async (registry) => {
    const nodes = (await registry.getService(service)).flatMap((record) => record.nodes);
    if (nodes.length === 0) throw await serviceNotFound(registry, service);
    if (nodes.every(({ metadata }) => isGoMicro(metadata))) {
      const text = `${service} is a go-micro service, and this command needs Portal's debug endpoints`;
      throw new OperationError(text, "use go-micro's own tools");
    }
    const clients = new Map<string, NetworkClient>();
    const clientFor = ({ metadata: { transport = "http" } }: ServiceNode) => {
      const known = clients.get(transport);
      if (known !== undefined) return known;
      // An address does not identify its transport, so give the client only the transport that the
      // node registered.
      const all = standardTransports();
      const transports = all.filter(({ name }) => name === transport);
      const client = new NetworkClient({
        transports: transports[0] ? transports : all,
        retries: 1,
      });
      clients.set(transport, client);
      return client;
    };
    try {
      return await use(
        nodes.map((node) => ({
          id: node.id,
          debug: createClient(debugContract, clientFor(node)),
          options: { address: node.address, headers },
        })),
      );
    } finally {
      await Promise.all([...clients.values()].map((client) => client.close()));
    }
  });
}
