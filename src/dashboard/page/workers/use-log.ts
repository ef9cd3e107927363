// Streams a log from the server. Only the most recent lines are kept, and renders are throttled to
// ten per second.

import { useEffect, useState } from "preact/hooks";
import type { ErrorReply } from "../../api.ts";
import { failureOf } from "../lib/request.ts";

const maxLines = 5_000;
const maxLineLength = 10_000;
const renderIntervalMs = 100;
const retryMs = 2_000;

export interface LogLine {
  readonly id: number;
  readonly text: string;
}

export interface Log {
  readonly lines: readonly LogLine[];
  readonly state: "connecting" | "open" | "ended";
  readonly problem: string | undefined;
}

const emptyLog: Log = { lines: [], state: "connecting", problem: undefined };

/**
 * Reads the log at `url`. With `follows`, the request is repeated whenever the stream ends. It also
 * restarts when `sources` changes.
 */
export function useLog(url: string, follows: boolean, sources: string): Log {
  const [log, setLog] = useState<Log>(emptyLog);
  useEffect(() => setLog(emptyLog), [url]);
  useEffect(() => {
    const controller = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const read = async () => {
      try {
        // Each request returns the recent lines again, so its result replaces the previous lines.
        await follow(url, controller.signal, setLog);
      } catch (error) {
        if (controller.signal.aborted) return;
        setLog((before) => ({ ...before, state: "ended", problem: (error as Error).message }));
      }
      if (follows && !controller.signal.aborted) timer = setTimeout(read, retryMs);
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
    // Include the unterminated last line, which may be a prompt or a progress bar.
    const all = rest === "" ? lines : [...lines, { id: id + 1, text: rest }];
    if (!signal.aborted) show({ lines: all, state, problem: undefined });
  };
  // Delay the first render, so that after a reconnect the old lines stay visible until the new ones
  // arrive.
  timer = setTimeout(draw, 3 * renderIntervalMs, "open");
  for (;;) {
    const { value, done } = await reader.read();
    if (done) break;
    const texts = (rest + value).split("\n");
    rest = truncateLine(texts.pop() ?? "");
    const added = texts.slice(-maxLines).map((text) => ({ id: ++id, text: truncateLine(text) }));
    lines = [...lines, ...added].slice(-maxLines);
    timer ??= setTimeout(draw, renderIntervalMs, "open");
  }
  draw("ended");
}

/**
 * Truncates a long line. For a progress bar that redraws itself with carriage returns, keeps the
 * first and last states.
 */
function truncateLine(line: string): string {
  if (line.length <= maxLineLength) return line;
  const last = line.lastIndexOf("\r", line.length - 2);
  if (last < 0) return `${line.slice(0, maxLineLength)}…`;
  return (
    line.slice(0, Math.min(line.indexOf("\r"), maxLineLength)) +
    line.slice(last, last + maxLineLength)
  );
}
