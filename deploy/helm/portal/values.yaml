# docs/operate/kubernetes.md explains these values. values.schema.json validates them.

# The number of members, from 1 to 9. An odd number tolerates as many failures as the next even one.
replicas: 3

# The image is not published. Build it, and push it to a registry that your nodes can reach.
image:
  repository: portal
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the StatefulSet and the client Service. It cannot change after the installation.
fullnameOverride: ""
# The cluster's DNS domain. It cannot change after the installation.
clusterDomain: cluster.local

# Kubernetes does not allow these to change after the installation.
persistence:
  size: 8Gi
  # Empty selects the default class.
  storageClass: ""

# Each Secret holds tls.crt, tls.key and ca.crt, as cert-manager writes them. Empty means no TLS.
tls:
  client:
    secretName: ""
    # Admits only clients with a certificate that ca.crt has signed.
    requireCertificate: false
  # Members always verify each other. Peer TLS cannot be turned on or off after the installation.
  peer:
    secretName: ""

# A Secret with the password of root. If it is named, authentication is enabled.
auth:
  secretName: ""
  passwordKey: password

# Further flags of `portal server`, such as --auto-compaction-retention=1h.
extraArgs: []
extraEnv: []

service:
  type: ClusterIP
  annotations: {}

podDisruptionBudget:
  enabled: true

antiAffinity:
  # "soft" prefers one member in each topology domain, "hard" requires that, and "none" omits the rule.
  mode: soft
  topologyKey: kubernetes.io/hostname
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

resources:
  requests:
    cpu: 100m
    memory: 256Mi
  limits:
    memory: 1Gi

# These satisfy the "restricted" Pod Security Standard. Where the platform assigns the ids, as
# OpenShift does, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# A ServiceMonitor and a PrometheusRule, which need the Prometheus Operator's CRDs.
monitoring:
  enabled: false
  interval: 30s
  alerts: true
  # The labels by which your Prometheus selects both objects.
  labels: {}

backup:
  enabled: false
  # The intervals of incremental and of full backups.
  every: 5m
  fullEvery: 24h
  # The number of full backups to keep, with their increments.
  keep: 7
  # Backups go to S3 if a URL is set, and otherwise to the volume.
  s3:
    # s3://BUCKET/PREFIX
    url: ""
    region: ""
    # The URL of a service other than AWS.
    endpoint: ""
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    secretName: ""
    # A Secret whose ca.crt has signed the service's certificate, if that CA is not a public one.
    caSecretName: ""
  volume:
    size: 20Gi
    storageClass: ""
    # Uses this claim instead of creating one.
    existingClaim: ""
    # The directory on the volume.
    directory: backups
  # A Secret with a client certificate. It is required if tls.client.requireCertificate is set.
  tlsSecretName: ""
  # An existing service account, for example one with a workload identity for S3.
  serviceAccountName: ""
  # Further variables for backups and restores, such as HTTPS_PROXY.
  extraEnv: []
  resources:
    requests:
      cpu: 50m
      memory: 128Mi

# Creates the first member from the backups at the location that `backup` describes.
restore:
  enabled: false
  # A revision, or a time such as "2026-11-21T10:30:00Z". Empty selects the latest backup.
  to: ""
