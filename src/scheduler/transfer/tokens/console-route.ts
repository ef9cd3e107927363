// Relays a console between a deploy token's upgraded connection and an agent. The agent checks the
// client's frames. Transfer splits only the agent's stream into frames, so that it can add a
// `failure` between two of them.

import { once } from "node:events";
import { type IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { errorText } from "../../../base/error-text.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { connectConsole } from "../../commands/console/connect-console.ts";
import { consolePath, heartbeatMs } from "../../commands/tokens/token-protocol.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { encodeFrame, readFrames } from "../../shared/protocols/console-channel.ts";
import type { TokenCaller } from "./write-rules.ts";

export interface ConsoleRouteDependencies {
  readonly clock: Clock;
  /** Rejects with a ControlError once the request's token has been revoked. */
  readonly verify: (request: FastifyRequest) => Promise<unknown>;
  readonly callerOf: (request: FastifyRequest) => TokenCaller | undefined;
}

const switchingProtocols =
  "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: portal-console\r\n\r\n";
/** How long a client may take to read the failure and to close its connection. */
const lingerMs = 30_000;

export function addConsoleRoute(
  server: FastifyInstance,
  { clock, verify, callerOf }: ConsoleRouteDependencies,
): void {
  const upgraded = new Set<Socket>();
  // Node hands these connections over. Routing them gives them the checks of every other call.
  server.server.on("upgrade", (request: IncomingMessage, socket: Socket) => {
    upgraded.add(socket);
    // This removes the meter of `limitHeaders`, which would count the stream as headers.
    socket.removeAllListeners("data").pause();
    socket.on("error", () => {}).once("close", () => upgraded.delete(socket));
    socket.once("timeout", () => socket.destroy());
    const response = new ServerResponse(request).once("finish", () => socket.destroySoon());
    // An earlier request on this connection may still be using it.
    if (Reflect.get(socket, "_httpMessage")) return void socket.destroy();
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    server.routing(request, response);
  });
  server.addHook("preClose", async () => {
    for (const socket of upgraded) socket.destroy();
  });
  server.get<{ Params: { worker: string } }>(`${consolePath}:worker`, async (request, reply) => {
    const { socket, params } = request;
    const caller = callerOf(request);
    if (!caller || !upgraded.has(socket)) throw new ControlError("invalid", "Upgrade is missing");
    if (!caller.scope.hasWorker(params.worker))
      throw caller.scope.refusal(`run commands in ${params.worker}`);
    const { stream: agent } = await connectConsole(caller, params.worker, true);
    reply.hijack();
    const stop = new AbortController();
    socket.once("close", () => stop.abort());
    const verification = repeat(clock, heartbeatMs, async () => {
      await verify(request).catch((error) => error instanceof ControlError && stop.abort(error));
    });
    const { message, hint } = await relay(socket, agent, stop.signal);
    verification.cancel();
    socket.resume().end(encodeFrame("failure", { message, hint }));
    clock.setTimer(lingerMs, () => socket.destroy(), { unref: true });
  });
}

/** Returns why the relay has ended. A client whose command has exited does not read that. */
async function relay(client: Duplex, agent: Duplex, signal: AbortSignal): Promise<ControlError> {
  let failure: unknown = new Error("the connection was closed");
  signal.addEventListener("abort", () => agent.destroy());
  try {
    if (client.destroyed) throw failure;
    client.write(switchingProtocols);
    client.pipe(agent);
    for await (const frame of readFrames(agent))
      if (!client.write(frame)) await once(client, "drain", { signal });
  } catch (error) {
    failure = signal.reason ?? error;
  }
  client.unpipe(agent);
  agent.destroy();
  if (failure instanceof ControlError) return failure;
  const text = `Transfer lost the agent before the command had finished: ${errorText(failure)}`;
  const hint = "the agent may have restarted; check what the command did before you repeat it";
  return new ControlError("unavailable", text, { hint });
}
