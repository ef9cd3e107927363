// What programs import as `portal-kv/frames`: the frame of Portal's native protocol alone, with any bytes in it. All of it is
// for users.

export {
  Status,
  type StatusCode,
  StatusError,
  type StatusErrorOptions,
} from "../../base/status.ts";
export type { Frame, FrameConnection } from "../frames/frame-connection.ts";
export {
  connectFrames,
  type FrameConnectOptions,
  type FrameListener,
  type FrameListenOptions,
  type FrameOptions,
  listenFrames,
} from "../frames/frame-ends.ts";
