// Injects network faults between the members of a test cluster. A TCP proxy sits in front of each
// member's peer port, and each direction between two members has a rule. The dialing member is
// identified by the X-Server-From header. Until a connection has carried that header, which probes
// and version requests lack, it counts as coming from "?", unless `identifyProcesses` was called.
//
// A rule has one of these modes:
//
// - open: bytes are forwarded. `delayMs`, `jitterMs` and `bytesPerSecond` slow the link down.
//   A connection that has carried `maxBytes` behaves as in the mode `drop`.
// - hold: bytes are buffered and delivered when the rule changes, as with TCP retransmission.
// - drop: bytes are discarded, and the connection is closed when the rule changes.
// - cut: existing and new connections are closed.
import { createServer, connect as dial } from "node:net";
import { findSocketOwner } from "./socket-owner.mjs";

const open = { mode: "open" };
const maxHeadBytes = 16 * 1024;
const maxHeldBytes = 1 << 20;
const unknownDialer = "?";

export class PeerNetwork {
  #rules = new Map();
  #connections = new Set();
  #servers = [];
  #nameOfId = new Map();
  #processes = [];

  /** Listens on a loopback `port` and forwards connections to member `name` at `targetPort`. */
  async addProxy(name, port, targetPort) {
    const server = createServer((socket) => this.#accept(name, targetPort, socket));
    await new Promise((resolve, reject) => {
      server.on("error", reject);
      server.listen(port, "127.0.0.1", resolve);
    });
    this.#servers.push(server);
  }

  /** Registers a member's id (a bigint), so that rules can match its connections. */
  identify(id, name) {
    this.#nameOfId.set(id.toString(16), name);
  }

  /**
   * Identifies connections without the header by the member's process, which needs Linux. Without
   * this, the lease renewals that etcd forwards to its leader escape the rules of their sender.
   * @param {{ id: bigint, pid: number | undefined }[]} members
   */
  async identifyProcesses(members) {
    this.#processes = members;
    for (const connection of [...this.#connections]) await connection.identifyProcess();
  }

  get knowsProcesses() {
    return this.#processes.length > 0;
  }

  /** Resolves to the hexadecimal id of the member whose process dialed `socket`, or "". */
  async dialerOf(socket) {
    return (await findSocketOwner(socket, this.#processes))?.id.toString(16) ?? "";
  }

  nameOf(hexId) {
    return this.#nameOfId.get(hexId) ?? unknownDialer;
  }

  /** Sets the rule for bytes sent from one member to another. */
  setRule(from, to, rule) {
    this.#rules.set(`${from}>${to}`, { ...open, ...rule });
    for (const connection of [...this.#connections]) connection.onRulesChanged();
  }

  rule(from, to) {
    return this.#rules.get(`${from}>${to}`) ?? open;
  }

  /** Partitions the groups from each other in both directions, with the given rule mode. */
  partition(groups, mode = "hold") {
    for (const [index, group] of groups.entries()) {
      for (const other of groups.slice(index + 1)) {
        for (const a of group) for (const b of other) this.separate(a, b, mode);
      }
    }
  }

  separate(a, b, mode = "hold") {
    this.setRule(a, b, { mode });
    this.setRule(b, a, { mode });
  }

  /** Removes all rules. */
  heal() {
    this.#rules.clear();
    for (const connection of [...this.#connections]) connection.onRulesChanged();
  }

  async close() {
    for (const connection of [...this.#connections]) connection.destroy();
    await Promise.all(
      this.#servers.map((server) => new Promise((resolve) => server.close(resolve))),
    );
  }

  #accept(name, targetPort, socket) {
    const connection = new ProxiedConnection(this, name, targetPort, socket, () =>
      this.#connections.delete(connection),
    );
    this.#connections.add(connection);
  }
}

class ProxiedConnection {
  #network;
  #target;
  #targetPort;
  #client;
  #upstream;
  #dialerId = "";
  #head = [];
  #headBytes = 0;
  #pipes = [];
  #onClose;
  #isClosed = false;

  constructor(network, target, targetPort, client, onClose) {
    this.#network = network;
    this.#target = target;
    this.#targetPort = targetPort;
    this.#client = client;
    this.#onClose = onClose;
    client.setNoDelay(true);
    client.on("error", () => this.destroy());
    client.on("close", () => this.destroy());
    client.on("data", (chunk) => this.#onHead(chunk));
    client.on("end", () => this.destroy());
  }

  /** Buffers the first request's headers, which identify the dialer, and then connects upstream. */
  async #onHead(chunk) {
    this.#head.push(chunk);
    this.#headBytes += chunk.length;
    const head = Buffer.concat(this.#head);
    const isTls = head[0] === 0x16;
    if (!isTls && head.indexOf("\r\n\r\n") < 0 && this.#headBytes < maxHeadBytes) return;
    this.#client.removeAllListeners("data");
    this.#client.removeAllListeners("end");
    this.#identify(head);
    if (this.#dialerId === "" && this.#network.knowsProcesses) {
      this.#client.pause();
      await this.identifyProcess();
      if (this.#isClosed) return;
      this.#client.resume();
    }
    // A member reuses the connection of an anonymous request for Raft messages.
    this.#client.on("data", (later) => this.#identify(later));
    this.#connect(head);
  }

  async identifyProcess() {
    const id = this.#dialerId || (await this.#network.dialerOf(this.#client));
    this.#dialerId ||= id;
  }

  #identify(bytes) {
    if (this.#dialerId !== "") return;
    const from = /^x-server-from: *([0-9a-f]+)/im.exec(bytes.toString("latin1"));
    if (!from) return;
    this.#dialerId = from[1].toLowerCase();
    this.onRulesChanged();
  }

  #connect(head) {
    if (this.#isCut()) return this.destroy();
    const upstream = dial(this.#targetPort, "127.0.0.1");
    this.#upstream = upstream;
    upstream.setNoDelay(true);
    upstream.on("error", () => this.destroy());
    upstream.on("close", () => {
      // After an orderly close, a slow link still delivers its queue, and then ends the connection.
      if (!upstream.readableEnded || this.#responseRule().mode !== "open") this.destroy();
    });
    const close = () => this.destroy();
    const requests = new Pipe(this.#client, upstream, () => this.#requestRule(), close);
    const responses = new Pipe(upstream, this.#client, () => this.#responseRule(), close);
    this.#pipes = [requests, responses];
    requests.take(head);
  }

  // Members dial each other before their ids are registered, so look up the name each time.
  #requestRule() {
    return this.#network.rule(this.#network.nameOf(this.#dialerId), this.#target);
  }

  #responseRule() {
    return this.#network.rule(this.#target, this.#network.nameOf(this.#dialerId));
  }

  #isCut() {
    return this.#requestRule().mode === "cut" || this.#responseRule().mode === "cut";
  }

  onRulesChanged() {
    if (this.#upstream && this.#isCut()) return this.destroy();
    for (const pipe of this.#pipes) pipe.onRuleChanged();
  }

  destroy() {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const pipe of this.#pipes) pipe.stop();
    this.#client.destroy();
    this.#upstream?.destroy();
    this.#onClose();
  }
}

/** One direction of a connection. */
class Pipe {
  #source;
  #sink;
  #rule;
  #close;
  #queue = [];
  #queuedBytes = 0;
  #takenBytes = 0;
  #lastDueMs = 0;
  #timer;
  #hasLost = false;
  #hasEnded = false;

  constructor(source, sink, rule, close) {
    this.#source = source;
    this.#sink = sink;
    this.#rule = rule;
    this.#close = close;
    source.on("data", (chunk) => this.take(chunk));
    source.on("end", () => {
      this.#hasEnded = true;
      this.#flush();
    });
    sink.on("drain", () => this.#flush());
  }

  take(chunk) {
    const { mode, delayMs = 0, jitterMs = 0, bytesPerSecond, maxBytes = Infinity } = this.#rule();
    this.#takenBytes += chunk.length;
    if (mode === "drop" || this.#takenBytes > maxBytes) {
      this.#hasLost = true;
      return;
    }
    const now = performance.now();
    let dueMs = delayMs + jitterMs > 0 ? now + delayMs + Math.random() * jitterMs : now;
    if (bytesPerSecond) dueMs += (chunk.length / bytesPerSecond) * 1000;
    this.#lastDueMs = Math.max(this.#lastDueMs, dueMs);
    this.#queue.push({ chunk, dueMs: this.#lastDueMs });
    this.#queuedBytes += chunk.length;
    if (this.#queuedBytes > maxHeldBytes) this.#source.pause();
    this.#flush();
  }

  onRuleChanged() {
    const { mode } = this.#rule();
    if (this.#hasLost && mode !== "drop") this.#close();
    else this.#flush();
  }

  stop() {
    clearTimeout(this.#timer);
    this.#queue = [];
  }

  #flush() {
    clearTimeout(this.#timer);
    const { mode } = this.#rule();
    if (mode !== "open") return;
    const now = performance.now();
    while (this.#queue.length > 0 && !this.#sink.writableNeedDrain) {
      const { chunk, dueMs } = this.#queue[0];
      if (dueMs > now) {
        this.#timer = setTimeout(() => this.#flush(), dueMs - now);
        return;
      }
      this.#queue.shift();
      this.#queuedBytes -= chunk.length;
      this.#sink.write(chunk);
    }
    if (this.#queuedBytes <= maxHeldBytes / 2) this.#source.resume();
    if (this.#hasEnded && this.#queue.length === 0) this.#sink.end();
  }
}
