apiVersion: v2
name: portal
description: A replicated key-value store that implements the etcd v3 API
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.25.0-0"
keywords: [etcd, key-value, raft]
