apiVersion: v2
name: kedge
description: Container image security platform
type: application
version: 0.27.0
appVersion: 0.27.0
