// The dialogs that create, change and delete a role.

import { useState } from "preact/hooks";
import type { KeyScope, PermissionType } from "../../admin-api.ts";
import { Choice } from "../components/controls.tsx";
import type { DialogEvents } from "../components/dialog.tsx";
import { visibleText } from "../lib/visible-text.ts";
import { ChangeDialog } from "./change-dialog.tsx";
import { permissionLabels, Scope } from "./permission-text.tsx";

interface RoleProps extends DialogEvents {
  readonly role: string;
}

const scopeLabels = { prefix: "Prefix", key: "One key", range: "Range", all: "All keys" } as const;
const keyLabels = { prefix: "Prefix", key: "Key", range: "First key" } as const;

export function NewRole(events: DialogEvents) {
  return (
    <ChangeDialog
      {...events}
      title="New role"
      action="Create"
      done="Created the role"
      changeOf={(field) => ({ action: "add-role", role: field("name") })}
    >
      <label>
        Name
        <input name="name" required autofocus autocomplete="off" spellcheck={false} />
      </label>
    </ChangeDialog>
  );
}

export function DeleteRole({ role, ...events }: RoleProps) {
  return (
    <ChangeDialog
      {...events}
      title={`Delete the role ${visibleText(role)}?`}
      action="Delete role"
      done={`Deleted the role ${visibleText(role)}`}
      revocation={{ action: "delete-role", role }}
    >
      <p>Every user with this role loses its permissions. This cannot be undone.</p>
    </ChangeDialog>
  );
}

export function GrantPermission({ role, ...events }: RoleProps) {
  const [type, setType] = useState<PermissionType>("read");
  const [kind, setKind] = useState<keyof typeof scopeLabels>("prefix");
  const scopeOf = (key: string, end: string): KeyScope => {
    if (kind === "all") return { kind };
    if (kind !== "range") return { kind, key };
    return end === "" ? { kind: "from", key } : { kind, key, end };
  };
  return (
    <ChangeDialog
      {...events}
      title={`Grant a permission to ${visibleText(role)}`}
      action="Grant"
      done={`Granted the permission to ${visibleText(role)}`}
      changeOf={(field) => ({
        action: "grant-permission",
        role,
        type,
        scope: scopeOf(field("key"), field("end")),
      })}
    >
      <div class="labelled">
        <span aria-hidden="true">Access</span>
        <Choice label="Access" options={permissionLabels} value={type} onChange={setType} />
      </div>
      <div class="labelled">
        <span aria-hidden="true">Keys</span>
        <Choice label="Keys" options={scopeLabels} value={kind} onChange={setKind} />
      </div>
      {kind !== "all" && (
        <label>
          {keyLabels[kind]}
          <input name="key" class="mono" required autofocus spellcheck={false} />
        </label>
      )}
      {kind === "range" && (
        <label>
          End, which is excluded
          <input name="end" class="mono" placeholder="No end" spellcheck={false} />
        </label>
      )}
      <p class="hint">This replaces the role's permission for exactly the same keys, if any.</p>
    </ChangeDialog>
  );
}

export function RevokePermission(props: RoleProps & { readonly scope: KeyScope }) {
  const { role, scope, ...events } = props;
  return (
    <ChangeDialog
      {...events}
      title={`Revoke this permission from ${visibleText(role)}?`}
      action="Revoke"
      done={`Revoked the permission from ${visibleText(role)}`}
      revocation={{ action: "revoke-permission", role, scope }}
    >
      <p>
        The role no longer gives access to <Scope scope={scope} />.
      </p>
    </ChangeDialog>
  );
}
