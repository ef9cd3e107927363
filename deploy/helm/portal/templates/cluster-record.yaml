{{- $name := include "portal.name" . -}}
# The pods write the cluster's id here, and never found another cluster while it is set. The chart
# declares no data, so an upgrade keeps what they wrote.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "portal.metadata" (list . "-cluster" "member") | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "portal.metadata" (list . "" "member") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "portal.metadata" (list . "" "member") | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ printf "%s-cluster" $name | quote }}]
    verbs: [get, patch]
  # Pod 0 founds no cluster while a claim beyond the replicas may hold one.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range untilStep 1 9 1 }}
      - data-{{ $name }}-{{ . }}
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "portal.metadata" (list . "" "member") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ quote $name }}
subjects:
  {{- range list $name (include "portal.memberAccount" .) (include "portal.restoredAccount" .) | compact | uniq }}
  - kind: ServiceAccount
    name: {{ quote . }}
    namespace: {{ quote $.Release.Namespace }}
  {{- end }}
