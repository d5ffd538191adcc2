# A service that handles messages. It serves the probes of package health and its metrics on the
# same port:
#
#	mux.HandleFunc("/live", h.Live)
#	mux.HandleFunc("/ready", h.Ready)
#	mux.Handle("/metrics", promhttp.Handler())
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
  labels: {app: billing}
spec:
  replicas: 2
  selector:
    matchLabels: {app: billing}
  template:
    metadata:
      labels: {app: billing}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}
    spec:
      # After preStop, handlers may finish for 10 s (ShutdownGrace), subscribers wait for their acks for 25 s, and
      # Watermill's router for 30 s. Killing the process earlier causes redeliveries.
      terminationGracePeriodSeconds: 50
      containers:
        - name: billing
          image: registry.example.com/billing:1.0
          ports:
            - {name: http, containerPort: 8080}
          env:
            - name: ONCEBOX_POSTGRES_DSN
              valueFrom:
                secretKeyRef: {name: billing-database, key: address}
            - name: ONCEBOX_ANSWER_KEYS # only where answers are stored and encrypted
              valueFrom:
                secretKeyRef: {name: billing-answer-keys, key: keyset, optional: true}
          # Requests still reach a pod for some seconds after it is deleted, and SIGTERM closes its ports.
          # Before Kubernetes 1.30, write: exec: {command: [sleep, "10"]}
          lifecycle:
            preStop:
              sleep: {seconds: 10}
          # Checks the process only, not the database: restarting every process
          # during a database outage would not help.
          livenessProbe:
            httpGet: {path: /live, port: http}
            periodSeconds: 10
            failureThreshold: 6
          # Checks that the database is usable and migrated. A consumer keeps running while it is
          # not ready: the probe only holds back HTTP traffic and rollouts.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 1
          # No CPU limit: a throttled process stalls and may lose its leases.
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 256Mi}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
