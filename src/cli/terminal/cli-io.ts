// The environment and standard streams that commands use. Tests substitute in-memory versions.

import picocolors from "picocolors";
import type { Logger } from "../../base/log/logger.ts";
import { CommandError, ExitCode } from "./exit-code.ts";

export interface OutputStream {
  write(chunk: string | Uint8Array): boolean;
  once(event: "drain", listener: () => void): unknown;
  readonly isTTY?: boolean;
  readonly columns?: number;
  readonly rows?: number;
  on?(event: "resize", listener: () => void): unknown;
  prependListener?(event: "error", listener: (error: NodeJS.ErrnoException) => void): unknown;
}

export interface CliIo {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly stdin: AsyncIterable<string | Uint8Array> & {
    readonly isTTY?: boolean;
    setRawMode?(isRaw: boolean): unknown;
  };
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  /**
   * Returns the command that invokes this program, "portal" by default. It is called only when a
   * message needs it.
   */
  readonly tool?: () => string;
  /** True if the program runs as etcdctl or etcdutl. */
  readonly isEtcdTool?: boolean;
  /**
   * Makes later writes non-blocking and their errors non-fatal. Long-running commands call it so
   * that they survive a log output that fails or hangs. `log` receives the reports about that.
   */
  readonly treatOutputAsLog?: (log: Logger) => Promise<void>;
}

/**
 * Writes a chunk and waits for backpressure to clear, so that large output is not buffered in
 * memory.
 */
export async function writeOut(stream: OutputStream, chunk: string | Uint8Array): Promise<void> {
  if (stream.write(chunk)) return;
  await new Promise<void>((resolve) => stream.once("drain", resolve));
}

/** Reads standard input to the end, or until the result is longer than `maxBytes`. */
export async function readAll(stdin: CliIo["stdin"], maxBytes = Infinity): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stdin) {
    chunks.push(typeof chunk === "string" ? Buffer.from(chunk) : chunk);
    bytes += chunk.length;
    if (bytes > maxBytes) break;
  }
  return Buffer.concat(chunks);
}

/**
 * Yields the lines of standard input without line endings. Accepts UTF-8, and UTF-16 with a byte
 * order mark. Throws a CommandError for other encodings.
 */
export async function* readLines(stdin: CliIo["stdin"]): AsyncGenerator<string, void> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const decode = (bytes: Uint8Array, stream: boolean): string => {
    const encoding = { 255: "utf-16le", 254: "utf-16be" }[bytes[0] ?? 0] ?? "utf-8";
    decoder ??= new TextDecoder(encoding, { fatal: true });
    try {
      return decoder.decode(bytes, { stream });
    } catch {
      const hint = "convert the input to UTF-8";
      throw new CommandError(ExitCode.invalidInput, "standard input is not UTF-8", hint);
    }
  };
  let rest = "";
  for await (const chunk of stdin) {
    rest += typeof chunk === "string" ? chunk : decode(chunk, true);
    const lines = rest.split("\n");
    rest = lines.pop() as string;
    for (const line of lines) yield line.replace(/\r$/, "");
  }
  rest += decode(new Uint8Array(), false);
  if (rest !== "") yield rest;
}

export type Colors = ReturnType<typeof picocolors.createColors>;

/** Enables colours on a terminal or with FORCE_COLOR, unless NO_COLOR is set. */
export function colorsFor(stream: OutputStream, env: CliIo["env"]): Colors {
  const forced = env.FORCE_COLOR;
  const wanted = forced ? forced !== "0" : stream.isTTY === true && env.TERM !== "dumb";
  return picocolors.createColors(wanted && !env.NO_COLOR);
}
