{{- include "portal.validate" . -}}
{{- $name := include "portal.name" . -}}
{{- $tls := .Values.tls -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "portal.metadata" (list . "" "member") | nindent 2 }}
spec:
  # The pods read this number from the API, so a change to it restarts none of them.
  replicas: {{ int .Values.replicas }}
  serviceName: {{ printf "%s-headless" $name | quote }}
  # No pod becomes ready without a quorum, so the pods must not wait for each other to start.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "portal.selector" (list . "member") | nindent 6 }}
  template:
    metadata:
      {{- include "portal.podMetadata" (list . (ternary .Values.backup dict .Values.restore.enabled) "member") | nindent 6 }}
    spec:
      {{- include "portal.pod" . | nindent 6 }}
      serviceAccountName: {{ include "portal.memberAccount" . | quote }}
      automountServiceAccountToken: true
      # In a scale-down, a pod waits up to 45 s for its removal.
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      {{- $term := dict "topologyKey" .Values.antiAffinity.topologyKey "labelSelector" (dict "matchLabels" (include "portal.selector" (list . "member") | fromYaml)) }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- if eq .Values.antiAffinity.mode "hard" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
        {{- else if eq .Values.antiAffinity.mode "soft" }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $term }}
        {{- end }}
      {{- if .Values.restore.enabled }}
      initContainers:
        - name: restore
          {{- include "portal.container" . | nindent 10 }}
          command:
            {{- include "portal.restoreCommand" . | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
            {{- include "portal.backupEnv" . | trim | nindent 12 }}
          envFrom: {{ include "portal.backupEnvFrom" . }}
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/portal
            {{- include "portal.backupMounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: portal
          {{- include "portal.container" . | nindent 10 }}
          command:
            - portal
            - statefulset
            - start
            - --cluster-record={{ $name }}-cluster
            - --volume-claim-template=data
            {{- if .Values.auth.secretName }}
            - --root-password-file=/run/secrets/portal/auth/password
            {{- end }}
            - "--"
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/portal/data
            - --log-format=json
            - --listen-client-urls={{ include "portal.clientScheme" . }}://0.0.0.0:2379
            - --listen-peer-urls={{ include "portal.peerScheme" . }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - {{ printf "--advertise-client-urls=%s://%s:2379" (include "portal.clientScheme" .) (include "portal.podHost" .) | quote }}
            - {{ printf "--initial-advertise-peer-urls=%s" (include "portal.peerUrl" .) | quote }}
            {{- if $tls.client.secretName }}
            - --cert-file=/run/secrets/portal/client/tls.crt
            - --key-file=/run/secrets/portal/client/tls.key
            {{- end }}
            {{- if $tls.client.requireCertificate }}
            - --trusted-ca-file=/run/secrets/portal/client/ca.crt
            - --client-cert-auth
            {{- end }}
            {{- if $tls.peer.secretName }}
            - --peer-cert-file=/run/secrets/portal/peer/tls.crt
            - --peer-key-file=/run/secrets/portal/peer/tls.key
            - --peer-trusted-ca-file=/run/secrets/portal/peer/ca.crt
            - --peer-client-cert-auth
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ include "portal.literal" . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: native, containerPort: 2378 }
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # A pod is live as soon as it listens, also while it waits for a quorum or a snapshot.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/portal
            {{- range $kind, $settings := dict "auth" .Values.auth "client" $tls.client "peer" $tls.peer }}
            {{- if $settings.secretName }}
            - name: {{ $kind }}
              mountPath: /run/secrets/portal/{{ $kind }}
              readOnly: true
            {{- end }}
            {{- end }}
      volumes:
        {{- with .Values.auth.secretName }}
        - name: auth
          secret:
            secretName: {{ quote . }}
            items: [{ key: {{ quote $.Values.auth.passwordKey }}, path: password }]
        {{- end }}
        {{- range $kind, $settings := $tls }}
        {{- with $settings.secretName }}
        - name: {{ $kind }}
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- end }}
        {{- if .Values.restore.enabled }}
        {{- include "portal.backupVolumes" . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
