// A TCP relay for tests that can hold back traffic, as a paused member or a lossy network does.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export class FaultyLink implements AsyncDisposable {
  /** The "host:port" of the server that new connections are relayed to. */
  target: string;
  /** If true, new connections are closed immediately. */
  isRefusing = false;
  connections = 0;
  /** Everything that clients have sent, as latin1 text. */
  sent = "";
  readonly #server = createServer((socket) => this.#relay(socket));
  readonly #sockets = new Set<Socket>();
  #held: (() => void)[] | undefined;

  private constructor(target: string) {
    this.target = target;
  }

  static async to(target: string | undefined): Promise<FaultyLink> {
    const link = new FaultyLink(String(target));
    await once(link.#server.listen(0, "127.0.0.1"), "listening");
    return link;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Stops delivering data without closing any connection. */
  freeze(): void {
    this.#held ??= [];
  }

  /** Delivers the held data. With `count`, it delivers only that many chunks and stays frozen. */
  thaw(count?: number): void {
    const held = this.#held ?? [];
    if (count === undefined) this.#held = undefined;
    for (const deliver of held.splice(0, count ?? held.length)) deliver();
  }

  get heldChunks(): number {
    return this.#held?.length ?? 0;
  }

  /** Closes the current connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await once(this.#server.close(), "close");
  }

  #relay(client: Socket): void {
    if (this.isRefusing) return void client.destroy();
    this.connections++;
    const { hostname, port } = new URL(`tcp://${this.target.replace(/^\w+:\/\//, "")}`);
    const server = connect(Number(port), hostname);
    client.on("data", (chunk) => {
      this.sent += chunk.toString("latin1");
    });
    this.#forward(client, server);
    this.#forward(server, client);
  }

  #forward(from: Socket, to: Socket): void {
    const deliver = (step: () => void) => (this.#held ? this.#held.push(step) : step());
    this.#sockets.add(from);
    from.setNoDelay().on("error", () => {});
    from.on("data", (chunk) => deliver(() => to.write(chunk)));
    from.on("close", () => {
      this.#sockets.delete(from);
      deliver(() => to.end());
    });
  }
}
