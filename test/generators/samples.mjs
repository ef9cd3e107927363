// Lists the projects that are deployed, each with the shell script that creates it.
//
// The tests contact only package registries. create-astro and create-nuxt download their templates
// from GitHub, and Flask and Go have no generator for a server, so those projects are minimal ones
// on the real frameworks.
//
// A project's `pages` map a path to the text that it must have. `missingStatus` is the status of a
// page that does not exist, by default 404.

const vite = (template) => `npx create-vite@9.4.1 . --template ${template} --no-interactive`;
const svelteKit = (adapter) =>
  `npx sv@0.17.1 create . --template minimal --types ts --no-install --no-dir-check --add sveltekit-adapter=adapter:${adapter}`;
// The template that is not empty downloads its fonts from Google during the build. Only a fresh
// entry in its cache turns off the generator's update check.
const next = `export TMPDIR=$(dirname "$PWD"); mkdir -p ../update-check
  echo '{ "latest": "16.4.3", "lastUpdate": 1e15 }' > ../update-check/create-next-app-latest.json
  npx create-next-app@16.4.3 . --yes --empty --js --app --no-tailwind --no-eslint \
  --no-cache-components --no-agent-feedback --use-npm --skip-install --disable-git`;
const manifest = (tool, dependencies) =>
  JSON.stringify({
    type: "module",
    scripts: { start: `${tool} dev`, build: `${tool} build` },
    dependencies,
  });
const astroPage = { "src/pages/index.astro": "<h1>Astro {6 * 7}</h1>" };
const pipInstall = (packages) =>
  `/usr/bin/python3 -m venv ../tools; . ../tools/bin/activate; pip install --quiet ${packages}`;
const singlePage = { pages: { "/": /src="\/assets\/index-/ }, missingStatus: 200 };

export const samples = {
  "vite-react": { create: `${vite("react-ts")}; npm install --package-lock-only`, ...singlePage },
  "vite-pnpm": { create: `${vite("vanilla")}; pnpm install --lockfile-only`, ...singlePage },
  "vite-yarn": { create: `${vite("vue")}; yarn install`, ...singlePage },
  "sveltekit-auto": { create: svelteKit("auto"), missingStep: /needs the adapter/ },
  "sveltekit-node": { create: svelteKit("node"), pages: { "/": /Welcome to SvelteKit/ } },
  "sveltekit-static": {
    create: svelteKit("static"),
    files: { "src/routes/+layout.ts": "export const prerender = true;" },
    pages: { "/": /Welcome to SvelteKit/ },
  },
  "astro-static": {
    files: { ...astroPage, "package.json": manifest("astro", { astro: "7.5.3" }) },
    pages: { "/": /Astro 42/ },
  },
  "astro-node": {
    files: {
      ...astroPage,
      "package.json": manifest("astro", { astro: "7.5.3", "@astrojs/node": "11.1.14" }),
      "astro.config.mjs": `import node from "@astrojs/node";
        export default { output: "server", adapter: node({ mode: "standalone" }) };`,
    },
    pages: { "/": /Astro 42/ },
  },
  nuxt: {
    files: {
      "package.json": manifest("nuxt", { nuxt: "4.7.1" }),
      "app/pages/index.vue": "<template><NuxtWelcome /></template>",
    },
    pages: { "/": /Welcome to Nuxt/ },
  },
  "next-server": {
    create: next,
    files: {
      "proxy.js": `import { NextResponse } from "next/server";
        export const config = { matcher: "/rewritten" };
        export default (request) => NextResponse.rewrite(new URL("/", request.url));`,
    },
    pages: { "/": /Hello world/i, "/rewritten": /Hello world/i },
  },
  "next-export": {
    create: next,
    files: { "next.config.mjs": 'export default { output: "export" };' },
    pages: { "/": /Hello world/i },
  },
  "create-react-app": {
    // The generator's update check cannot be turned off, so this unpacks the template that it uses.
    create: "tar -xf $(npm pack --silent cra-template@1.3.0) --strip-components=2 package/template",
    files: {
      "package.json": JSON.stringify({
        scripts: { start: "react-scripts start", build: "react-scripts build" },
        dependencies: {
          react: "19.3.1",
          "react-dom": "19.3.1",
          "react-scripts": "5.0.1",
          "web-vitals": "2.1.4",
        },
        browserslist: [">0.2%", "not dead"],
      }),
    },
    pages: { "/": /src="\/static\/js\/main\./ },
    missingStatus: 200,
  },
  html: {
    files: {
      "index.html": "Home",
      "uploads/a b.txt": "Upload",
      ".well-known/security.txt": "Contact",
      ".env": "A=1",
      "keys/tls.key": "key",
      "client_secret_1.json": "{}",
    },
    pages: { "/": /Home/, "/uploads/a%20b.txt": /Upload/, "/.well-known/security.txt": /Contact/ },
    privatePaths: ["/portal.yaml", "/.env", "/keys/tls.key", "/client_secret_1.json"],
  },
  go: {
    create: "go mod init example.com/shop",
    files: {
      "main.go": `package main
        import ("net/http"; "os")
        func main() {
          http.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("Go")) })
          panic(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
        }`,
    },
    pages: { "/": /Go/ },
  },
  // The default settings allow the names under .localhost.
  django: {
    create: `${pipInstall("django==5.2.20")}; django-admin startproject shop .`,
    pages: { "/": /The install worked/ },
  },
  flask: {
    files: {
      "requirements.txt": "flask==3.1.2",
      "app.py": 'import flask\napp = flask.Flask(__name__)\napp.get("/")(lambda: "Flask")',
    },
    pages: { "/": /Flask/ },
  },
  fastapi: {
    create: `${pipInstall("fastapi-new==0.0.7 uv==0.14.0")}; fastapi-new`,
    pages: { "/": /Hello World/ },
  },
};
