apiVersion: v2
name: quiesce
description: Locks, graceful shutdown, and Redis caches that follow MySQL
type: application
version: 0.1.0
home: https://github.com/quiescehq/quiesce
