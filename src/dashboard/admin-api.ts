// The JSON types of the routes for exports, imports, users, roles and maintenance. The conventions
// of api.ts apply.

// Exports and imports. The replies of the import routes are defined in key-files/key-import.ts.

/** The response to GET /api/export/preview?prefix=. GET /api/export?prefix= returns the file. */
export interface ExportPreview {
  readonly revision: number;
  readonly count: number;
  /** Number of keys with stored code, which only `includeCode` exports. */
  readonly codeCount: number;
  /** The first few keys. */
  readonly keys: readonly string[];
}

/** A key and its value in the body of POST /api/import/compare or /write, both in base64. */
export interface ImportPair {
  readonly key: string;
  readonly value: string;
}

/** The response to POST /api/import/secrets: whether each of the given keys is a secret. */
export interface SecretsReply {
  readonly isSecret: readonly boolean[];
}

// Users and roles.

export type PermissionType = "read" | "write" | "readwrite";

/** The keys that a permission covers. The end of a range is exclusive. */
export type KeyScope =
  | { readonly kind: "all" }
  | { readonly kind: "key" | "prefix" | "from"; readonly key: string }
  | { readonly kind: "range"; readonly key: string; readonly end: string };

export interface UserView {
  readonly name: string;
  readonly roles: readonly string[];
}

export interface RoleView {
  readonly name: string;
  readonly permissions: readonly { readonly type: PermissionType; readonly scope: KeyScope }[];
}

/** The fields that the lists of users and roles share. Both list the names that contain `search`. */
export interface AccessView {
  readonly isEnabled: boolean;
  /** The signed-in user, if known. */
  readonly self?: string | undefined;
  /** The number of matches, including those that exceed the limit of the list. */
  readonly count: number;
}

/** The response to GET /api/users?search=. */
export interface UsersView extends AccessView {
  readonly users: readonly UserView[];
  /** The roles that can be granted. */
  readonly roleNames: readonly string[];
}

/** The response to GET /api/roles?search=. */
export interface RolesView extends AccessView {
  readonly roles: readonly RoleView[];
}

/**
 * The body of POST /api/access, which makes the change, and of POST /api/access/preview. Both fail
 * with 409 "lockout" if the caller would lose the root role. A new user without a password can
 * authenticate only with a certificate.
 */
export type AccessChange =
  | { readonly action: "add-user"; readonly user: string; readonly password?: string | undefined }
  | { readonly action: "set-password"; readonly user: string; readonly password: string }
  | { readonly action: "delete-user"; readonly user: string }
  | { readonly action: "grant-role" | "revoke-role"; readonly user: string; readonly role: string }
  | { readonly action: "add-role" | "delete-role"; readonly role: string }
  | {
      readonly action: "grant-permission";
      readonly role: string;
      readonly type: PermissionType;
      readonly scope: KeyScope;
    }
  | { readonly action: "revoke-permission"; readonly role: string; readonly scope: KeyScope };

/** The response to POST /api/access/preview: lines about the agents that would lose access. */
export interface AccessPreview {
  readonly warnings: readonly string[];
}

// Maintenance.

/** The body of DELETE /api/alarms, which disarms the alarm. */
export interface DisarmRequest {
  readonly memberId: string;
  readonly alarm: string;
}
