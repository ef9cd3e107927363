// The client that large.mjs uses. It counts the bytes of large responses without decoding them,
// because it shares the CPU with the member.
import { Channel } from "../dist/src/rpc/grpc/index.js";
import * as rpc from "../dist/src/wire/generated/rpc.js";

const methods = {};
for (const { fullName: service, methods: own = {} } of Object.values(rpc)) {
  for (const [name, method] of Object.entries(own)) {
    methods[name] = { ...method, service, path: `/${service}/${method.name}` };
  }
}

const encode = ({ requestType }, request) =>
  requestType.encode(requestType.fromPartial(request)).finish();

export const keyOf = (number) => Buffer.from(`k/${String(number).padStart(8, "0")}`);
export const prefix = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
export const operation = ($case, value) => ({ request: { $case, value } });

/** Calls `work` for each index from 0 to `count - 1`, with `width` calls in flight. */
export async function each(width, count, work) {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: width }, worker));
}

export class LargeLoad {
  /** Options that apply to every call. */
  options = {};
  #endpoint;
  #channel;
  #others = [];

  constructor(endpoint) {
    this.#endpoint = endpoint;
    this.#channel = new Channel(endpoint, { maxReceiveMessageBytes: 2 ** 31 - 1 });
  }

  /** Returns another client with its own connection. Closing this client also closes that one. */
  another() {
    this.#others.push(new LargeLoad(this.#endpoint));
    return this.#others.at(-1);
  }

  bytesOf(name, request = {}) {
    return this.#channel.rawUnary(methods[name].path, encode(methods[name], request), this.options);
  }

  async call(name, request) {
    return methods[name].responseType.decode(await this.bytesOf(name, request));
  }

  /**
   * Opens a stream. Its `until(predicate)` resolves once the predicate accepts the counts of
   * received messages and bytes.
   */
  open(name) {
    const received = { messages: 0, bytes: 0, isOver: false };
    let wake = () => {};
    const handle = this.#channel.start({ ...methods[name], kind: "bidi" }, this.options, {
      onHeaders() {},
      onDrain() {},
      onMessage(_, start, end) {
        received.messages += 1;
        received.bytes += end - start;
        wake();
      },
      onEnd(code, text) {
        Object.assign(received, {
          isOver: code === 0,
          error: new Error(`the ${name} stream ended with status ${code}: ${text}`),
        });
        wake();
      },
    });
    const send = (request) => {
      const bytes = encode(methods[name], request);
      handle.write(bytes, 0, bytes.length);
    };
    const until = (predicate) =>
      new Promise((resolve, reject) => {
        wake = () => (predicate(received) ? resolve() : received.error && reject(received.error));
        wake();
      });
    return { handle, send, until };
  }

  readStream(name, request = {}) {
    const stream = this.open(name);
    stream.send(request);
    stream.handle.halfClose();
    return stream.until(({ isOver }) => isOver);
  }

  /**
   * Creates `count` watchers on one stream, and resolves to the stream once the server has
   * confirmed them all.
   */
  async watch(count, requestOf) {
    const stream = this.open("watch");
    for (let at = 0; at < count; at += 1) {
      stream.send({ requestUnion: { $case: "createRequest", value: requestOf(at) } });
    }
    await stream.until(({ messages }) => messages >= count);
    return stream;
  }

  fill(keys, { valueBytes = 100, perTxn = 1000, leaseOf = () => 0n } = {}) {
    const value = Buffer.alloc(valueBytes, "value");
    return each(2, keys / perTxn, (txn) => {
      const numbers = Array.from({ length: perTxn }, (_, at) => txn * perTxn + at);
      const success = numbers.map((at) =>
        operation("requestPut", { key: keyOf(at), value, lease: leaseOf(at) }),
      );
      return this.bytesOf("txn", { success });
    });
  }

  async count() {
    return (await this.call("range", { ...prefix, countOnly: true })).count;
  }

  close() {
    for (const other of this.#others) other.close();
    this.#channel.close();
  }
}
