apiVersion: v1
kind: Service
metadata:
  {{- include "portal.metadata" (list . "" "member") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "portal.selector" (list . "member") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: native, port: 2378, targetPort: native }
---
apiVersion: v1
kind: Service
metadata:
  {{- include "portal.metadata" (list . "-headless" "member") | nindent 2 }}
spec:
  clusterIP: None
  # Pods must find each other before they are ready, and while they terminate.
  publishNotReadyAddresses: true
  selector:
    {{- include "portal.selector" (list . "member") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
