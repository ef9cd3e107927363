// The dialogs that create, change and delete a user.

import { useState } from "preact/hooks";
import { Checkbox } from "../components/controls.tsx";
import type { DialogEvents } from "../components/dialog.tsx";
import { RequestFailure } from "../lib/request.ts";
import { visibleText } from "../lib/visible-text.ts";
import { ChangeDialog } from "./change-dialog.tsx";

interface UserProps extends DialogEvents {
  readonly user: string;
}

export function NewUser(events: DialogEvents) {
  const [hasNoPassword, setNoPassword] = useState(false);
  return (
    <ChangeDialog
      {...events}
      title="New user"
      action="Create"
      done="Created the user"
      changeOf={(field) => ({
        action: "add-user",
        user: field("name"),
        password: hasNoPassword ? undefined : passwordOf(field),
      })}
    >
      <label>
        Name
        <input name="name" required autofocus autocomplete="off" spellcheck={false} />
      </label>
      {!hasNoPassword && <PasswordFields />}
      <Checkbox isChecked={hasNoPassword} onChange={setNoPassword}>
        No password: the user has a client certificate
      </Checkbox>
    </ChangeDialog>
  );
}

export function SetPassword({ user, ...events }: UserProps) {
  return (
    <ChangeDialog
      {...events}
      title={`Change the password of ${visibleText(user)}`}
      action="Change password"
      done={`Changed the password of ${visibleText(user)}`}
      revocation={{ action: "set-password", user, password: "not chosen yet" }}
      changeOf={(field) => ({ action: "set-password", user, password: passwordOf(field) })}
    >
      <PasswordFields />
      <p class="hint">
        Clients that use the old password lose access. A user that was created without a password
        cannot be given one.
      </p>
    </ChangeDialog>
  );
}

export function DeleteUser({ user, ...events }: UserProps) {
  return (
    <ChangeDialog
      {...events}
      title={`Delete the user ${visibleText(user)}?`}
      action="Delete user"
      done={`Deleted the user ${visibleText(user)}`}
      revocation={{ action: "delete-user", user }}
    >
      <p>Clients that connect as this user lose access. This cannot be undone.</p>
    </ChangeDialog>
  );
}

export function GrantRole(props: UserProps & { readonly grantable: readonly string[] }) {
  const { user, grantable, ...events } = props;
  return (
    <ChangeDialog
      {...events}
      title={`Grant a role to ${visibleText(user)}`}
      action="Grant"
      done={`Granted the role to ${visibleText(user)}`}
      changeOf={(field) => ({
        action: "grant-role",
        user,
        role: grantable[Number(field("role"))] ?? "",
      })}
    >
      <label>
        Role
        <select name="role" required>
          <option value="">Choose a role</option>
          {grantable.map((role, index) => (
            <option key={role} value={index}>
              {role === "root" ? "root (full access)" : visibleText(role)}
            </option>
          ))}
        </select>
      </label>
    </ChangeDialog>
  );
}

export function RevokeRole({ user, role, ...events }: UserProps & { readonly role: string }) {
  const subject = `${visibleText(role)} from ${visibleText(user)}`;
  return (
    <ChangeDialog
      {...events}
      title={`Revoke ${subject}?`}
      action="Revoke"
      done={`Revoked ${subject}`}
      revocation={{ action: "revoke-role", user, role }}
    >
      <p>The user loses this role's permissions at once, even on open connections.</p>
    </ChangeDialog>
  );
}

function PasswordFields() {
  return (
    <>
      <label>
        Password
        <input name="password" type="password" required autocomplete="new-password" />
      </label>
      <label>
        Repeat the password
        <input name="repeated" type="password" required autocomplete="new-password" />
      </label>
    </>
  );
}

function passwordOf(field: (name: string) => string): string {
  if (field("password") === field("repeated")) return field("password");
  throw new RequestFailure({ code: "invalid", message: "The two passwords differ." });
}
