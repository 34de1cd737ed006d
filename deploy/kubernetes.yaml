# Two nodes of the standalone server, with PostgreSQL as their broker. README.md says how to create the secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: wingbeat
spec:
  replicas: 2
  strategy:
    # A new node is ready before an old one stops, so that clients find a node and nobody is reported offline.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app.kubernetes.io/name: wingbeat }
  template:
    metadata:
      labels: { app.kubernetes.io/name: wingbeat }
    spec:
      # The pause before SIGTERM takes 5 s, WINGBEAT_DRAIN_TIME 20 s, and the server ends within 3 s more.
      terminationGracePeriodSeconds: 35
      automountServiceAccountToken: false
      enableServiceLinks: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: wingbeat }
      containers:
        - name: wingbeat
          # Build the image with the Dockerfile of this repository, and push it to your registry.
          image: registry.example.com/wingbeat:VERSION
          # Behind an ingress, add --trusted-proxy with its network, so that limits apply to the clients' own addresses.
          args: [serve, --metrics, "[::]:9464"]
          env:
            - { name: WINGBEAT_LISTEN, value: "[::]:4000" }
            - { name: WINGBEAT_API_LISTEN, value: "[::]:4001" }
            - { name: WINGBEAT_LOG_FORMAT, value: json }
            # A node that stops sends its clients to the others over this time. Remove it if you run only one replica.
            - { name: WINGBEAT_DRAIN_TIME, value: 20s }
            # Without a CPU limit, the default is a worker for each core of the machine.
            - { name: WINGBEAT_THREADS, value: "2" }
            # Each user has an inbox that keeps missed messages. Separate further patterns with spaces.
            - { name: WINGBEAT_ALLOW, value: "inbox:{sub}" }
            - { name: WINGBEAT_HISTORY, value: "inbox:*" }
            - name: WINGBEAT_JWT_SECRET
              valueFrom:
                secretKeyRef: { name: wingbeat, key: WINGBEAT_JWT_SECRET }
            - name: WINGBEAT_API_KEY
              valueFrom:
                secretKeyRef: { name: wingbeat, key: WINGBEAT_API_KEY }
            - name: WINGBEAT_POSTGRES
              valueFrom:
                secretKeyRef: { name: wingbeat, key: WINGBEAT_POSTGRES }
          ports:
            - { name: clients, containerPort: 4000 }
            - { name: api, containerPort: 4001 }
            - { name: metrics, containerPort: 9464 }
          # The probes use the port of the metrics. No worker serves it, and it has no connection limit.
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
          lifecycle:
            # Kubernetes still sends new connections to a pod for a moment after it has begun to stop it.
            preStop:
              sleep: { seconds: 5 }
          # The server divides the memory limit among clients, input, output and queues, and refuses new clients when it is
          # full. With a broker, a history keeps its 64 MiB: below 512Mi, give it a smaller size in WINGBEAT_HISTORY.
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
---
# Point your ingress at this service.
apiVersion: v1
kind: Service
metadata:
  name: wingbeat
spec:
  selector: { app.kubernetes.io/name: wingbeat }
  # All requests of a long-poll client must reach the same node. An ingress needs its own setting for sticky sessions.
  sessionAffinity: ClientIP
  ports:
    - { name: clients, port: 80, targetPort: clients }
---
# Your backend calls http://wingbeat-api/api. Keep this service inside the cluster.
apiVersion: v1
kind: Service
metadata:
  name: wingbeat-api
spec:
  selector: { app.kubernetes.io/name: wingbeat }
  ports:
    - { name: api, port: 80, targetPort: api }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: wingbeat
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: wingbeat }
