// A minimal etcd client built on @grpc/grpc-js. It adds no retries and no defaults, so a test sees
// exactly what the server answered. Messages use the generated protobuf code.
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import * as rpc from "../../dist/src/wire/generated/rpc.js";

/** A timeout that only a hang exceeds, even on a busy machine. */
const patienceMs = 120_000;
/**
 * etcd leaves a dropped call pending until its deadline, so the interop suites set a short timeout
 * and retry. Programs that run outside Vitest do the same.
 */
const callTimeoutMs = Number(
  process.env.PORTAL_TEST_CALL_TIMEOUT_MS ?? (process.env.VITEST ? patienceMs : 10_000),
);

const services = {};
for (const definition of Object.values(rpc)) {
  if (definition?.fullName === undefined || definition.methods === undefined) continue;
  for (const [name, method] of Object.entries(definition.methods)) {
    services[name] = { ...method, path: `/${definition.fullName}/${method.name}` };
  }
}

const encode = (method) => (message) => Buffer.from(method.requestType.encode(message).finish());
const decode = (method) => (bytes) => method.responseType.decode(bytes);

/** Opens a connection to host:port. */
export function connect(endpoint) {
  return new EtcdClient(endpoint);
}

export class EtcdClient {
  /** The auth token for calls that do not specify one. */
  token;
  #client;

  constructor(endpoint) {
    this.#client = new Client(endpoint, credentials.createInsecure(), {
      "grpc.max_receive_message_length": -1,
      "grpc.use_local_subchannel_pool": 1,
      "grpc.initial_reconnect_backoff_ms": 20,
      "grpc.max_reconnect_backoff_ms": 200,
    });
  }

  /** Resolves when the client is connected, and rejects on timeout. */
  connected(timeoutMs = patienceMs) {
    return new Promise((resolve, reject) => {
      this.#client.waitForReady(Date.now() + timeoutMs, (error) =>
        error ? reject(error) : resolve(),
      );
    });
  }

  /**
   * Makes a unary call by its camelCase name, such as `call("range", { key })`. Rejects with `{
   * code, details }`.
   */
  call(name, request = {}, { timeoutMs = callTimeoutMs, token = this.token, requiresLeader } = {}) {
    const method = services[name];
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(
        method.path,
        encode(method),
        decode(method),
        method.requestType.fromPartial(request),
        metadataOf(token, requiresLeader),
        { deadline: Date.now() + timeoutMs },
        (error, response) => (error ? reject(error) : resolve(response)),
      );
    });
  }

  /** Reads a server stream to its end and resolves to all of its messages. */
  collect(name, request = {}, { timeoutMs = patienceMs, token = this.token } = {}) {
    const method = services[name];
    return new Promise((resolve, reject) => {
      const stream = this.#client.makeServerStreamRequest(
        method.path,
        encode(method),
        decode(method),
        method.requestType.fromPartial(request),
        metadataOf(token),
        { deadline: Date.now() + timeoutMs },
      );
      const messages = [];
      stream.on("data", (message) => messages.push(message));
      stream.on("error", reject);
      stream.on("end", () => resolve(messages));
    });
  }

  /** Opens a bidirectional stream. Its `next(timeoutMs)` rejects if no message arrives in time. */
  open(name, { token = this.token, requiresLeader } = {}) {
    const method = services[name];
    const stream = this.#client.makeBidiStreamRequest(
      method.path,
      encode(method),
      decode(method),
      metadataOf(token, requiresLeader),
    );
    return new Duplex(stream, (request) => method.requestType.fromPartial(request));
  }

  close() {
    this.#client.close();
  }
}

function metadataOf(token, requiresLeader) {
  const metadata = new Metadata();
  if (requiresLeader) metadata.set("hasleader", "true");
  if (token !== undefined) metadata.set("token", token);
  return metadata;
}

class Duplex {
  #stream;
  #toMessage;
  #received = [];
  #waiting = [];
  #failure;

  constructor(stream, toMessage) {
    this.#stream = stream;
    this.#toMessage = toMessage;
    stream.on("data", (message) => {
      const waiter = this.#waiting.shift();
      if (waiter) waiter.resolve(message);
      else this.#received.push(message);
    });
    stream.on("error", (error) => this.#fail(error));
    stream.on("end", () => this.#fail(new Error("the stream has ended")));
  }

  send(request) {
    this.#stream.write(this.#toMessage(request));
  }

  next(timeoutMs = patienceMs) {
    if (this.#received.length > 0) return Promise.resolve(this.#received.shift());
    if (this.#failure) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      const waiter = {
        resolve: (message) => {
          clearTimeout(timer);
          resolve(message);
        },
        reject: (error) => {
          clearTimeout(timer);
          reject(error);
        },
      };
      const timer = setTimeout(() => {
        this.#waiting = this.#waiting.filter((other) => other !== waiter);
        reject(new Error(`no message arrived within ${timeoutMs} ms`));
      }, timeoutMs);
      this.#waiting.push(waiter);
    });
  }

  /** Removes and returns the messages that have arrived but have not been read. */
  drain() {
    return this.#received.splice(0);
  }

  end() {
    this.#stream.end();
  }

  cancel() {
    this.#stream.cancel();
  }

  #fail(error) {
    this.#failure ??= error;
    for (const waiter of this.#waiting.splice(0)) waiter.reject(this.#failure);
  }
}
