// A minimal native protocol client for tests. It sends bytes unchanged and returns frames without
// decoding them.

import { Wakeup } from "../../../../base/async/wakeup.ts";
import { type Connection, systemNetwork } from "../../../../io/net/network.ts";
import { MessageType } from "../../../../wire/generated/portal.ts";

export interface Frame {
  readonly type: number;
  readonly payload: Buffer;
}

export function frame(type: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const header = Buffer.alloc(8);
  header.writeUInt32BE(type, 0);
  header.writeUInt32BE(payload.length, 4);
  return Buffer.concat([header, payload]);
}

/** Encodes one protobuf bytes field by hand. The text must be at most 127 bytes long. */
export function field(number: number, text: string): Buffer {
  return Buffer.concat([Buffer.from([number * 8 + 2, text.length]), Buffer.from(text)]);
}

export const plainSet = (key: string, value: string): Buffer =>
  frame(MessageType.MsgSetReq, Buffer.concat([field(1, key), field(2, value)]));
export const plainGet = (key: string): Buffer => frame(MessageType.MsgGetReq, field(1, key));

export class RawPeer {
  readonly frames: Frame[] = [];
  isClosed = false;
  readonly #connection: Connection;
  #rest: Buffer = Buffer.alloc(0);
  readonly #wakeup = new Wakeup();

  private constructor(connection: Connection) {
    this.#connection = connection;
    connection.handler = {
      onData: (chunk) => this.#onData(chunk),
      onWritable() {},
      onEnd: () => connection.end(),
      onClose: () => {
        this.isClosed = true;
        this.#wakeup.wake();
      },
    };
  }

  /** Connects to a URL such as "tcp://127.0.0.1:40123". */
  static async connect(url: string): Promise<RawPeer> {
    const { hostname, port } = new URL(url.replace("tcp:", "http:"));
    return new RawPeer(await systemNetwork.connect({ host: hostname, port: Number(port) }));
  }

  send(...frames: readonly Buffer[]): void {
    this.#connection.write(Buffer.concat(frames));
  }

  /** Half-closes the connection. */
  end(): void {
    this.#connection.end();
  }

  /** Stops reading until `resume` is called. */
  pause(): void {
    this.#connection.pause();
  }

  resume(): void {
    this.#connection.resume();
  }

  destroy(): void {
    this.#connection.destroy();
  }

  /** Waits for the next `count` frames. Returns fewer if the connection closes first. */
  async take(count: number): Promise<Frame[]> {
    while (this.frames.length < count && !this.isClosed) {
      await this.#wakeup.wait();
    }
    return this.frames.splice(0, count);
  }

  async closed(): Promise<void> {
    while (!this.isClosed) {
      await this.#wakeup.wait();
    }
  }

  #onData(chunk: Buffer): void {
    const bytes = Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (bytes.length - at >= 8) {
      const end = at + 8 + bytes.readUInt32BE(at + 4);
      if (end > bytes.length) break;
      this.frames.push({ type: bytes.readUInt32BE(at), payload: bytes.subarray(at + 8, end) });
      at = end;
    }
    this.#rest = bytes.subarray(at);
    this.#wakeup.wake();
  }
}
