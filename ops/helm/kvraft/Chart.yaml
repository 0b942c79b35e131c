apiVersion: v2
name: kvraft
description: A replicated key-value database in one binary
type: application
version: 0.18.0
appVersion: 0.18.0
kubeVersion: ">=1.25.0-0"
