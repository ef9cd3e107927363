// The list of roles, with controls for their permissions.

import type { RolesView, RoleView } from "../../admin-api.ts";
import { visibleText } from "../lib/visible-text.ts";
import { AccessPage, type OpenDialog } from "./access-page.tsx";
import { describeScope, permissionLabels, Scope } from "./permission-text.tsx";
import { DeleteRole, GrantPermission, NewRole, RevokePermission } from "./role-dialogs.tsx";

export function RolesPage() {
  return (
    <AccessPage<RolesView>
      noun="role"
      emptyText="A role allows its users to read or write certain keys, prefixes and ranges."
      listed={({ roles }) => roles.length}
      newDialog={(events) => <NewRole {...events} />}
    >
      {({ roles, isEnabled }, open) =>
        roles.map((role) => <RoleCard key={role.name} {...{ role, isEnabled, open }} />)
      }
    </AccessPage>
  );
}

function RoleCard(props: {
  readonly role: RoleView;
  readonly isEnabled: boolean;
  readonly open: OpenDialog;
}) {
  const { isEnabled, open } = props;
  const role = props.role.name;
  const label = visibleText(role);
  const isRoot = role === "root";
  // The store reports one permission for root, which cannot be revoked.
  const permissions = isRoot ? [] : props.role.permissions;
  return (
    <section class="card role" aria-label={`Role ${label}`}>
      <header>
        <h2>{label}</h2>
        {!isRoot && (
          <button
            type="button"
            class="link"
            data-row
            onClick={() => open((events) => <GrantPermission role={role} {...events} />)}
          >
            Grant permission
          </button>
        )}
        {!(isRoot && isEnabled) && (
          <button
            type="button"
            class="link danger"
            onClick={() => open((events) => <DeleteRole role={role} {...events} />)}
          >
            Delete
          </button>
        )}
      </header>
      <ul class="plain">
        {isRoot && <li class="muted">Full access to all keys, users and maintenance</li>}
        {!isRoot && permissions.length === 0 && <li class="muted">No permissions</li>}
        {permissions.map(({ type, scope }, index) => (
          // The store can hold the same range twice.
          <li key={`${index}`}>
            <span class="permission-type">{permissionLabels[type]}</span>
            <Scope scope={scope} />
            <button
              type="button"
              class="link danger"
              aria-label={`Revoke access to ${describeScope(scope)}`}
              onClick={() => open((events) => <RevokePermission {...{ role, scope, ...events }} />)}
            >
              Revoke
            </button>
          </li>
        ))}
      </ul>
    </section>
  );
}
