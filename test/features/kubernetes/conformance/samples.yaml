# Valid objects, from which the requests are derived.
- apiVersion: apps/v1
  kind: Deployment
  metadata:
    labels: { team: shop, constructor: x }
    annotations: { example.com/note: text }
  spec:
    replicas: 2
    minReadySeconds: 3
    progressDeadlineSeconds: 300
    revisionHistoryLimit: 4
    strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 50%, maxUnavailable: 1 } }
    selector: &selector { matchLabels: { app: web } }
    template:
      metadata: { labels: { app: web, tier: front }, annotations: { checksum: abc } }
      spec:
        imagePullSecrets: [{ name: first }, { name: second }]
        nodeSelector: { disk: ssd, rack: a }
        securityContext: { runAsUser: 1000, fsGroup: 2000 }
        containers:
          - name: web
            image: nginx:1
            args: [serve, quietly]
            env: [{ name: A, value: a }, { name: B, value: b }, { name: C, value: c }, { name: D }]
            ports:
              - { name: http, containerPort: 80 }
              - { name: dns, containerPort: 53, protocol: UDP }
            resources: { requests: { cpu: 100m, memory: 64Mi }, limits: { memory: 1Gi } }
          - { name: helper, image: busybox }
        volumes: [{ name: cache, emptyDir: {} }, { name: config, configMap: { name: web } }]
- apiVersion: apps/v1
  kind: DaemonSet
  spec:
    minReadySeconds: 1
    updateStrategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 2 } }
    selector: *selector
    template:
      metadata: &labels { labels: { app: web } }
      spec:
        serviceAccountName: agent
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 20
        hostAliases: [{ ip: 192.0.2.1, hostnames: [one.test] }]
        dnsPolicy: None
        dnsConfig: { nameservers: [192.0.2.53], searches: [example.test], options: [{ name: ndots, value: "2" }] }
        securityContext:
          supplementalGroups: [5]
          fsGroupChangePolicy: OnRootMismatch
          seccompProfile: { type: RuntimeDefault }
          sysctls: [{ name: net.ipv4.tcp_syncookies, value: "1" }]
        initContainers:
          - { name: setup, image: "busybox:latest", command: [setup] }
          - { name: sidecar, image: proxy, restartPolicy: Always, startupProbe: { grpc: { port: 9000 } } }
        containers:
          - name: agent
            image: registry.test:5000/agent
            imagePullPolicy: Never
            terminationMessagePolicy: FallbackToLogsOnError
            ports: [{ containerPort: 9100, hostPort: 9100 }]
            livenessProbe:
              httpGet: { path: /live, port: 9100, scheme: HTTPS, httpHeaders: [{ name: Accept, value: text }] }
              initialDelaySeconds: 5
              terminationGracePeriodSeconds: 5
            readinessProbe: { tcpSocket: { port: 9100 }, successThreshold: 2, periodSeconds: 3 }
            lifecycle: { postStart: { exec: { command: [hello] } }, preStop: { sleep: { seconds: 5 } } }
            securityContext: { runAsGroup: 3, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
- apiVersion: apps/v1
  kind: ReplicaSet
  spec:
    replicas: 1
    selector: { matchExpressions: [{ key: app, operator: In, values: [web] }] }
    template:
      metadata: *labels
      spec:
        containers: &containers [{ name: main, image: "app:1" }]
        tolerations: [{ key: spot, operator: Equal, value: any, effect: NoExecute, tolerationSeconds: 9 }]
        topologySpreadConstraints:
          - { maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: *selector }
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
                - matchExpressions: [{ key: disk, operator: NotIn, values: [slow] }]
                - matchFields: [{ key: metadata.name, operator: In, values: [n1] }]
            preferredDuringSchedulingIgnoredDuringExecution:
              - { weight: 5, preference: { matchExpressions: [{ key: gpu, operator: Exists }] } }
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
              - { weight: 1, podAffinityTerm: { topologyKey: zone, namespaces: [default], labelSelector: *selector } }
- apiVersion: v1
  kind: ReplicationController
  spec:
    replicas: 1
    selector: { app: web }
    template:
      metadata: *labels
      spec:
        containers:
          - name: main
            image: app:1
            envFrom: [{ prefix: X, configMapRef: { name: web } }, { secretRef: { name: web, optional: true } }]
            env:
              - { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
              - { name: CPU, valueFrom: { resourceFieldRef: { resource: limits.cpu, divisor: 1m } } }
              - { name: KEY, valueFrom: { secretKeyRef: { name: web, key: key } } }
            volumeMounts: [{ name: keys, mountPath: /keys, subPath: key, readOnly: true }]
        volumes:
          - { name: keys, secret: { secretName: web, defaultMode: 256, items: [{ key: key, path: key, mode: 256 }] } }
          - { name: host, hostPath: { path: /srv, type: Directory } }
          - { name: memory, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
          - { name: claim, persistentVolumeClaim: { claimName: data } }
          - { name: share, nfs: { server: files.test, path: /share } }
          - name: all
            projected:
              sources:
                - configMap: { name: web }
                - downwardAPI: { items: [{ path: labels, fieldRef: { fieldPath: metadata.labels } }] }
- apiVersion: apps/v1
  kind: StatefulSet
  spec:
    replicas: 2
    serviceName: db
    podManagementPolicy: Parallel
    updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 1 } }
    persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain }
    selector: *selector
    template:
      metadata: *labels
      spec:
        containers: [{ name: db, image: "db:1", volumeMounts: [{ name: data, mountPath: /data }] }]
    volumeClaimTemplates:
      - metadata: { name: data }
        spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
