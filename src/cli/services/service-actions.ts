// Implements `portal services list`, `call`, `watch` and `repl`.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { StatusError, statusName } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";
import { repliesAreStreamed, requestsAreStreamed } from "../../micro/call/call.ts";
import { findEndpoint } from "../../micro/client/find-endpoint.ts";
import { NetworkClient } from "../../micro/client/network-client.ts";
import type { Codec } from "../../micro/codec/codec.ts";
import { jsonCodec } from "../../micro/codec/json-codec.ts";
import { PortalRegistry } from "../../micro/registry/portal-registry.ts";
import type { Registry, ServiceRecord } from "../../micro/registry/registry.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { readLines } from "../terminal/cli-io.ts";
import { onInterrupt } from "../terminal/interrupt.ts";

export interface CallFlags {
  readonly address?: string;
  readonly header?: readonly string[];
}

/** Passes messages on as JSON text, because parsing and serializing them would round large integers. */
const jsonTextCodec: Codec = {
  contentType: jsonCodec.contentType,
  encode: (text) => Buffer.from((text as string | undefined) ?? ""),
  decode(bytes) {
    if (jsonCodec.decode(bytes) === undefined) return undefined;
    // A line break in JSON is always whitespace between tokens.
    return Buffer.from(bytes)
      .toString()
      .trim()
      .replace(/[\r\n]\s*/g, "");
  },
};

export async function list(run: CommandRun, args: string[]): Promise<void> {
  const [service] = args;
  await withRegistry(run, async (registry) => {
    const names = service === undefined ? await registry.listServices() : [service];
    const found = await Promise.all(names.map((name) => registry.getService(name)));
    const records = found.flat();
    if (run.isJson) return run.printJson({ services: records });
    if (records.length > 0) return run.cli.print(tableOf(run, records, service !== undefined));
    const what =
      service === undefined
        ? "No services are registered"
        : `No instance of ${service} is registered`;
    run.cli.note(`${what}. Services built with portal-kv/micro register when they start.`);
  });
}

export async function call(run: CommandRun, args: string[], flags: CallFlags): Promise<void> {
  const [service, endpoint, ...texts] = args;
  if (service === undefined || endpoint === undefined) {
    const example = `e.g. portal services call greeter hello '{"name": "Ann"}'`;
    throw new UsageError("call takes a service and an endpoint", example);
  }
  const messages = texts.map(checkJson);
  await withRegistry(run, (registry, client) =>
    callOnce(run, { registry, client }, { service, endpoint, messages, flags }),
  );
}

export async function watch(run: CommandRun, args: string[]): Promise<void> {
  const [service] = args;
  await withRegistry(run, async (registry) => {
    // Read first to detect an unreachable store, because a watch would wait for it silently.
    await (service === undefined ? registry.listServices() : registry.getService(service));
    using interruption = onInterrupt();
    const { signal } = interruption;
    const options = service === undefined ? { signal } : { signal, service };
    for await (const { type, service: record } of registry.watch(options)) {
      for (const { id, address } of record.nodes) {
        await run.cli.print(
          `${type.padEnd(6)} ${record.name} ${record.version} ${id} ${address}\n`,
        );
      }
    }
  });
}

export async function repl(run: CommandRun): Promise<void> {
  const { cli } = run;
  const prompt = () => (cli.io.stdin.isTTY ? cli.print("> ") : undefined);
  await withRegistry(run, async (registry, client) => {
    await prompt();
    for await (const line of readLines(cli.io.stdin)) {
      const [, service = "", endpoint = "", text = ""] =
        /^\s*(\S*)\s*(\S*)\s*(.*)$/.exec(line) ?? [];
      if (service === "exit" || service === "quit") return;
      try {
        if (service === "list") await list(run, endpoint === "" ? [] : [endpoint]);
        else if (service === "help") cli.note(`e.g. greeter hello {"name": "Ann"}; list; exit`);
        else if (service !== "") {
          const messages = text === "" ? [] : [checkJson(text)];
          await callOnce(run, { registry, client }, { service, endpoint, messages, flags: {} });
        }
      } catch (error) {
        if (!(error instanceof StatusError || error instanceof OperationError)) throw error;
        cli.note(`Error: ${error.message}`);
      }
      await prompt();
    }
  });
}

