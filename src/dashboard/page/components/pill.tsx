// A status badge. Its colour only reinforces the text and never carries information alone.

import type { ComponentChildren } from "preact";

export type Tone = "good" | "busy" | "warn" | "bad" | "quiet";

export function Pill({
  tone,
  children,
}: {
  readonly tone: Tone;
  readonly children: ComponentChildren;
}) {
  return <span class={`pill ${tone}`}>{children}</span>;
}
