// The world as commands see it, so that tests can take its place.

import { CommandError, ExitCode } from "./exit-code.ts";

export interface OutputStream {
  write(chunk: string | Uint8Array): boolean;
  once(event: "drain", listener: () => void): unknown;
  readonly isTTY?: boolean;
  readonly columns?: number;
}

export interface CliIo {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly stdin: AsyncIterable<string | Uint8Array> & { readonly isTTY?: boolean };
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  /** How the command is called from here; asked only when it is printed. Default "portal". */
  readonly tool?: () => string;
  /** For commands that serve: from now on output that can not be written is lost, and does not end the command. */
  readonly treatOutputAsLog?: () => void;
}

/** Writes and waits while the other side is behind, so that large output does not pile up. */
export async function writeOut(stream: OutputStream, chunk: string | Uint8Array): Promise<void> {
  if (stream.write(chunk)) return;
  await new Promise<void>((resolve) => stream.once("drain", resolve));
}

/** All of standard input. */
export async function readAll(stdin: CliIo["stdin"]): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stdin) {
    chunks.push(typeof chunk === "string" ? Buffer.from(chunk) : chunk);
  }
  return Buffer.concat(chunks);
}

/** Standard input line by line, without the line ends. A file in UTF-16 is read; an old code page is refused. */
export async function* readLines(stdin: CliIo["stdin"]): AsyncGenerator<string, void> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const decode = (bytes: Uint8Array, stream: boolean): string => {
    const encoding = { 255: "utf-16le", 254: "utf-16be" }[bytes[0] ?? 0] ?? "utf-8";
    decoder ??= new TextDecoder(encoding, { fatal: true });
    try {
      return decoder.decode(bytes, { stream });
    } catch {
      const hint = "save it in the encoding UTF-8";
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
