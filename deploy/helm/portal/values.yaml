# values.schema.json validates these values, and docs/operate/kubernetes.md shows how to use the chart.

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
# The cluster's DNS domain. Once the cluster has formed, it can change only with one replica.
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
  # Members always verify each other. Peer TLS can be turned on or off later only with one replica.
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

# A restore uses these settings too, even if backups are not enabled.
backup:
  enabled: false
  # The intervals of incremental and of full backups.
  every: 5m
  fullEvery: 24h
  # The number of scheduled full backups to keep, with their increments.
  keep: 7
  # Also keeps the backups of this period, such as 36h or 30d.
  keepFor: ""
  # Restores the latest backup into the scratch space, and checks the result.
  test:
    enabled: true
    every: 24h
  # The space for uploads, downloads and the restore test. Allow three times the size of a full
  # backup with its increments. A size gives the pod a temporary claim. Empty uses the node's disk.
  scratch:
    size: ""
    storageClass: ""
  # Backups go to S3 if a URL is set, and otherwise to the volume.
  s3:
    # s3://BUCKET/PREFIX
    url: ""
    region: ""
    # The URL of an S3 service other than AWS.
    endpoint: ""
    # The URL of the token service for a web identity, if it is not AWS's.
    stsEndpoint: ""
    # "virtual" for virtual-hosted addresses (BUCKET.HOST), "path" for HOST/BUCKET, or "auto".
    addressingStyle: ""
    # Server-side encryption: AES256, aws:kms or aws:kms:dsse. Empty uses the bucket's default.
    sse: ""
    # The KMS key to encrypt with. Without sse, it implies aws:kms.
    sseKmsKeyId: ""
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
  # These are added to the top-level ones, for example to select an identity or a network policy.
  podLabels: {}
  podAnnotations: {}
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
  # The file name of the full backup to start from, if several clusters have used the location.
  chain: ""