- apiVersion: v1
  kind: Pod
  metadata: *labels
  spec:
    hostname: one
    subdomain: all
    enableServiceLinks: false
    containers: [{ name: main, image: "app:1", resources: { limits: { cpu: "1" } } }]
- apiVersion: batch/v1
  kind: Job
  spec:
    completions: 3
    parallelism: 2
    backoffLimit: 1
    completionMode: Indexed
    activeDeadlineSeconds: 100
    ttlSecondsAfterFinished: 60
    template: &once { spec: { restartPolicy: Never, containers: *containers } }
- apiVersion: batch/v1
  kind: CronJob
  spec:
    schedule: "*/5 * * * *"
    timeZone: Europe/Berlin
    concurrencyPolicy: Forbid
    suspend: true
    startingDeadlineSeconds: 30
    successfulJobsHistoryLimit: 2
    jobTemplate: { metadata: *labels, spec: { backoffLimit: 2, template: *once } }
- apiVersion: v1
  kind: Service
  spec:
    selector: { app: web, tier: front }
    sessionAffinity: ClientIP
    ports:
      - { name: http, port: 80, targetPort: http, appProtocol: http }
      - { name: dns, port: 53, protocol: UDP, targetPort: 5353 }
      - { name: admin, port: 9000 }
- apiVersion: v1
  kind: Service
  spec: { type: LoadBalancer, externalTrafficPolicy: Cluster, selector: { app: web }, ports: [{ port: 8080, nodePort: 30010 }] }
- apiVersion: v1
  kind: Service
  spec: { clusterIP: None, publishNotReadyAddresses: true, selector: { app: web }, ports: [{ port: 5432 }] }
- apiVersion: v1
  kind: Service
  spec: { type: ExternalName, externalName: db.example.test }
- apiVersion: v1
  kind: ConfigMap
  metadata:
    labels: { team: shop }
    finalizers: [example.com/a, example.com/b, example.com/c]
  immutable: false
  data: { a: one, b.conf: two, constructor: three }
  binaryData: { blob: AAEC }
- apiVersion: v1
  kind: Secret
  type: Opaque
  data: { user: YWRtaW4=, key: AAEC }
  stringData: { password: example }
- apiVersion: v1
  kind: Secret
  type: kubernetes.io/tls
  data: { tls.crt: AAEC, tls.key: AAEC }
- apiVersion: v1
  kind: PersistentVolumeClaim
  spec:
    accessModes: [ReadWriteOnce]
    storageClassName: fast
    volumeName: absent
    volumeMode: Filesystem
    resources: { requests: { storage: 1Gi } }
- apiVersion: v1
  kind: PersistentVolume
  spec:
    accessModes: [ReadWriteMany]
    capacity: { storage: 5Gi }
    storageClassName: shared
    persistentVolumeReclaimPolicy: Retain
    mountOptions: [hard]
    nfs: { server: files.test, path: /share }
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  provisioner: kubernetes.io/no-provisioner
  reclaimPolicy: Retain
  volumeBindingMode: WaitForFirstConsumer
  allowVolumeExpansion: true
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  spec:
    ingressClassName: nginx
    defaultBackend: { service: { name: web, port: { name: http } } }
    tls: [{ hosts: [shop.test], secretName: shop }]
    rules:
      - host: shop.test
        http: { paths: [{ path: /api, pathType: Prefix, backend: { service: { name: api, port: { number: 80 } } } }] }
- apiVersion: networking.k8s.io/v1
  kind: IngressClass
  spec: { controller: example.com/ingress }
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  spec:
    podSelector: *selector
    policyTypes: [Ingress, Egress]
    ingress: [{ from: [{ podSelector: *selector, namespaceSelector: {} }], ports: [{ port: http }] }]
    egress:
      - to: [{ ipBlock: { cidr: 192.0.2.0/24, except: [192.0.2.0/28] } }]
        ports: [{ protocol: UDP, port: 53, endPort: 60 }]
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  spec: { minAvailable: 50%, unhealthyPodEvictionPolicy: AlwaysAllow, selector: { matchLabels: { app: web, tier: front } } }
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  spec:
    scaleTargetRef: &target { apiVersion: apps/v1, kind: Deployment, name: web }
    minReplicas: 2
    maxReplicas: 5
    metrics: [{ type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 60 } } }]
    behavior: { scaleDown: { stabilizationWindowSeconds: 60, policies: [{ type: Pods, value: 1, periodSeconds: 30 }] } }
- apiVersion: v1
  kind: Namespace
  metadata: { labels: { team: shop, stage: test }, annotations: { note: text } }
- apiVersion: v1
  kind: ResourceQuota
  metadata: { namespace: limited }
  spec: { hard: { pods: "10", requests.cpu: "4", requests.memory: 8Gi } }
- apiVersion: v1
  kind: ServiceAccount
  automountServiceAccountToken: false
  secrets: [{ name: a }, { name: b }, { name: c }]
  imagePullSecrets: [{ name: registry }]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  rules: [{ apiGroups: [""], resources: [pods], resourceNames: [web], verbs: [get, list] }]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  rules: [{ nonResourceURLs: [/metrics], verbs: [get] }]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader }
  subjects: [{ kind: ServiceAccount, name: web }, { kind: User, name: ada, apiGroup: rbac.authorization.k8s.io }]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader }
  subjects: [{ kind: ServiceAccount, name: web, namespace: default }]
- apiVersion: scheduling.k8s.io/v1
  kind: PriorityClass
  value: 100
  description: urgent
  preemptionPolicy: Never
- apiVersion: coordination.k8s.io/v1
  kind: Lease
  spec:
    holderIdentity: web-0
    leaseDurationSeconds: 15
    leaseTransitions: 2
    acquireTime: "2030-01-01T00:00:00.000000Z"
    renewTime: "2030-01-01T00:00:02.012345Z"
