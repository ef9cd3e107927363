{{- /*
Kubernetes cannot update the pods of a cluster that has not formed, because it waits for them to be
ready. An upgrade of such a release includes this Job, which deletes the outdated pods.

It is not a hook: pre-upgrade hooks run before the template changes, and with --wait, post-upgrade
hooks run only after the pods are ready. The members cannot do the work either, because with the
feature gate MaxUnavailableStatefulSet, Kubernetes does not start even one pod of the new template.
*/ -}}
{{- $name := include "portal.name" . -}}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-cluster") -}}
{{- if and $record (or (not ($record.data).clusterId) ($record.data).forming) -}}
{{- $metadata := include "portal.metadata" (list . "-rollout" "rollout") -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-cluster]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      {{- range until 9 }}
      - {{ $name }}-{{ . }}
      {{- end }}
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-rollout
subjects:
  - kind: ServiceAccount
    name: {{ $name }}-rollout
    namespace: {{ quote .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so each revision has its own. The name has at most 63 characters.
  name: {{ $name }}-roll-{{ .Release.Revision }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "portal.labels" (list . "rollout") | nindent 4 }}
spec:
  backoffLimit: 20
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- include "portal.podMetadata" (list . dict "rollout") | nindent 6 }}
    spec:
      {{- include "portal.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-rollout
      automountServiceAccountToken: true
      restartPolicy: OnFailure
      {{- with .Values.nodeAffinity }}
      affinity:
        nodeAffinity: {{ toJson . }}
      {{- end }}
      containers:
        - name: replace-pods
          {{- include "portal.container" . | nindent 10 }}
          command: [portal, statefulset, replace-pods, --cluster-record={{ $name }}-cluster, "--", {{ quote $name }}]
          # The outdated pods may have reserved most of the nodes. A quota may require limits.
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: {{ toJson (.Values.resources).limits }}
{{- end }}
