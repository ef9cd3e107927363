// The dialog that creates a key. It never overwrites an existing key, and it warns once about a value
// that is broken JSON or YAML.

import { useState } from "preact/hooks";
import { type DialogEvents, FormDialog } from "../components/dialog.tsx";
import { RequestFailure } from "../lib/request.ts";
import { goTo, linkTo } from "../lib/route.ts";
import { canonicalKey } from "./key-listing.ts";
import { detectSyntax, syntaxWarning } from "./syntax.ts";
import { putKey } from "./undoable-changes.ts";

interface NewKeyProps extends DialogEvents {
  readonly prefix: string;
}

export function NewKey({ prefix, onClose, onChanged }: NewKeyProps) {
  const [isWarned, setWarned] = useState(false);
  const create = async (field: (name: string) => string, markSaved: () => void) => {
    const key = canonicalKey(field("key"));
    // Form data may normalize line endings to CRLF, so convert them back to LF.
    const text = field("value").replaceAll("\r\n", "\n");
    const message = isWarned ? undefined : await syntaxWarning(text, detectSyntax(key, text));
    if (message !== undefined) {
      setWarned(true);
      throw new RequestFailure({ code: "invalid", message });
    }
    await putKey({ key, value: { text }, seen: undefined, onChanged }, `Created ${key}`);
    markSaved();
    goTo(linkTo(["keys"], { prefix, key }));
  };
  const action = isWarned ? "Create anyway" : "Create";
  return (
    <FormDialog title="New key" action={action} isEditor onSubmit={create} onClose={onClose}>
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
        <textarea name="value" rows={6} spellcheck={false} onInput={() => setWarned(false)} />
      </label>
    </FormDialog>
  );
}
