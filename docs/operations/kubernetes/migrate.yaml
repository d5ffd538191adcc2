# Migrates the schema. Wait for it before you start the services of a new release:
#
#	kubectl wait --for=condition=complete --timeout=15m job/oncebox-migrate
#
# The image contains only the command:
#
#	FROM golang:1.27 AS build
#	RUN CGO_ENABLED=0 go install github.com/oncebox/oncebox/cmd/oncebox@latest
#	FROM gcr.io/distroless/static:nonroot
#	COPY --from=build /go/bin/oncebox /oncebox
#	ENTRYPOINT ["/oncebox"]
apiVersion: batch/v1
kind: Job
metadata:
  name: oncebox-migrate
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 900
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: oncebox
          image: registry.example.com/oncebox:1.0
          args: [migrate, up]
          env:
            - name: ONCEBOX_POSTGRES_DSN # a direct connection, not one through PgBouncer
              valueFrom:
                secretKeyRef: {name: billing-database, key: direct-address}
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
