// Lines of a log as they come. Keeps the last ones only, however much is printed, and draws some times a second at most.

import { useEffect, useState } from "preact/hooks";
import type { ErrorReply } from "../../api.ts";
import { failureOf } from "../lib/request.ts";

const LINES_KEPT = 5_000;
const maxLineLength = 10_000;
const drawMs = 100;
const againMs = 2_000;

export interface LogLine {
  readonly id: number;
  readonly text: string;
}

export interface Log {
  readonly lines: readonly LogLine[];
  readonly state: "connecting" | "open" | "ended";
  readonly problem: string | undefined;
}

const NOTHING: Log = { lines: [], state: "connecting", problem: undefined };

/** `follows`: it is asked for again when it ends, and when `sources` is another text. */
export function useLog(url: string, follows: boolean, sources: string): Log {
  const [log, setLog] = useState<Log>(NOTHING);
  useEffect(() => setLog(NOTHING), [url]);
  useEffect(() => {
    const controller = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const read = async () => {
      try {
        // What was read before comes again: this is a new beginning.
        await follow(url, controller.signal, setLog);
      } catch (error) {
        if (controller.signal.aborted) return;
        setLog((before) => ({ ...before, state: "ended", problem: (error as Error).message }));
      }
      if (follows && !controller.signal.aborted) timer = setTimeout(read, againMs);
    };
    void read();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [url, follows, sources]);
  return log;
}

async function follow(url: string, signal: AbortSignal, show: (log: Log) => void): Promise<void> {
  const response = await fetch(url, { signal });
  if (!response.ok || !response.body) {
    const reply = (await response.json().catch(() => undefined)) as ErrorReply | undefined;
    throw failureOf(reply, response.status);
  }
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let lines: LogLine[] = [];
  let [rest, id] = ["", 0];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const draw = (state: Log["state"]) => {
    clearTimeout(timer);
    timer = undefined;
    // A prompt or a progress bar has no line end yet.
    const all = rest === "" ? lines : [...lines, { id: id + 1, text: rest }];
    if (!signal.aborted) show({ lines: all, state, problem: undefined });
  };
  // Not at once: after a new beginning the old lines stay until the new ones are here.
  timer = setTimeout(draw, 3 * drawMs, "open");
  for (;;) {
    const { value, done } = await reader.read();
    if (done) break;
    const texts = (rest + value).split("\n");
    rest = shortened(texts.pop() ?? "");
    const news = texts.slice(-LINES_KEPT).map((text) => ({ id: ++id, text: shortened(text) }));
    lines = [...lines, ...news].slice(-LINES_KEPT);
    timer ??= setTimeout(draw, drawMs, "open");
  }
  draw("ended");
}

/** Of a long line its beginning; of a progress bar that has written over itself for long, also its last state. */
function shortened(line: string): string {
  if (line.length <= maxLineLength) return line;
  const last = line.lastIndexOf("\r", line.length - 2);
  if (last < 0) return `${line.slice(0, maxLineLength)}…`;
  return (
    line.slice(0, Math.min(line.indexOf("\r"), maxLineLength)) +
    line.slice(last, last + maxLineLength)
  );
}
