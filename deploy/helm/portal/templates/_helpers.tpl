{{/* The StatefulSet's name. Kubernetes appends 11 characters to it in a label of at most 63. */}}
{{- define "portal.name" -}}
{{- $name := contains "portal" .Release.Name | ternary .Release.Name (printf "%s-portal" .Release.Name) -}}
{{- $name = default $name .Values.fullnameOverride -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) -}}
{{- fail (printf "%q cannot name a StatefulSet and its Service: a name starts with a letter and has at most 52 letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* Takes the root context and a component, which is "member" or "backup". */}}
{{- define "portal.selector" -}}
app.kubernetes.io/name: portal
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "portal.labels" -}}
{{ include "portal.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service | quote }}
{{- end -}}

{{/* Takes the root context, a suffix for the name, and a component. */}}
{{- define "portal.metadata" -}}
name: {{ print (include "portal.name" (first .)) (index . 1) | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "portal.labels" . | nindent 2 }}
{{- end -}}

{{/* Quotes an argument or a variable's value so that Kubernetes does not expand $(NAME) in it. */}}
{{- define "portal.literal" -}}
{{ . | replace "$" "$$" | toJson }}
{{- end -}}

{{- define "portal.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{/* The settings that all pods share. Service links would set PORTAL_* and ETCD_* variables. */}}
{{- define "portal.pod" -}}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "portal.clientScheme" -}}
{{ if .Values.tls.client.secretName }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "portal.peerScheme" -}}
{{ if .Values.tls.peer.secretName }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "portal.clientUrl" -}}
{{ include "portal.clientScheme" . }}://{{ include "portal.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{- define "portal.podHost" -}}
$(POD_NAME).{{ include "portal.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "portal.peerUrl" -}}
{{ include "portal.peerScheme" . }}://{{ include "portal.podHost" . }}:2380
{{- end -}}

{{/* The location, variables, mounts and volumes that the backup pod and a restore share. */}}
{{- define "portal.backupLocation" -}}
{{ include "portal.literal" (default (printf "/var/lib/portal-backup/%s" .Values.backup.volume.directory) .Values.backup.s3.url) }}
{{- end -}}

{{- define "portal.backupEnv" -}}
- name: TMPDIR
  value: /var/lib/portal-tmp
{{- with .Values.backup.s3.region }}
- name: AWS_REGION
  value: {{ quote . }}
{{- end }}
{{- with .Values.backup.s3.endpoint }}
- name: AWS_ENDPOINT_URL
  value: {{ include "portal.literal" . }}
{{- end }}
{{- if .Values.backup.s3.caSecretName }}
- name: AWS_CA_BUNDLE
  value: /run/secrets/portal/s3-ca/ca.crt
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
  emptyDir: {}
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

{{/* Refuses combinations of values, for which the schema's messages would be obscure. */}}
{{- define "portal.validate" -}}
{{- $v := .Values -}}
{{- if and $v.tls.client.requireCertificate (not $v.tls.client.secretName) -}}
{{- fail "tls.client.requireCertificate needs TLS. Set tls.client.secretName." -}}
{{- end -}}
{{- if and $v.backup.enabled $v.tls.client.requireCertificate (not $v.backup.tlsSecretName) -}}
{{- fail "Backups need a client certificate, because tls.client.requireCertificate is set. Set backup.tlsSecretName." -}}
{{- end -}}
{{- if and (not $v.backup.s3.url) (or $v.backup.s3.endpoint $v.backup.s3.region $v.backup.s3.secretName $v.backup.s3.caSecretName) -}}
{{- fail "backup.s3 has settings but no location. Set backup.s3.url to s3://BUCKET/PREFIX." -}}
{{- end -}}
{{- if and $v.restore.enabled (ne (int $v.replicas) 1) -}}
{{- fail "A restore creates one member. Set replicas=1, and raise it when you turn restore.enabled off." -}}
{{- end -}}
{{- range $key, $_ := $v.podLabels -}}
{{- if regexMatch "^app\\.kubernetes\\.io/(name|instance|component)$" $key -}}
{{- fail (printf "podLabels cannot set %s, because the chart selects its pods by that label." $key) -}}
{{- end -}}
{{- end -}}
{{- range $v.extraArgs -}}
{{- $flag := splitList "=" . | first -}}
{{- if regexMatch "^--(name|data-dir|wal-dir|config-file|force-new-cluster|strict-reconfig-check|max-learners|initial-(cluster.*|advertise-peer-urls)|discovery.*|listen-(client|peer|metrics)-urls)$" $flag -}}
{{- fail (printf "extraArgs cannot set %s, because the chart manages the members' identity, addresses and membership." $flag) -}}
{{- end -}}
{{- end -}}
{{- end -}}
