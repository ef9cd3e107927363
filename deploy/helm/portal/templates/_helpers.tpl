{{/* The StatefulSet's name. Kubernetes appends 11 characters to it in a label of at most 63. */}}
{{- define "portal.name" -}}
{{- $name := contains "portal" .Release.Name | ternary .Release.Name (printf "%s-portal" .Release.Name) -}}
{{- $name = default $name .Values.fullnameOverride -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) -}}
{{- fail (printf "%q cannot name a StatefulSet and its Service: a name starts with a letter and has at most 52 letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* Takes the root context and a component, which is "member", "backup" or "rollout". */}}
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

{{/* Takes the root context, values with further podLabels and podAnnotations, and a component. */}}
{{- define "portal.podMetadata" -}}
{{- $values := (first .).Values -}}
{{- $more := index . 1 -}}
labels: {{ merge (include "portal.selector" . | fromYaml) (default dict $more.podLabels) $values.podLabels | toJson }}
annotations: {{ merge (dict) (default dict $more.podAnnotations) $values.podAnnotations | toJson }}
{{- end -}}

{{- define "portal.seconds" -}}
{{ mul (regexFind "^[0-9]+" .) (get (dict "s" 1 "m" 60 "h" 3600 "d" 86400) (regexFind ".$" .)) }}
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
{{- if and (not $v.backup.s3.url) (values $v.backup.s3 | compact) -}}
{{- fail "backup.s3 has settings but no location. Set backup.s3.url to s3://BUCKET/PREFIX." -}}
{{- end -}}
{{- if and $v.backup.s3.sseKmsKeyId (eq (toString $v.backup.s3.sse) "AES256") -}}
{{- fail "backup.s3.sseKmsKeyId does not apply to AES256. Set backup.s3.sse to aws:kms." -}}
{{- end -}}
{{- if and ($v.backup.scratch).storageClass (not ($v.backup.scratch).size) -}}
{{- fail "backup.scratch has a storage class but no size. Set backup.scratch.size." -}}
{{- end -}}
{{- if $v.restore.enabled -}}
{{- include "portal.refuseRestoreOverCluster" . -}}
{{- end -}}
{{- if and $v.restore.enabled (ne (int $v.replicas) 1) -}}
{{- fail "A restore creates one member. Set replicas=1, and raise it when you turn restore.enabled off." -}}
{{- end -}}
{{- range $key, $_ := merge (dict) $v.podLabels (default dict $v.backup.podLabels) -}}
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
