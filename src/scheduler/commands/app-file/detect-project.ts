// Derives the settings of portal.yaml from a project's files: a Procfile, and the usual files of
// Node and Python projects. It reads them as text and runs nothing.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { isRecord, tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import type { Fields } from "../import/draft.ts";
import { matchFiles, readBytes, readText } from "../import/files.ts";
import { parseProcfile } from "../import/procfile.ts";

/** The contents of a new portal.yaml, and what the user must know or still do. */
export interface AppDraft {
  readonly settings: Fields;
  readonly notes: readonly string[];
}

const nodeInstallers = [
  ["pnpm-lock.yaml", "pnpm install --frozen-lockfile"],
  ["yarn.lock", "yarn install --frozen-lockfile"],
  ["package-lock.json", "npm ci"],
  ["package.json", "npm install"],
] as const;

const spa = { static: "dist", fallback: "/index.html" };

const pythonEntries = ["app", "main", "wsgi", "server", "app/main", "app/__init__"];

export function detectProject(directory: string, domains: readonly string[]): AppDraft {
  const project = new Project(directory);
  const { release, ...listed } = Object.fromEntries(
    parseProcfile(readText(join(directory, "Procfile")) ?? "", project.notes),
  );
  detectNode(project);
  detectPython(project, domains, listed.web);
  const { build, exclude, environment, notes, path, web = "" } = project;
  const keep = [...project.keep, ...["uploads", "public/uploads"].filter(project.has)];
  const hasProcfile = Object.keys(listed).length > 0;
  const isStatic =
    !hasProcfile && !web && project.read("vite.config.*") !== "" && project.has("index.html");
  if (!hasProcfile && !web && !isStatic)
    notes.push("Write the command that starts your server after `web:`.");
  if (project.has(".env"))
    notes.push(".env is never uploaded. `portal secrets import .env` stores its values.");
  // A Procfile and `portal run` name programs such as `python` without their directory.
  if (path.length > 0) environment.PATH = [...path, "/usr/local/bin:/usr/bin:/bin"].join(":");
  const settings = {
    keep,
    discard: [...project.discard, ".cache", "*.pid"],
    // The laptop's own data must not become the first contents of a kept path.
    exclude: [...exclude, ...keep.map((kept) => `/${kept}`)],
    build: build.join(" && "),
    release: release ?? project.release,
    environment,
    ...(isStatic ? spa : { processes: hasProcfile ? listed : { web } }),
  };
  return { settings, notes };
}

