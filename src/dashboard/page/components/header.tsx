// The page header, with a title, a status summary and actions.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";

interface HeaderProps {
  readonly title: string;
  readonly lead?: ComponentChildren;
  readonly children?: ComponentChildren;
}

export function Header({ title, lead, children }: HeaderProps) {
  useEffect(() => {
    document.title = `${title} · Portal`;
  }, [title]);
  return (
    <header class="page-header">
      <div>
        <h1>{title}</h1>
        {lead && <p class="lead">{lead}</p>}
      </div>
      {children && <div class="actions">{children}</div>}
    </header>
  );
}
