# Three Dunlin nodes. docs/kubernetes.md has the steps: set the image, create the secret "dunlin", apply this file.
apiVersion: v1
kind: Service # for clients: the pods that are ready
metadata:
  name: dunlin
  labels: {app.kubernetes.io/name: dunlin}
spec:
  selector: {app.kubernetes.io/name: dunlin, serves-clients: "true"}
  ports:
    - {name: http, port: 8000, targetPort: http}
---
apiVersion: v1
kind: Service # for nodes: a name for each pod
metadata:
  name: dunlin-peers
  labels: {app.kubernetes.io/name: dunlin}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no founder is ready before it has found the others
  selector: {app.kubernetes.io/name: dunlin}
  ports:
    - {name: rpc, port: 8100, targetPort: rpc}
    - {name: gossip, port: 8200, targetPort: gossip}
    - {name: gossip-udp, port: 8200, targetPort: gossip-udp, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dunlin
  labels: {app.kubernetes.io/name: dunlin}
spec:
  maxUnavailable: 1 # two of each key's three replicas remain
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: dunlin}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dunlin
  labels: {app.kubernetes.io/name: dunlin}
spec:
  replicas: 3 # before you lower this, run "dunlin leave" for each pod that will go
  serviceName: dunlin-peers
  podManagementPolicy: Parallel # the founders wait for each other
  # With Parallel, a RollingUpdate stops a pod even while another is down. Run the script "roll" after you change the template.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 10 # roll waits at least so long after a new pod is ready
  selector:
    matchLabels: {app.kubernetes.io/name: dunlin}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dunlin
        serves-clients: "true" # remove it from a pod that is about to leave the cluster
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would set variables such as DUNLIN_PORT
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # ScheduleAnyway also runs on clusters with few machines or without zones. DoNotSchedule enforces the spread.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: dunlin}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: dunlin}
      containers:
        - name: dunlin
          image: registry.invalid/dunlin:VERSION # the image that you have pushed; give each build a tag of its own
          imagePullPolicy: IfNotPresent
          command: [/dunlin, serve]
          env:
            - name: DUNLIN_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Not the pod's name in DNS: after a restart, that has the old address for a while.
            - name: DUNLIN_ADVERTISE
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            # Kubernetes 1.35 copies this label from the machine to the pod. Without it, the node has no zone.
            - name: DUNLIN_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            # The three founders, and any pod. This stays the same for any number of replicas from 3 up.
            - name: DUNLIN_SEEDS
              value: dunlin-0@dunlin-0.dunlin-peers:8200,dunlin-1@dunlin-1.dunlin-peers:8200,dunlin-2@dunlin-2.dunlin-peers:8200,dunlin-peers:8200
            - {name: DUNLIN_DATA, value: /data}
            - {name: DUNLIN_SECRET_FILE, value: /keys/secret}
            - {name: DUNLIN_ACCESS, value: required}
            - {name: DUNLIN_LOG_FORMAT, value: json}
          ports:
            - {name: http, containerPort: 8000}
            - {name: rpc, containerPort: 8100}
            - {name: gossip, containerPort: 8200}
            - {name: gossip-udp, containerPort: 8200, protocol: UDP}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              sleep: {seconds: 5} # the service sends requests to a stopping pod for a moment
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: keys, mountPath: /keys, readOnly: true}
      volumes:
        - name: keys
          secret:
            secretName: dunlin
            defaultMode: 288 # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
