// An empty state, which explains what would appear here and how to create it.

import type { ComponentChildren } from "preact";
import { Command } from "./command.tsx";

interface EmptyProps {
  readonly title: string;
  readonly children?: ComponentChildren;
  readonly command?: string;
}

export function Empty({ title, children, command }: EmptyProps) {
  return (
    <div class="empty">
      <h2>{title}</h2>
      {children && <p>{children}</p>}
      {command && <Command text={command} />}
    </div>
  );
}
