{{- $backup := .Values.backup -}}
{{- $tls := .Values.tls.client -}}
{{- if and (or $backup.enabled .Values.restore.enabled) (not $backup.s3.url) (not $backup.volume.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "portal.metadata" (list . "-backup" "backup") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.volume.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ quote $backup.volume.size }}
{{- end }}
{{- if and $backup.enabled (not .Values.restore.enabled) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "portal.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  replicas: 1
  # Two processes must not write to one chain of backups.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "portal.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      {{- include "portal.podMetadata" (list . $backup "backup") | nindent 6 }}
    spec:
      {{- include "portal.pod" . | nindent 6 }}
      {{- with $backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      containers:
        - name: backup
          {{- include "portal.container" . | nindent 10 }}
          command:
            - portal
            - backup
            - {{ include "portal.backupLocation" . }}
            - {{ printf "--endpoints=%s" (include "portal.clientUrl" .) | quote }}
            - --every={{ $backup.every }}
            - --full-every={{ $backup.fullEvery }}
            - --keep={{ int $backup.keep }}
            {{- with $backup.keepFor }}
            - --keep-for={{ . }}
            {{- end }}
            {{- with include "portal.testEvery" . }}
            - --test-every={{ . }}
            {{- end }}
            - --new-cluster-from={{ include "portal.revisionBump" . }}
            - --listen-metrics=0.0.0.0:2382
            {{- if .Values.auth.secretName }}
            - --user=root
            {{- end }}
            {{- if $tls.secretName }}
            - --cacert=/run/secrets/portal/ca/ca.crt
            {{- end }}
            {{- if $tls.requireCertificate }}
            - --cert=/run/secrets/portal/client/tls.crt
            - --key=/run/secrets/portal/client/tls.key
            {{- end }}
          env:
            {{- with .Values.auth.secretName }}
            - name: PORTAL_PASSWORD
              valueFrom:
                secretKeyRef: { name: {{ quote . }}, key: {{ quote $.Values.auth.passwordKey }} }
            {{- end }}
            {{- include "portal.backupEnv" . | trim | nindent 12 }}
          envFrom: {{ include "portal.backupEnvFrom" . }}
          ports:
            - { name: metrics, containerPort: 2382 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 10
          resources: {{ toJson $backup.resources }}
          volumeMounts:
            {{- include "portal.backupMounts" . | nindent 12 }}
            {{- if $tls.secretName }}
            - { name: ca, mountPath: /run/secrets/portal/ca, readOnly: true }
            {{- end }}
            {{- if $tls.requireCertificate }}
            - { name: client, mountPath: /run/secrets/portal/client, readOnly: true }
            {{- end }}
      volumes:
        {{- include "portal.backupVolumes" . | nindent 8 }}
        {{- with $tls.secretName }}
        - name: ca
          secret:
            secretName: {{ quote . }}
            items: [{ key: ca.crt, path: ca.crt }]
        {{- end }}
        {{- if $tls.requireCertificate }}
        - name: client
          secret:
            secretName: {{ quote $backup.tlsSecretName }}
        {{- end }}
{{- if .Values.monitoring.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "portal.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "portal.selector" (list . "backup") | nindent 4 }}
  ports:
    - { name: metrics, port: 2382, targetPort: metrics }
{{- end }}
{{- end }}