interface CallRequest {
  readonly service: string;
  readonly endpoint: string;
  readonly messages: readonly string[];
  readonly flags: CallFlags;
}

async function callOnce(
  run: CommandRun,
  { registry, client }: { readonly registry: Registry; readonly client: NetworkClient },
  { service, endpoint: name, messages, flags }: CallRequest,
): Promise<void> {
  const endpoint = await findEndpoint(registry, service, name);
  const takesMany = requestsAreStreamed(endpoint.kind);
  if (!takesMany && messages.length > 1) {
    throw new UsageError(`${service} ${name} takes one message`, "put the JSON in quotes");
  }
  const request = takesMany ? streamOf(messages) : messages[0];
  const headers = parseHeaders(flags.header);
  const { address } = flags;
  const options = { headers, ...(address !== undefined && { address }) };
  const print = (reply: unknown) =>
    reply === undefined ? undefined : run.printJsonText(String(reply));
  try {
    if (repliesAreStreamed(endpoint.kind)) {
      for await (const reply of client.stream(endpoint, request, options)) await print(reply);
    } else {
      await print(await client.call(endpoint, request, { ...run.callOptions, ...options }));
    }
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    throw new OperationError(`${statusName(error.code)}: ${error.message}`);
  }
}

export async function withRegistry<Result>(
  run: CommandRun,
  use: (registry: Registry, client: NetworkClient) => Promise<Result>,
): Promise<Result> {
  return run.withClient(async (store) => {
    const registry = new PortalRegistry(store);
    const client = new NetworkClient({ registry, codecs: { of: () => jsonTextCodec } });
    try {
      return await use(registry, client);
    } catch (error) {
      throw toDisplayError(error);
    } finally {
      await client.close();
      await registry.close();
    }
  });
}

/**
 * Converts an error for display. A store error is unwrapped so that it gets the usual hint. Any
 * other StatusError becomes an OperationError, which prints without a stack trace.
 */
function toDisplayError(error: unknown): unknown {
  if (!(error instanceof StatusError) || error instanceof PortalError) return error;
  if (error.cause instanceof PortalError) return error.cause;
  return new OperationError(error.message);
}

function tableOf(run: CommandRun, records: readonly ServiceRecord[], isDetailed: boolean): string {
  if (!isDetailed) {
    const rows = records.map(({ name, version, nodes, endpoints }) => {
      const names = endpoints.map((endpoint) => endpoint.name).join(", ");
      return [name, version, String(nodes.length), names];
    });
    return plainTable(["SERVICE", "VERSION", "INSTANCES", "ENDPOINTS"], rows, run.screen);
  }
  const rows = records.flatMap(({ version, nodes }) =>
    nodes.map(({ id, address, metadata }) => {
      const labels = Object.entries(metadata).map(([name, value]) => `${name}=${value}`);
      return [id, version, address, labels.join(" ")];
    }),
  );
  return plainTable(["INSTANCE", "VERSION", "ADDRESS", "METADATA"], rows, run.screen);
}

function checkJson(text: string): string {
  try {
    JSON.parse(text);
    return text;
  } catch (error) {
    throw new UsageError(`${text} is not JSON: ${(error as Error).message}`, "put it in quotes");
  }
}

/** Parses the `name=value` arguments of --header. */
export function parseHeaders(texts: readonly string[] = []): Record<string, string> {
  return Object.fromEntries(texts.map(parseHeader));
}

function parseHeader(text: string): [name: string, value: string] {
  const at = text.indexOf("=");
  if (at > 0) return [text.slice(0, at).toLowerCase(), text.slice(at + 1)];
  throw new UsageError(`--header: "${text}" has no "="`, "e.g. --header x-tenant=blue");
}

async function* streamOf(messages: readonly unknown[]): AsyncGenerator<unknown> {
  yield* messages;
}
