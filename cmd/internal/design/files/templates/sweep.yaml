apiVersion: batch/v1
kind: CronJob
metadata:
  name: oncebox-sweep
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: 3000
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: oncebox
              image: registry.example.com/oncebox:1.0
              args: [sweep, --budget=40m]
              env:
                - name: ONCEBOX_POSTGRES_DSN
                  valueFrom:
                    secretKeyRef: {name: SYSTEM-database, key: address}
              resources:
                requests: {cpu: 50m, memory: 32Mi}
                limits: {memory: 128Mi}
              securityContext:
                runAsNonRoot: true
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
