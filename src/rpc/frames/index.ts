// The entry point `portal-kv/frames`: length-prefixed frames over TCP, with application-defined
// types and payloads.
//
// This folder implements only the framing, and knows nothing about keys or values. Portal's native
// protocol, in ../native, sends its protobuf messages in these frames.

export {
  Status,
  type StatusCode,
  StatusError,
  type StatusErrorOptions,
} from "../../base/status.ts";
export type { Frame, FrameConnection } from "./frame-connection.ts";
export {
  connectFrames,
  type FrameConnectOptions,
  type FrameListener,
  type FrameListenOptions,
  type FrameOptions,
  listenFrames,
} from "./frame-endpoints.ts";
