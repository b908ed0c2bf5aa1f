apiVersion: v2
name: kedge
description: Container image security platform
type: application
version: 0.28.0
appVersion: 0.28.0
