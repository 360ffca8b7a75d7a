apiVersion: v2
name: helm-migration
description: A database migration hook that runs under a DistLock
version: 0.1.0
