// The dialog that lists the keyboard shortcuts.

import { isHelpOpen, type Shortcut } from "../lib/shortcuts.ts";
import { useStore } from "../lib/store.ts";
import { Dialog, DialogButtons } from "./dialog.tsx";

const generalShortcuts: readonly Shortcut[] = [
  { keys: "/", text: "Search this page" },
  { keys: "j k", text: "Next or previous row" },
  { keys: "Enter", text: "Open the row" },
  { keys: "n", text: "New key, worker, user or role" },
  { keys: "f", text: "Search keys and values" },
  { keys: "t", text: "Switch the theme" },
  { keys: "Esc", text: "Close or cancel" },
  { keys: "?", text: "Show this help" },
];

export function Help({ pages }: { readonly pages: readonly Shortcut[] }) {
  if (!useStore(isHelpOpen)) return null;
  return (
    <Dialog title="Shortcuts" onClose={() => isHelpOpen.set(false)}>
      <div class="shortcuts">
        <ShortcutList shortcuts={generalShortcuts} />
        <ShortcutList shortcuts={pages} />
      </div>
      <DialogButtons closeLabel="Close" onClose={() => isHelpOpen.set(false)} />
    </Dialog>
  );
}

function ShortcutList({ shortcuts }: { readonly shortcuts: readonly Shortcut[] }) {
  return (
    <dl>
      {shortcuts.map(({ keys, text }) => (
        <div key={keys}>
          <dt>
            {keys.split(" ").map((key) => (
              <kbd key={key}>{key}</kbd>
            ))}
          </dt>
          <dd>{text}</dd>
        </div>
      ))}
    </dl>
  );
}
