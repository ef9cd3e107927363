// Opens a connection that sends nothing, to a server in the test's own thread.
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { connect, type Socket } from "node:net";
import { onTestFinished } from "vitest";

export interface SilentConnection {
  /** The server's end of the connection. */
  readonly accepted: Socket;
  /** Resolves when the client's end has closed. */
  readonly closed: Promise<unknown>;
}

/** Resolves when the server on this loopback port has accepted the connection. */
export function silentConnection(port: number): Promise<SilentConnection> {
  const client = connect(port, "127.0.0.1").on("error", () => undefined);
  const closed = new Promise((resolve) => client.once("close", resolve));
  return new Promise((resolve) => {
    const onAccepted = (message: unknown): void => {
      const { socket } = message as { socket: Socket };
      if (socket.localPort === port) resolve({ accepted: socket, closed });
    };
    subscribe("net.server.socket", onAccepted);
    onTestFinished(() => {
      unsubscribe("net.server.socket", onAccepted);
      client.destroy();
    });
  });
}