/** A project's files, and what has been found in them so far. */
class Project {
  readonly build: string[] = [];
  readonly discard: string[] = [];
  readonly exclude: string[] = [];
  readonly keep: string[] = [];
  readonly path: string[] = [];
  readonly notes: string[] = [];
  readonly environment: Record<string, string> = {};
  release: string | undefined;
  web: string | Fields | undefined;
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  readonly has = (file: string) => existsSync(join(this.#directory, file));

  /** Returns the text of the matching files. Only ASCII matters, so any encoding is tolerated. */
  read(pattern: string): string {
    const paths = pattern.includes("*")
      ? matchFiles(join(this.#directory, pattern))
      : [join(this.#directory, pattern)];
    const texts = paths.map((path) => readBytes(path)?.toString("latin1") ?? "");
    return texts.join("\n").replace(/\0|\r|^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)/g, "");
  }
}

function detectNode(project: Project): void {
  const manifest = tryParseJson(project.read("package.json"));
  const [, install] = nodeInstallers.find(([file]) => project.has(file)) ?? [];
  if (!install || !isRecord(manifest)) return;
  const scripts = isRecord(manifest.scripts) ? manifest.scripts : {};
  const [tool] = install.split(" ");
  if (tool !== "npm")
    project.notes.push(`The server needs ${tool}: sudo npm install --global ${tool}`);
  // In production mode, the installers omit the packages that a build needs.
  project.build.push(
    scripts.build ? `NODE_ENV=development ${install} && ${tool} run build` : install,
  );
  project.exclude.push("node_modules");
  project.discard.push("node_modules", "*.tsbuildinfo");
  if (isRecord(manifest.dependencies) && manifest.dependencies.next) {
    project.exclude.push(".next");
    // A standalone server runs in .next/standalone, so its data may be there.
    project.discard.push("/.next/cache", "/.next/server", "/.next/standalone/.next");
  }
  project.environment.NODE_ENV = "production";
  if (project.has("Procfile")) project.path.push("node_modules/.bin");
  if (scripts.migrate) project.release = `${tool} run migrate`;
  const entry = [String(manifest.main), "server.js", "index.js", "app.js"].find(project.has);
  project.web = scripts.start ? `${tool} start` : entry && `node ${entry}`;
}

/** `web` is the command from the Procfile, if there is one. */
function detectPython(project: Project, domains: readonly string[], web: string | undefined) {
  const framework = project.has("manage.py")
    ? detectDjango(project, domains)
    : detectEntry(project);
  const pip = ".venv/bin/pip install";
  const install = pythonInstaller(project, pip);
  if (!install && !framework) return;
  const declared = ["requirements.txt", "requirements/*.txt", "pyproject.toml"].map((it) =>
    project.read(it),
  );
  const server = /\b(gunicorn|uvicorn)\b/.exec(web ?? framework?.run ?? "")?.[1];
  const lacksServer =
    server && !new RegExp(`^[^#\n]*\\b${server}\\b`, "im").test(declared.join("\n"));
  const missing = [!install && framework?.requirement, lacksServer && server]
    .filter(Boolean)
    .join(" ");
  const steps = [
    "python3 -m venv .venv",
    install,
    missing && `${pip} ${missing}`,
    framework?.build,
  ];
  project.build.push(steps.filter(Boolean).join(" && "));
  if (missing)
    project.notes.push(
      `The build installs ${missing}, which your requirements do not list. Add your dependencies to requirements.txt, and install that in \`build\`.`,
    );
  project.exclude.push(".venv", "/venv", "__pycache__");
  project.discard.push(".venv", "__pycache__");
  project.path.unshift(".venv/bin");
  project.environment.PYTHONUNBUFFERED = "1";
  if (framework)
    project.web = framework.check ? { run: framework.run, check: framework.check } : framework.run;
}

function pythonInstaller(project: Project, pip: string): string | undefined {
  if (project.has("uv.lock")) return `${pip} uv && uv sync --frozen --no-dev --inexact`;
  if (project.has("requirements.txt")) return `${pip} -r requirements.txt`;
  if (/^\[build-system\]/m.test(project.read("pyproject.toml"))) return `${pip} .`;
  // pip cannot install the dependencies of a project that is not a package.
  return project.has("pyproject.toml")
    ? `${pip} uv && uv pip install -r pyproject.toml`
    : undefined;
}

interface Framework {
  readonly requirement: string;
  readonly run: string;
  readonly check?: string;
  readonly build?: string | undefined;
}

function detectDjango(project: Project, domains: readonly string[]): Framework | undefined {
  const module = /DJANGO_SETTINGS_MODULE["'],\s*["']([\w.]+)/.exec(project.read("manage.py"))?.[1];
  if (!module) return detectEntry(project);
  const base = module.replace(/(?<=\.settings)\..*/, "").replaceAll(".", "/");
  const settings = project.read(`${base}.py`) + project.read(`${base}/*.py`);
  const has = (pattern: string) => new RegExp(`^${pattern}`, "m").test(settings);
  const wsgi = /^WSGI_APPLICATION = ["']([\w.]+)\.application/m.exec(settings)?.[1];
  const version = /using Django (\d+\.\d+)/.exec(settings)?.[1];
  const media = /^MEDIA_ROOT = .*BASE_DIR[ ,/]+["']([\w/-]+?)\/?["']\)?$/m.exec(settings)?.[1];
  if (settings.includes("db.sqlite3")) project.keep.push("db.sqlite3");
  if (media || project.has("media")) project.keep.push(media ?? "media");
  project.release = "python manage.py migrate --noinput";
  const hosts = domains.map((it) => `"${it.replace("http://", "")}"`).join(", ") || '"YOUR.DOMAIN"';
  for (const [applies, advice] of [
    [
      has("ALLOWED_HOSTS = \\[\\]"),
      `set ALLOWED_HOSTS = [${hosts}], or Django rejects every request`,
    ],
    [
      has("DEBUG = True"),
      "turn DEBUG off before you go public. / must then answer, or `check` must name another path",
    ],
    [
      has("SECRET_KEY = [\"']"),
      "read SECRET_KEY from the environment, and run `portal secrets set SECRET_KEY`",
    ],
    [
      !/whitenoise|STORAGES/i.test(settings),
      "set STATIC_ROOT to staticfiles, because gunicorn serves no static files. `build` must then run collectstatic, and portal.yaml needs `static: { /static: staticfiles }`",
    ],
  ] as const)
    if (applies) project.notes.push(`In Django's settings, ${advice}.`);
  return {
    requirement: version ? `django~=${version}.0` : "django",
    run: `gunicorn ${wsgi ?? `${module.split(".")[0]}.wsgi`}`,
    build: has("STATIC_ROOT") ? "python manage.py collectstatic --noinput" : undefined,
  };
}

/** Looks for a Flask or FastAPI application in the usual modules. */
function detectEntry(project: Project): Framework | undefined {
  for (const entry of pythonEntries) {
    const code = project.read(`${entry}.py`);
    const module = entry.replace("/__init__", "").replace("/", ".");
    const [, name, kind] = /^(\w+)[ :\w]*= *(?:\w+\.)?(Flask|FastAPI)\(/m.exec(code) ?? [];
    if (kind === "FastAPI") {
      const run = `uvicorn ${module}:${name} --host 0.0.0.0 --port $PORT`;
      return { requirement: "fastapi", run, check: "/openapi.json" };
    }
    if (kind) return { requirement: "flask", run: `gunicorn ${module}:${name}` };
    if (/^def create_app\(.*Flask\(/ms.test(code))
      return { requirement: "flask", run: `gunicorn '${module}:create_app()'` };
  }
  return undefined;
}
