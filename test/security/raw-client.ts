// Low-level clients that send arbitrary bytes, which client libraries do not allow.
import http2 from "node:http2";
import net from "node:net";

/**
 * Connects to a local port and keeps the first 4 KiB received. A socket error counts as a close.
 */
export function openSocket(port: number) {
  const socket = net.connect(port, "127.0.0.1");
  socket.on("error", () => {});
  let received = "";
  socket.on("data", (chunk) => {
    received = (received + chunk.toString("latin1")).slice(0, 4096);
  });
  const closed = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  const connected = new Promise<void>((resolve) => {
    socket.once("connect", () => resolve());
    socket.once("close", () => resolve());
  });
  return { socket, closed, connected, received: () => received };
}

/** Adds gRPC's five-byte prefix to a message. */
export function framed(message: Uint8Array, isCompressed = false): Buffer {
  const prefix = Buffer.alloc(5);
  prefix[0] = isCompressed ? 1 : 0;
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

export interface GrpcAnswer {
  readonly status: string;
  readonly message: string;
}

/** Makes a unary gRPC call with arbitrary bytes as its body. */
export async function callWithBytes(
  url: string,
  path: string,
  body: Uint8Array,
  headers: Readonly<Record<string, string>> = {},
): Promise<GrpcAnswer> {
  const session = http2.connect(url, { maxSendHeaderBlockLength: 4 << 20 });
  session.on("error", () => {});
  try {
    return await new Promise<GrpcAnswer>((resolve) => {
      const stream = session.request({
        ":method": "POST",
        ":path": path,
        "content-type": "application/grpc",
        te: "trailers",
        ...headers,
      });
      let answer = { status: "", message: "" };
      const note = (fields: Record<string, unknown>) => {
        if (fields["grpc-status"] === undefined) return;
        const message = decodeURIComponent(String(fields["grpc-message"] ?? ""));
        answer = { status: String(fields["grpc-status"]), message };
      };
      stream.on("response", note);
      stream.on("trailers", note);
      stream.on("error", (error) => resolve({ status: "reset", message: String(error) }));
      stream.on("close", () => resolve(answer));
      stream.resume();
      stream.end(body);
    });
  } finally {
    session.destroy();
  }
}

/** Encodes a length-delimited protobuf field. */
export function bytesField(field: number, content: Uint8Array): Buffer {
  return Buffer.concat([varint(field * 8 + 2), varint(content.length), content]);
}

export function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 127; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 128);
  bytes.push(rest);
  return Buffer.from(bytes);
}
