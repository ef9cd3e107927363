{{/*
The settings that the backup pod and a restore share. `helm upgrade --reuse-values` ignores this
chart's values.yaml, so every value that the schema does not require may be absent.
*/}}

{{- define "portal.backupLocation" -}}
{{ include "portal.literal" (default (printf "/var/lib/portal-backup/%s" .Values.backup.volume.directory) .Values.backup.s3.url) }}
{{- end -}}

{{/* A restore raises the revision by this much, which also distinguishes it from an empty cluster. */}}
{{- define "portal.revisionBump" -}}
1000000000
{{- end -}}

{{/* The interval of the restore test, or nothing if it is off. */}}
{{- define "portal.testEvery" -}}
{{- $test := default dict .Values.backup.test -}}
{{- if dig "enabled" true $test }}{{ default "24h" $test.every }}{{ end -}}
{{- end -}}

{{/*
AWS_ENDPOINT_URL would also send a web identity's token to the S3 server, and AWS_CA_BUNDLE would
replace the public CAs that STS needs. The variables below do neither.
*/}}
{{- define "portal.backupEnv" -}}
{{- $s3 := .Values.backup.s3 -}}
{{- $variables := dict
  "TMPDIR" "/var/lib/portal-tmp"
  "AWS_REGION" $s3.region
  "AWS_ENDPOINT_URL_S3" $s3.endpoint
  "AWS_ENDPOINT_URL_STS" $s3.stsEndpoint
  "NODE_EXTRA_CA_CERTS" (and $s3.caSecretName "/run/secrets/portal/s3-ca/ca.crt")
  "PORTAL_S3_ADDRESSING_STYLE" $s3.addressingStyle
  "PORTAL_S3_SSE" $s3.sse
  "PORTAL_S3_SSE_KMS_KEY_ID" $s3.sseKmsKeyId
-}}
{{- /* Server-side apply refuses a variable that is listed twice. */ -}}
{{- range .Values.backup.extraEnv }}{{ $_ := unset $variables .name }}{{ end -}}
{{- range $name, $value := $variables }}
{{- if $value }}
- name: {{ $name }}
  value: {{ include "portal.literal" $value }}
{{- end }}
{{- end }}
{{- range .Values.backup.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "portal.backupEnvFrom" -}}
{{- with .Values.backup.s3.secretName -}}
[{ secretRef: { name: {{ quote . }} } }]
{{- else -}}
[]
{{- end -}}
{{- end -}}

{{- define "portal.backupMounts" -}}
- name: tmp
  mountPath: /var/lib/portal-tmp
{{- if .Values.backup.s3.caSecretName }}
- name: s3-ca
  mountPath: /run/secrets/portal/s3-ca
  readOnly: true
{{- end }}
{{- if not .Values.backup.s3.url }}
- name: backup
  mountPath: /var/lib/portal-backup
{{- end }}
{{- end -}}

{{- define "portal.backupVolumes" -}}
- name: tmp
  {{- if (.Values.backup.scratch).size }}
  ephemeral:
    volumeClaimTemplate:
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.backup.scratch.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.backup.scratch.size }}
  {{- else }}
  emptyDir: {}
  {{- end }}
{{- with .Values.backup.s3.caSecretName }}
- name: s3-ca
  secret:
    secretName: {{ quote . }}
    items: [{ key: ca.crt, path: ca.crt }]
{{- end }}
{{- if not .Values.backup.s3.url }}
- name: backup
  persistentVolumeClaim:
    claimName: {{ default (printf "%s-backup" (include "portal.name" .)) .Values.backup.volume.existingClaim | quote }}
{{- end }}
{{- end -}}
