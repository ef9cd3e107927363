// Defines what a language or a framework contributes to a new portal.yaml.

/** The lists of a project's recipes are concatenated. Most fields are keys of portal.yaml. */
export interface Recipe {
  readonly build?: readonly string[];
  readonly release?: string | undefined;
  readonly keep?: readonly string[];
  readonly discard?: readonly string[];
  readonly exclude?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Directories that precede the system's in PATH. */
  readonly path?: readonly string[];
  readonly notes?: readonly string[];
}

export interface FrameworkRecipe extends Recipe {
  readonly serving: Serving;
  /** The Python package that the build installs if the project lists no requirements. */
  readonly requirement?: string;
  /** Whether the framework reads no chunked request. */
  readonly needsContentLength?: boolean;
  /** Whether two processes can use the data that the framework keeps at the same time. */
  readonly sharesData?: boolean;
  /** Whether the packages that the project lists are only tools for its authors. */
  readonly needsNoPackages?: boolean;
}

/** A site is served by a process or from a directory, unless the user must take a step first. */
export type Serving =
  | { readonly run: string; readonly checks?: object }
  | { readonly static: string; readonly fallback?: string | undefined }
  | { readonly missingStep: string };

/** Visitors must not be able to bypass the front door, whose forwarding headers the app trusts. */
export const loopback = "127.0.0.1";
