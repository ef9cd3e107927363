// Parses the peer's SETTINGS frames and writes ours. Unknown settings are ignored.

import {
  defaultFrameBytes,
  defaultTableBytes,
  FrameType,
  maxFrameBytes,
  maxWindowBytes,
  readUint32,
  Setting,
  writeUint32,
} from "./frames.ts";
import type { Sender } from "./sender.ts";
import type { Http2Options } from "./types.ts";

/**
 * The values in one SETTINGS frame, with -1 for absent settings. If a setting repeats, the last
 * value applies.
 */
export interface PeerSettings {
  headerTableBytes: number;
  maxStreams: number;
  windowBytes: number;
  maxHeaderListBytes: number;
  keepsOrder: number;
  announcement?: Buffer;
}

const announcedWords = 4;

/** The name of a setting whose value is invalid. */
export type SettingsFault = "ENABLE_PUSH" | "INITIAL_WINDOW_SIZE" | "MAX_FRAME_SIZE";

export function readSettings(
  source: Buffer,
  start: number,
  end: number,
  fromClient: boolean,
): PeerSettings | SettingsFault {
  const settings: PeerSettings = {
    headerTableBytes: -1,
    maxStreams: -1,
    windowBytes: -1,
    maxHeaderListBytes: -1,
    keepsOrder: -1,
  };
  for (let at = start; at < end; at += 6) {
    const id = ((source[at] as number) << 8) | (source[at + 1] as number);
    const value = readUint32(source, at + 2);
    switch (id) {
      case Setting.HEADER_TABLE_SIZE:
        settings.headerTableBytes = value;
        break;
      case Setting.ENABLE_PUSH:
        if (value > 1 || (value === 1 && !fromClient)) return "ENABLE_PUSH";
        break;
      case Setting.MAX_CONCURRENT_STREAMS:
        settings.maxStreams = value;
        break;
      case Setting.INITIAL_WINDOW_SIZE:
        if (value > maxWindowBytes) return "INITIAL_WINDOW_SIZE";
        settings.windowBytes = value;
        break;
      case Setting.MAX_FRAME_SIZE:
        // The value is only validated, because we never send frames above the default size.
        if (value < defaultFrameBytes || value > maxFrameBytes) return "MAX_FRAME_SIZE";
        break;
      case Setting.KEEPS_ORDER:
        settings.keepsOrder = value;
        break;
      case Setting.MAX_HEADER_LIST_SIZE:
        settings.maxHeaderListBytes = value;
        break;
      default:
        if (id < Setting.ANNOUNCEMENT || id >= Setting.ANNOUNCEMENT + announcedWords) break;
        settings.announcement ??= Buffer.alloc(4 * announcedWords);
        writeUint32(settings.announcement, 4 * (id - Setting.ANNOUNCEMENT), value);
    }
  }
  return settings;
}

export function writeOwnSettings(
  sender: Sender,
  options: Required<Http2Options>,
  isServer: boolean,
): void {
  const payload = Buffer.allocUnsafe(6 * (6 + announcedWords));
  let at = 0;
  const put = (id: number, value: number): void => {
    payload.writeUInt16BE(id, at);
    at = writeUint32(payload, at + 2, Math.min(value, 0xffff_ffff));
  };
  if (isServer) put(Setting.MAX_CONCURRENT_STREAMS, options.maxConcurrentStreams);
  else put(Setting.ENABLE_PUSH, 0);
  put(Setting.INITIAL_WINDOW_SIZE, options.streamWindowBytes);
  put(Setting.MAX_HEADER_LIST_SIZE, options.headerListBytesMax);
  if (options.headerTableBytes !== defaultTableBytes) {
    put(Setting.HEADER_TABLE_SIZE, options.headerTableBytes);
  }
  if (options.maxFrameBytes !== defaultFrameBytes) {
    put(Setting.MAX_FRAME_SIZE, options.maxFrameBytes);
  }
  if (isServer && options.keepsOrder) put(Setting.KEEPS_ORDER, 1);
  const announcement = options.announce();
  for (let word = 0; announcement && word < announcedWords; word++)
    put(Setting.ANNOUNCEMENT + word, announcement.readUInt32BE(4 * word));
  sender.controlFrame(FrameType.SETTINGS, 0, payload, 0, at);
}
