// Connects to an agent that will run one command beside a worker's instances, for `portal run` and
// `portal worker exec`. Such a connection is called a console.
//
// The store only introduces the two sides:
//
// 1. The client chooses the generation that is serving, and an agent that runs it.
// 2. It writes a request with a fresh public key. The agent opens a port for this one console, and
//    responds with the port and a fresh public key of its own.
// 3. Both derive the same key, and use it for a TLS connection. The command, its input and its
//    output travel only inside that connection. See console-channel.ts.
//
// Whoever may write the request may also write a worker, so a console grants nothing new. Nobody
// else can attach: a reader of the store, of its history or of a backup sees only public keys. With
// a deploy token, Transfer takes these steps and relays the frames. It keeps no other state, so any
// Transfer can serve any console.
//
// A console has no record, and the planner does not know of it. It lasts as long as its connection,
// so a client that disappears leaves nothing behind that another component would have to delete.
// Running it as a job would also cost several rounds of planning, and could not follow a terminal.
//
// The stream does not normally pass through the store, because every chunk would be written to the
// WAL of every member, stay in the history until compaction and end up in backups. One database
// dump would exhaust the quota. However, the store is the only thing that an operator is sure to
// reach, for example through an SSH tunnel. If the agent's port is unreachable, the same TLS stream
// therefore goes through the store, up to a limit.

import type { Duplex } from "node:stream";
import { errorText } from "../../../base/error-text.ts";
import { formatAddress } from "../../../base/text/address.ts";
import { dial } from "../../../io/net/dial.ts";
import { connectWithKey, createKeyExchange } from "../../../io/net/psk-tls.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { type ConsoleRequest, consoleReplySchema } from "../../shared/model/console.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { relayThroughStore } from "../../shared/protocols/store-relay.ts";
import type { Store } from "../../shared/store/store.ts";
import { queryAgentJson } from "../cluster/query-agent.ts";
import { placeConsole } from "./place-console.ts";

type Request = Omit<ConsoleRequest, "lease" | "publicKey">;

export interface ConsoleConnection {
  /** The stream for a ConsoleChannel. Destroying it hangs up. */
  readonly stream: Duplex;
  /** If present, the hangup needs the store until this resolves. */
  readonly released?: Promise<unknown>;
}

const replyTimeoutMs = 15_000;
/** A firewall that drops packets delays the start by this much. */
const dialTimeoutMs = 1_500;
const relayLeaseMs = 30_000;
const maxRelayedBytes = 64 * 1024 * 1024;

/** Rejects with a ControlError or the store's error. */
export async function connectConsole(
  { store, by }: Pick<Author, "store" | "by">,
  worker: string,
  isolated = false,
): Promise<ConsoleConnection> {
  if (store.connectConsole) return { stream: await store.connectConsole(worker) };
  const { agent, generation } = await placeConsole(store, worker, isolated);
  const request = { worker, generation, isolated, by };
  const { host, port, key } = await requestConsole(store, agent, request);
  try {
    const socket = await dial({ host, port }, AbortSignal.timeout(dialTimeoutMs));
    return { stream: await connectWithKey(socket, key) };
  } catch {
    return connectThroughStore(store, agent, request, formatAddress(host, port));
  }
}

async function requestConsole(store: Store, agent: string, fields: Request) {
  const { publicKey, keyWith } = createKeyExchange();
  const request = { ...fields, publicKey };
  const query = { agent, kind: "consoleRequest", request, timeoutMs: replyTimeoutMs } as const;
  const reply = consoleReplySchema.safeParse(await queryAgentJson(store, query, 4096)).data;
  if (!reply) throw unreachableAgent(agent, "it does not respond");
  if ("refusal" in reply) throw new ControlError("conflict", reply.refusal);
  return { ...reply, key: keyWith(reply.publicKey) };
}

async function connectThroughStore(store: Store, agent: string, request: Request, address: string) {
  const lease = await store.grantLease(relayLeaseMs);
  const { revision } = await store.commit([], []);
  const relay = { lease: lease.id.toString(16), revision };
  const stream = relayThroughStore(store, relay, "client");
  const released = new Promise((resolve) => stream.once("close", resolve))
    .then(() => lease.revoke())
    .catch(() => undefined);
  try {
    const { key } = await requestConsole(store, agent, { ...request, relay });
    const socket = await connectWithKey(stream, key);
    const text = `Cannot pass more than 64 MiB through the store, and agent "${agent}" is unreachable at ${address}`;
    const hint = "allow connections to the agent's --advertise-host and --port-range";
    stream.on("data", () => {
      if (socket.bytesRead + socket.bytesWritten > maxRelayedBytes)
        socket.destroy(new ControlError("too-many", text, { hint }));
    });
    return { stream: socket, released };
  } catch (error) {
    stream.destroy();
    throw error instanceof ControlError ? error : unreachableAgent(agent, errorText(error));
  }
}

function unreachableAgent(agent: string, why: string): ControlError {
  return new ControlError("unavailable", `Cannot run the command on agent "${agent}": ${why}`, {
    hint: `check its state with \`portal agents show ${agent}\``,
  });
}
