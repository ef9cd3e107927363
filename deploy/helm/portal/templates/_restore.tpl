{{- define "portal.restoreCommand" -}}
- portal
- restore
- {{ include "portal.backupLocation" . }}
{{- with .Values.restore.to }}
- {{ print "--to=" (kindIs "string" . | ternary . (int64 .)) | quote }}
{{- end }}
{{- with .Values.restore.chain }}
- {{ include "portal.literal" (print "--chain=" .) }}
{{- end }}
- --skip-if-restored
- --temp-dir=/var/lib/portal-tmp
- --name=$(POD_NAME)
- --data-dir=/var/lib/portal/data
- {{ printf "--initial-advertise-peer-urls=%s" (include "portal.peerUrl" .) | quote }}
# A new token gives the cluster a new id, which keeps the old cluster's volumes out.
- --initial-cluster-token=$(POD_UID)
- --bump-revision={{ include "portal.revisionBump" . }}
- --mark-compacted
{{- end -}}

{{/*
The members' service account. A restoring pod takes the backup pod's. If none is named, that is
"default", which matters only if the credentials for S3 come from it.
*/}}
{{- define "portal.memberAccount" -}}
{{- $backup := .Values.backup -}}
{{- $needsIdentity := and $backup.s3.url (not $backup.s3.secretName) -}}
{{- if and .Values.restore.enabled (or $backup.serviceAccountName $needsIdentity) -}}
{{ default "default" $backup.serviceAccountName }}
{{- else -}}
{{ include "portal.name" . }}
{{- end -}}
{{- end -}}

{{/*
The account under which a restored pod 0 may still run. Kubernetes updates that pod last, after it
has added the other members, so taking its role away would block the update. A renderer without
access to Kubernetes, such as `helm template`, has to assume that the pod exists.
*/}}
{{- define "portal.restoredAccount" -}}
{{- $name := include "portal.name" . -}}
{{- $namespace := .Release.Namespace -}}
{{- $binding := lookup "rbac.authorization.k8s.io/v1" "RoleBinding" $namespace $name -}}
{{- if gt (len (default list $binding.subjects)) 1 -}}
{{- $account := dig "spec" "serviceAccountName" "" (lookup "v1" "Pod" $namespace (print $name "-0")) -}}
{{- range $binding.subjects }}{{ if eq .name $account }}{{ $account }}{{ end }}{{ end -}}
{{- else if not (lookup "v1" "ServiceAccount" $namespace "default") -}}
{{ .Values.backup.serviceAccountName }}
{{- end -}}
{{- end -}}

{{/* A restore never replaces data, so this upgrade would only shrink the cluster and stop it. */}}
{{- define "portal.refuseRestoreOverCluster" -}}
{{- $name := include "portal.name" . -}}
{{- with dig "data" "clusterId" "" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-cluster")) -}}
{{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name -}}
{{- $commands := list -}}
{{- range dig "spec" "template" "spec" "initContainers" list $live }}{{ $commands = append $commands .command }}{{ end -}}
{{- if not (has (include "portal.restoreCommand" $ | fromYamlArray) $commands) -}}
{{- fail (printf "Cannot restore: this release already has the cluster %s. To keep it, set restore.enabled=false. To replace it, uninstall the release and delete the claims data-%s-* first." . $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
