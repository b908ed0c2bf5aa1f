apiVersion: v2
name: kedge
description: Container image security platform
type: application
version: 0.19.0
appVersion: 0.19.0
