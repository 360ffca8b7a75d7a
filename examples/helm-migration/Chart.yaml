apiVersion: v2
name: helm-migration
description: A database migration hook that runs once per schema version, under a DistLock
version: 0.1.0
