# PostgreSQL with a synchronous standby. Clients connect to db:5432.
# It needs the Secret `db`: see docs/how-to/high-availability.md.
apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  # Patroni puts this label on the primary. From Patroni 4 on, its value is `primary`.
  selector: { app: db, role: master }
  ports: [{ port: 5432 }]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: db
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: db
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: db
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: db }
subjects: [{ kind: ServiceAccount, name: db }]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: db-patroni
data:
  patroni.yaml: |
    scope: db
    kubernetes:
      labels: {app: db}
      use_endpoints: false
    restapi:
      listen: 0.0.0.0:8008
    postgresql:
      listen: 0.0.0.0:5432
      data_dir: /data/postgres
      pgpass: /tmp/pgpass
      use_unix_socket: true
      basebackup: {checkpoint: fast}
      pg_hba:
        - local all all peer
        - host all all all scram-sha-256
        - host replication replicator all scram-sha-256
    # Read only once. Later, change `dcs` with `patronictl edit-config`.
    bootstrap:
      initdb: [data-checksums, encoding: UTF8]
      dcs:
        ttl: 30
        loop_wait: 5
        retry_timeout: 10
        synchronous_mode: true
        synchronous_mode_strict: false
        postgresql:
          use_pg_rewind: true
          parameters:
            # A standby that stays away must not fill the primary's disk.
            max_slot_wal_keep_size: 4GB
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: db
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: db }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  replicas: 2
  # Either pod may have the newest data, so neither waits for the other.
  podManagementPolicy: Parallel
  # During an update, a standby gets time to become synchronous again.
  minReadySeconds: 30
  selector:
    matchLabels: { app: db }
  template:
    metadata:
      labels: { app: db, cluster-name: db }
    spec:
      serviceAccountName: db
      securityContext:
        runAsUser: 999
        fsGroup: 999
        # PostgreSQL refuses a data directory that its group can write to.
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: db }
      containers:
        - name: postgres
          image: localhost/patroni:3
          command: [patroni, /config/patroni.yaml]
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: PATRONI_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: PATRONI_KUBERNETES_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$(POD_IP):5432" }
            - { name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$(POD_IP):8008" }
            - { name: PATRONI_SUPERUSER_USERNAME, value: postgres }
            - name: PATRONI_SUPERUSER_PASSWORD
              valueFrom: { secretKeyRef: { name: db, key: postgres } }
            - { name: PATRONI_REPLICATION_USERNAME, value: replicator }
            - name: PATRONI_REPLICATION_PASSWORD
              valueFrom: { secretKeyRef: { name: db, key: patroni } }
            - { name: PATRONI_RESTAPI_USERNAME, value: patroni }
            - name: PATRONI_RESTAPI_PASSWORD
              valueFrom: { secretKeyRef: { name: db, key: patroni } }
            - { name: PATRONICTL_CONFIG_FILE, value: /config/patroni.yaml }
          ports: [{ containerPort: 5432 }, { containerPort: 8008 }]
          # A former primary returns with its label. This keeps clients away while it recovers.
          readinessProbe:
            httpGet: { path: /readiness, port: 8008 }
            periodSeconds: 3
            timeoutSeconds: 3
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /config }
      volumes:
        - name: config
          configMap: { name: db-patroni }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
