app: flows
domains: [flows.example.com]
build: npm ci
secrets: [ADMIN_PASSWORD]
processes:
  web:
    run: node_modules/.bin/node-red --settings settings.cjs
    # The flows are in ~/.node-red, and two processes must not save them.
    update: { order: stop-first }
