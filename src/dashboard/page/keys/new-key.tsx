// The dialog that creates a key. It never overwrites an existing key.

import { CreateDialog } from "../components/create-dialog.tsx";
import { goTo, linkTo } from "../lib/route.ts";
import { putKey } from "./put-key.ts";

interface NewKeyProps {
  readonly prefix: string;
  readonly onClose: () => void;
  readonly onChanged: () => void;
}

export function NewKey({ prefix, onClose, onChanged }: NewKeyProps) {
  const create = async (field: (name: string) => string) => {
    const key = field("key");
    // Form data may normalize line endings to CRLF, so convert them back to LF.
    const text = field("value").replaceAll("\r\n", "\n");
    await putKey({ key, value: { text }, seen: undefined, onChanged }, `Created ${key}`);
    goTo(linkTo(["keys"], { prefix, key }));
  };
  return (
    <CreateDialog title="New key" onCreate={create} onClose={onClose}>
      <label>
        Key
        <input
          name="key"
          required
          defaultValue={prefix}
          autofocus
          spellcheck={false}
          class="mono"
        />
      </label>
      <label>
        Value
        <textarea name="value" rows={6} spellcheck={false} />
      </label>
    </CreateDialog>
  );
}
