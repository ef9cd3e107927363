// Describes how a Python project is installed, and how Django, FastAPI and Flask are served.

import type { Project } from "./project.ts";
import { type FrameworkRecipe, loopback, type Recipe } from "./recipe.ts";

const pip = ".venv/bin/pip install";
const entries = ["app", "main", "wsgi", "server", "app/main", "app/__init__"];

/** Also installs the server that the command `web` needs, and `requirement` if none are listed. */
export function installPython(project: Project, web: string, requirement?: string): Recipe {
  const install = installerOf(project);
  if (!install && !requirement) return {};
  const declared = project.read("requirements.txt", "requirements/*.txt", "pyproject.toml");
  const server = /\b(gunicorn|uvicorn)\b/.exec(web)?.[1];
  const lacksServer = server && !new RegExp(`^[^#\n]*\\b${server}\\b`, "im").test(declared);
  const missing = [!install && requirement, lacksServer && server].filter(Boolean).join(" ");
  const note = `The build installs ${missing}, which your requirements do not list. Add your dependencies to requirements.txt, and install that in \`build\`.`;
  const usesUv = project.has("uv.lock");
  const steps = [install, missing && `${usesUv ? "uv pip install" : pip} ${missing}`];
  return {
    build: ["python3 -m venv .venv", ...steps.flatMap((step) => step || [])],
    exclude: [".venv", "/venv", "__pycache__"],
    discard: [".venv", "__pycache__"],
    path: [".venv/bin", ...(usesUv ? [".uv/bin"] : [])],
    environment: { PYTHONUNBUFFERED: "1" },
    notes: missing ? [note] : [],
  };
}

export function django(project: Project): FrameworkRecipe | undefined {
  const module = /DJANGO_SETTINGS_MODULE["'],\s*["']([\w.]+)/.exec(project.read("manage.py"))?.[1];
  if (!module) return undefined;
  const base = module.replace(/(?<=\.settings)\..*/, "").replaceAll(".", "/");
  const settings = project.read(`${base}.py`) + project.read(`${base}/*.py`);
  const has = (pattern: string) => new RegExp(`^${pattern}`, "m").test(settings);
  const wsgi = /^WSGI_APPLICATION = ["']([\w.]+)\.application/m.exec(settings)?.[1];
  const version = /using Django (\d+\.\d+)/.exec(settings)?.[1];
  const media = /^MEDIA_ROOT = .*BASE_DIR[ ,/]+["']([\w/-]+?)\/?["']\)?$/m.exec(settings)?.[1];
  const hosts =
    project.domains.map((it) => `"${it.replace("http://", "")}"`).join(", ") || '"YOUR.DOMAIN"';
  const advice = [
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
  ] as const;
  return {
    requirement: version ? `django~=${version}.0` : "django",
    build: has("STATIC_ROOT") ? ["python manage.py collectstatic --noinput"] : [],
    release: "python manage.py migrate --noinput",
    keep: [
      ...(settings.includes("db.sqlite3") ? ["db.sqlite3"] : []),
      ...(media ? [media] : project.find("media")),
    ],
    needsContentLength: true,
    // SQLite locks its database, and Django's storage never overwrites an upload.
    sharesData: true,
    serving: gunicorn(wsgi ?? `${module.split(".")[0]}.wsgi`),
    notes: advice.flatMap(([applies, text]) => (applies ? `In Django's settings, ${text}.` : [])),
  };
}

export function fastApi(project: Project): FrameworkRecipe | undefined {
  const app = findApp(project, /^(\w+)[ :\w]*= *(?:\w+\.)?FastAPI\(/m);
  if (!app) return undefined;
  const run = `uvicorn ${app} --host ${loopback} --port $PORT`;
  // An API often has no home page, and a written HTTP check would count against its rate limits.
  // Uvicorn opens its port only after the app's startup.
  const checks = { ready: { probe: { tcp: `${loopback}:\${PORT}` } } };
  return { requirement: "fastapi", serving: { run, checks } };
}

export function flask(project: Project): FrameworkRecipe | undefined {
  const factory = findApp(project, /^def (create_app)\(.*Flask\(/ms);
  const app =
    findApp(project, /^(\w+)[ :\w]*= *(?:\w+\.)?Flask\(/m) ?? (factory && `'${factory}()'`);
  return app ? { requirement: "flask", serving: gunicorn(app) } : undefined;
}

function gunicorn(app: string) {
  return { run: `gunicorn ${app} --bind ${loopback}:$PORT` };
}

/** Searches the usual modules, and returns MODULE:NAME with the name that `pattern` captures. */
function findApp(project: Project, pattern: RegExp): string | undefined {
  for (const entry of entries) {
    const name = pattern.exec(project.read(`${entry}.py`))?.[1];
    if (name) return `${entry.replace("/__init__", "").replace("/", ".")}:${name}`;
  }
  return undefined;
}

function installerOf(project: Project): string | undefined {
  // uv must be outside .venv, which it replaces if the project asks for another Python.
  if (project.has("uv.lock"))
    return `${pip} --target .uv uv && uv sync --frozen --no-dev --inexact`;
  if (project.has("requirements.txt")) return `${pip} -r requirements.txt`;
  if (/^\[build-system\]/m.test(project.read("pyproject.toml"))) return `${pip} .`;
  // pip cannot install the dependencies of a project that is not a package.
  return project.has("pyproject.toml")
    ? `${pip} uv && uv pip install -r pyproject.toml`
    : undefined;
}
