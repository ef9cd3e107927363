// A full-width table row that explains the state of the row above it. It shows the first reason and
// expands to show the rest.

import { Sentence } from "../components/notice.tsx";
import { terminalText } from "../lib/terminal-text.ts";

interface ReasonRowProps {
  readonly columns: number;
  readonly reasons: readonly string[];
  readonly lastLines?: readonly string[] | undefined;
}

export function ReasonRow({ columns, reasons, lastLines = [] }: ReasonRowProps) {
  const [first, ...others] = reasons;
  if (!first) return null;
  return (
    <tr class="reason">
      <td colSpan={columns}>
        <details>
          <summary>
            <Sentence text={first} />
            {lastLines.length > 0 && <samp>{mostRelevantLine(lastLines)}</samp>}
          </summary>
          {others.map((reason) => (
            <p key={reason}>
              <Sentence text={reason} />
            </p>
          ))}
          {lastLines.length > 0 && <LastLines lines={lastLines} />}
        </details>
      </td>
    </tr>
  );
}

export function LastLines({ lines }: { readonly lines: readonly string[] }) {
  return <pre class="last-lines">{lines.map(terminalText).join("\n")}</pre>;
}

/**
 * Picks the log line that best explains a failure. The last line is often just a stack frame or a
 * version number.
 */
function mostRelevantLine(lines: readonly string[]): string | undefined {
  const texts = lines.map(terminalText).filter((line) => /^\S/.test(line));
  return texts.findLast((line) => /error|exception|fatal|panic/i.test(line)) ?? texts.at(-1);
}
