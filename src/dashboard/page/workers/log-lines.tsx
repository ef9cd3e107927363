// The lines of a log. Stays at the end, unless one scrolls up to read.

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { terminalText } from "../lib/terminal-text.ts";
import { withShortTimes } from "../scheduler/slot-names.ts";
import type { LogLine } from "./use-log.ts";

interface LogLinesProps {
  readonly name: string;
  readonly lines: readonly LogLine[];
  readonly search: string;
  /** Stands there while there are no lines. */
  readonly placeholder: string;
}

const NEAR_END_PX = 40;

export function LogLines({ name, lines, search, placeholder }: LogLinesProps) {
  const box = useRef<HTMLPreElement>(null);
  const [isAtEnd, setAtEnd] = useState(true);
  // Ten times a second there are a few new lines beside thousands that are as they were.
  const drawn = useMemo(() => new WeakMap<LogLine, ReturnType<typeof Line>>(), [search]);
  const draw = (line: LogLine) => {
    if (!drawn.has(line))
      drawn.set(line, <Line key={line.id} {...{ name, search }} text={line.text} />);
    return drawn.get(line);
  };
  useLayoutEffect(() => {
    if (box.current && isAtEnd) box.current.scrollTop = box.current.scrollHeight;
  }, [lines, isAtEnd]);
  return (
    <>
      <pre
        ref={box}
        // biome-ignore lint/a11y/noNoninteractiveTabindex: logs are scrolled, also with keys.
        tabIndex={0}
        role="log"
        aria-label={`Logs of ${name}`}
        onScroll={({ currentTarget: { scrollTop, scrollHeight, clientHeight } }) =>
          setAtEnd(scrollHeight - scrollTop - clientHeight < NEAR_END_PX)
        }
      >
        {lines.map(draw)}
        {lines.length === 0 && <span class="muted">{placeholder}</span>}
      </pre>
      {!isAtEnd && (
        <button type="button" class="to-end" onClick={() => setAtEnd(true)}>
          To the end
        </button>
      )}
    </>
  );
}

function Line({
  name,
  text,
  search,
}: {
  readonly name: string;
  readonly text: string;
  readonly search: string;
}) {
  // Among several logs the server says in front of each line whose it is.
  const end = text.startsWith(`${name}/`) ? text.indexOf(" | ") : -1;
  const source = end < 0 ? "" : text.slice(name.length + 1, end);
  const own = end < 0 ? text : text.slice(end + 3);
  // What was searched for may be in a part that was written over.
  const shown = terminalText(search === "" ? own : own.replaceAll("\r", " "));
  const parts =
    search === "" ? [shown] : shown.split(new RegExp(`(${search.replace(/\W/g, "\\$&")})`, "i"));
  return (
    <span class={source.includes(" stderr") ? "log-line stderr" : "log-line"}>
      {end >= 0 && (
        <span class="log-source">{withShortTimes(source.replace(" stderr", "")).trim()}</span>
      )}
      <span>
        {parts.map((part, index) => (index % 2 ? <mark key={`${index}`}>{part}</mark> : part))}
        {"\n"}
      </span>
    </span>
  );
}
