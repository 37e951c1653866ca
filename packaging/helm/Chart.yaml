apiVersion: v2
name: tansu
description: A stateless Kafka-compatible broker backed by S3, Azure Blob Storage or PostgreSQL
type: application
# Both versions must match VersionPrefix in Directory.Build.props. A test compares them.
version: 0.11.0
appVersion: 0.11.0
# Older versions lack a Service's trafficDistribution.
kubeVersion: ">=1.31.0-0"
