storage: ./storage
auth:
  htpasswd: { file: ./htpasswd }
# No package uses this uplink, so Verdaccio only reads its token.
uplinks:
  upstream:
    url: http://127.0.0.1:9/
    auth: { type: bearer, token_env: NPM_TOKEN }
packages:
  "**": { access: $all, publish: $authenticated }
log: { type: stdout, format: pretty, level: warn }
