app: registry
domains: [registry.example.com]
keep: [storage, { file: htpasswd }]
build: npm ci
secrets: [NPM_TOKEN]
processes:
  web: node_modules/.bin/verdaccio --config config.yaml --listen 127.0.0.1:$PORT
