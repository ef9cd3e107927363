// A usage or progress bar with a text label.

import { formatPercent } from "../lib/format.ts";

interface MeterProps {
  /** The filled fraction, from 0 to 1. */
  readonly share: number;
  readonly text?: string;
  /**
   * Whether the bar shows progress. A progress bar has no warning colour when it is nearly full.
   */
  readonly isProgress?: boolean;
}

export function Meter({ share, text = formatPercent(share), isProgress = false }: MeterProps) {
  const value = Math.min(1, Math.max(0, share));
  const tone = isProgress ? "" : value > 0.9 ? "bad" : value > 0.75 ? "warn" : "";
  return (
    <span class="meter">
      <span class="meter-bar" aria-hidden="true">
        <span class={tone} style={{ width: `${value * 100}%` }} />
      </span>
      <span class="number">{text}</span>
    </span>
  );
}
