import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { defaultReplication } from "../../../src/model/spec/storage/protection-spec.ts";
import type { CommandOf } from "../../../src/model/state/apply-result.ts";
import { minClusterVersion } from "../../../src/model/state/fsm/upgrade-path.ts";
import {
  type ClusterState,
  type Command,
  maxClusterVersion,
  scalingVersion,
} from "../../../src/model/state/index.ts";
import { findObject, recordsOf } from "../../../src/model/state/objects/stored-object.ts";
import { releasesOf } from "../../../src/model/state/releases/release.ts";
import { groupForVolume } from "../../../src/model/state/replication/groups.ts";
import {
  recordResultFailure,
  recordRunFailure,
  recordStop,
} from "../../../src/model/state/stored-reasons.ts";
import { clusterNode, serviceSpec, task, template } from "../../builders.ts";
import { objectFields } from "./objects/builders.ts";

const namespace = "all";
const [web, db, job, scaled] = [
  serviceKey(namespace, "web"),
  serviceKey(namespace, "db"),
  serviceKey(namespace, "job"),
  serviceKey(namespace, "scaled"),
];
const [first, second, idle] = [nodeId("spare1"), nodeId("spare2"), nodeId("spare3")];
const nowMs = 1_000_000;
const volume = "all_data";
const value = { kind: "secret", name: "all_key" } as const;
const staging = { kind: "Namespace", namespace: "", name: "all-staging" };
const writer = task({ id: taskId("writer"), service: db, nodeId: first });
const outdated = task({ id: taskId("outdated"), service: web, revision: 2, nodeId: second });
const moved = task({
  ...outdated,
  id: taskId("moved"),
  nodeId: first,
  replaces: outdated.id,
  isMove: true,
});
const attempt = task({ id: taskId("attempt"), service: job, nodeId: second, run: 1 });
const exited = {
  reason: "exited",
  message: "The container exited (exit code 3).",
  details: { exitCode: 3 },
} as const;
const times = { windowMs: 1_000, cooldownMs: 3_000, idleMs: 4_000, holdMs: 30_000 };
const resources = { cpuMillis: 1_000, memoryBytes: 0 };

/** One service of each kind that the commands need. */
export function specsIn(namespace: string): readonly ServiceSpec[] {
  const one = { namespace, mode: { kind: "replicated", replicas: 1 } } as const;
  const mounts = [
    { kind: "volume", source: `${namespace}_data`, target: "/var/lib/mysql", readOnly: false },
  ] as const;
  return [
    serviceSpec(one),
    serviceSpec({ ...one, name: "db", template: template({ mounts: [...mounts] }) }),
    serviceSpec({
      ...one,
      name: "scaled",
      autoscale: { min: 1, max: 3, concurrency: 20, ...times },
    }),
    serviceSpec({
      namespace,
      name: "job",
      mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
      schedule: { cron: "0 0 1 1 *", timezone: "UTC", overlap: "forbid", isSuspended: false },
    }),
  ];
}

type Script = {
  readonly [Kind in Command["kind"]]: (
    state: ClusterState,
    latest: () => ClusterState,
  ) => Iterable<Omit<CommandOf<Kind>, "kind"> | CommandOf<"put_services">>;
};

/**
 * Commands of every kind, in an order in which all are accepted. The type demands a row for a new
 * kind, which puts it into the log of its release, the cluster simulation and the bystander test.
 */
const script: Script = {
  bootstrap: () => [{ clusterId: "c1", node: clusterNode("n1"), rules: minClusterVersion }],
  raise_rules: () => [{ rules: maxClusterVersion }],
  set_max_voters: () => [{ maxVoters: 3 }],
  update_cluster_backup: () => {
    const spec = {
      repository: "/mnt/backups",
      secret: "key",
      cron: "@daily",
      timezone: "UTC",
      keepMs: 86_400_000,
    };
    const status = {
      lineage: "c",
      cluster: "c",
      repository: spec.repository,
      sinceMs: 1,
      index: 1,
    };
    return [
      { change: { kind: "restore", from: { cluster: "old", id: "0a1b2c3d", untilMs: 1 }, spec } },
      { change: { kind: "resume" } },
      { change: { kind: "cover", isOn: true, rules: [{ name: "/srv/media", stops: true }] } },
      { change: { kind: "cover", rules: [{ name: "/srv/cache", acceptsLive: true }] } },
      { change: { kind: "request" } },
      { change: { kind: "record", status } },
      { change: { kind: "configure", data: { isOn: false }, resetsData: true } },
      { change: { kind: "configure" } },
    ];
  },
  put_automation: () => [
    { record: { kind: "routeClass", name: "internal", spec: { allow: ["10.0.0.0/8"] } } },
    {
      record: {
        kind: "trustRule",
        name: "ops",
        spec: {
          issuer: "https://id.test",
          clientId: "skein",
          claims: [{ name: "groups", value: "ops" }],
          role: "deploy",
          namespaces: [namespace],
          ttlMs: 3_600_000,
        },
      },
    },
    {
      record: {
        kind: "settings",
        name: "cluster",
        spec: { trustedProxy: "192.0.2.10", dnsHook: "/etc/skein/dns-hook" },
        status: { adoptedFrom: { trustedProxy: ["n1"] } },
      },
    },
    {
      record: {
        kind: "ageKey",
        name: "cluster",
        spec: {},
        credentials: { key: "a2V5", box: "Ym94" },
      },
      expectedVersion: 0,
    },
    {
      record: {
        kind: "imageUpdates",
        name: "shop",
        spec: {},
        status: {
          checkedAtMs: 1,
          tags: [
            {
              tag: "web:1",
              checkedAtMs: 1,
              latest: { digest: "sha256:b", content: "b", outdated: ["sha256:a"], current: [] },
              failed: ["b"],
            },
          ],
        },
      },
    },
    { record: { kind: "ageKey", name: "cluster-2", spec: { serial: 2 } }, expectedVersion: 0 },
    {
      record: {
        kind: "publicAddress",
        name: "cluster",
        spec: {
          address: "192.0.2.100",
          constraints: [{ key: "node.labels.edge", operator: "==", value: "true" }],
        },
      },
    },
    {
      record: {
        kind: "nodeHook",
        name: "cluster",
        spec: {
          hook: { command: ["hook"] },
          maxNodes: 1,
          addAfterMs: 1_000,
          removeAfterMs: 1_000,
          joinTimeoutMs: 1_000,
        },
        status: {
          request: {
            // The nodes that join with this token get a `requestId`.
            id: "all",
            sealedToken: { key: "a2V5", box: "Ym94" },
            shortage: { ...resources, tasks: 1, largest: resources, services: [web] },
            expiresAtMs: 2 ** 50,
            isDelivered: true,
          },
        },
      },
    },
  ],
  remove_automation: () => [{ record: { kind: "ageKey", name: "cluster" } }],
  set_limits: () => [{ limits: { namespaceBytes: 2 ** 26, streams: 500 } }],
  name_cluster: () => [{ name: "staging" }],
  put_token: () => [
    {
      token: {
        id: "all",
        role: "node",
        secretHash: "a".repeat(64),
        expiresAtMs: 2 ** 50,
        createdAtMs: 0,
      },
    },
  ],
  admit_node: () =>
    [first, second, idle].map((id) => ({ node: clusterNode(id), tokenId: "all", nowMs })),
  revoke_token: () => [{ tokenId: "all" }],
  label_node: () => [{ nodeId: first, labels: { disk: "ssd" } }],
  set_quota: () => [{ namespace, quota: { tasks: 20 } }],
  put_value: () => [
    { value, version: 1, body: { kind: "sealed", key: "a2V5", box: "Ym94" }, nowMs },
  ],
  record_key_holders: () => [{ nodes: [first, second] }],
  // No retirement, which revokes the tokens of bystanders.
  *rotate_key(_state, latest) {
    const root = (generation: number) => ({
      generation,
      clusterPublicKey: `key${generation}`,
      caPem: "ca",
    });
    const version = () => ({ basedOn: latest().keyring?.version ?? 0 });
    yield { step: { kind: "start", first: root(0), nowMs } };
    yield { step: { kind: "add", ...version(), root: root(1), holder: first } };
    yield { step: { kind: "consent", ids: [idle] } };
    yield { step: { kind: "activate", ...version() } };
    yield {
      step: { kind: "reseal", ...version(), keys: [{ ...value, key: "a2V5", resealed: "bmV3" }] },
    };
  },
  put_object: () => [
    { object: objectFields(staging), record: { type: "namespace" }, basedOn: 0, nowMs },
    {
      object: objectFields({ kind: "Secret", namespace: staging.name, name: "web" }),
      record: { type: "values", keys: ["a"], content: "Ym94", sealedKey: "a2V5" },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "ServiceAccount", namespace: staging.name, name: "web" }),
      record: { type: "account", mountsToken: false, pullSecrets: ["web"] },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "Role", namespace: staging.name, name: "web" }),
      record: { type: "role", rules: [{ verbs: ["get"], groups: [""], resources: ["pods"] }] },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "RoleBinding", namespace: staging.name, name: "web" }),
      record: { type: "binding", role: { kind: "Role", name: "web" }, users: ["a"], groups: [] },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "Service", namespace: staging.name, name: "web" }),
      record: {
        type: "frontend",
        selector: { app: "web" },
        ports: [
          { protocol: "tcp", port: 88, target: "http", nodePort: 0, publication: "requested" },
        ],
        formerRoutes: [{ name: "old.test/", published: 88, target: 8080 }],
      },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "Gateway", namespace: staging.name, name: "edge" }),
      record: {
        type: "gateway",
        listeners: [{ name: "https", port: 443, host: "", tls: {}, namespaces: [] }],
      },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "Ingress", namespace: staging.name, name: "web" }),
      record: {
        type: "route",
        heldBackends: [{ name: "web", port: 80 }],
        rules: [
          { host: "staging.test", path: "/", targets: [{ backend: { name: "web", port: 88 } }] },
          {
            host: "staging.test",
            path: "/api",
            targets: [
              {
                backend: { name: "web", port: 88 },
                options: {
                  cors: {
                    origins: ["https://*.staging.test"],
                    methods: "GET, PUT",
                    headers: "Authorization",
                    exposedHeaders: "ETag",
                    allowsCredentials: true,
                    maxAgeMs: 600_000,
                  },
                },
              },
            ],
          },
        ],
      },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({ kind: "NetworkPolicy", namespace: staging.name, name: "web" }),
      record: { type: "policy", selector: [], ingress: [{ peers: [{ cidrs: ["10.0.0.0/8"] }] }] },
      basedOn: 0,
      nowMs,
    },
    {
      object: objectFields({
        kind: "PersistentVolumeClaim",
        namespace: staging.name,
        name: "data",
      }),
      record: { type: "claim", bytes: 1, accessModes: ["ReadWriteOnce"] },
      basedOn: 0,
      nowMs,
    },
    ...Object.entries({
      share: { memoryPercent: 80 },
      amount: { memoryBytes: 2 ** 28, cpuMillis: 500 },
    }).map(([name, memory]) => ({
      object: objectFields({ kind: "HorizontalPodAutoscaler", namespace: staging.name, name }),
      record: {
        type: "scaling" as const,
        target: { kind: "Deployment", name },
        autoscale: { min: 1, max: 3, ...memory, ...times },
      },
      basedOn: 0,
      nowMs,
    })),
  ],
  record_inspections: (state) => [
    {
      inspections: [...recordsOf(state, "route").values()].map(
        ({ kind, namespace, name, version }) => ({
          object: { kind, namespace, name },
          basedOn: version,
          problems: ["spec.tls: names no host of a rule"],
          classes: ["internal"],
        }),
      ),
    },
  ],
  mark_volume: (state) =>
    [...recordsOf(state, "volume").values()].map(({ name, uid }) => ({
      name,
      uid,
      nodeId: first,
      event: "used",
    })),
  delete_object: (state) => [
    { object: staging, basedOn: findObject(state, staging)?.version ?? 0, nowMs },
  ],
  set_owners: () => [
    { owners: [{ kind: "network", name: "edge", namespace }] },
    {
      owners: [{ kind: "port", name: "9100/tcp", namespace: null, isExplicit: true }],
      restrictedNamespaces: [namespace],
    },
  ],
  release_owner: () => [{ resource: { kind: "network", name: "edge" } }],
  put_https: () => [{ shared: { issuer: "local" } }],
  put_hosts: () => [{ changes: [{ host: "all.test", seen: 0, record: { isRenewalAsked: true } }] }],
  record_alerts: () => {
    const record = {
      id: "service/old/db:crash_loop",
      severity: "broken",
      reason: "crash_loop",
      object: "service/old/db",
      namespace: "old",
      tasks: 1,
      sinceMs: 1,
      cause: "Its task keeps exiting.",
      remedy: "Fix it.",
      actions: [],
      recovery: { revision: 1, stableMs: 10_000 },
      recordedAtMs: 2,
    } as const;
    return [
      { put: [record, { ...record, id: "other" }], remove: [] },
      { put: [], remove: ["other"] },
    ];
  },
  note_deed: () => [
    {
      id: "d1",
      deed: { action: "exec", object: { kind: "task", name: "web.1" }, details: [] },
      by: { node: "n1" },
      nowMs,
    },
  ],
  put_services: () => [
    { specs: [serviceSpec({ namespace, template: template({ image: "web:0" }) })], nowMs },
    { specs: specsIn(namespace), nowMs },
  ],
  update_tasks: () => {
    const nothing = { basedOn: {}, create: [], stop: [], forget: [], rollouts: [] };
    const run = {
      number: 1,
      trigger: "manual",
      revision: 1,
      startedAtMs: nowMs,
      state: "active",
      message: "",
    } as const;
    const result = {
      outcome: "failed",
      ...recordResultFailure(exited),
      atMs: nowMs,
    } as const;
    const end = {
      kind: "end",
      number: 1,
      state: "failed",
      atMs: nowMs,
      message: `task 1 failed once: ${exited.message}`,
      ...recordRunFailure(exited),
    } as const;
    const stop = recordStop({ code: "failed" }, { failure: exited, leavesVolumes: true });
    return [
      { ...nothing, create: [writer, outdated] },
      { ...nothing, create: [moved] },
      { ...nothing, runs: [{ service: job, change: { kind: "start", run } }] },
      { ...nothing, create: [attempt] },
      {
        ...nothing,
        stop: [{ id: attempt.id, ...stop }],
        results: [{ id: attempt.id, result }],
        runs: [{ service: job, change: end }],
      },
    ];
  },
  steer_service: () => [{ service: web, action: "restart", nowMs }],
  steer_rollout: () => [
    { service: web, action: "pause", nowMs },
    { service: web, action: "resume", nowMs },
  ],
  roll_back_service: () => [{ service: web, revision: 1, force: true, nowMs }],
  scale_service: () => [{ service: web, replicas: 2, nowMs }],
  autoscale_service: ({ services }) => {
    const service = services.get(scaled);
    return [
      {
        service: scaled,
        basedOn: service ? scalingVersion(service) : 0,
        replicas: 2,
        reason: "Load.",
      },
    ];
  },
  trigger_job: () => [{ service: job, nowMs }],
  cancel_runs: () => [{ service: job, nowMs }],
  delete_run: () => [{ service: job, run: 2, nowMs }],
  edit_pod: ({ tasks }) => [
    {
      service: db,
      taskId: writer.id,
      labels: { role: "primary", canary: null },
      annotations: { status: "running" },
      basedOn: tasks.get(writer.id)?.createdAtIndex ?? 0,
    },
  ],
  stop_task: () => [{ service: web, taskId: outdated.id, ready: [], graceMs: 1_000, nowMs }],
  cordon_node: () => [{ nodeId: second, isCordoned: true }],
  announce_shutdown: () => [
    { nodeId: second, phase: "moving", sinceMs: nowMs },
    { nodeId: second, phase: "stopping", sinceMs: nowMs },
  ],
  end_shutdown: () => [{ nodeId: second, sinceMs: nowMs, cause: "returned" }],
  extend_leases: () => [{ nodeId: second, durationMs: 60_000 }],
  end_lease_extension: ({ nodes }) => [
    { nodeId: second, id: nodes.get(second)?.leaseExtension?.id ?? 0 },
  ],
  record_lease: () => [{ taskId: writer.id }],
  suspend_schedule: () => [{ service: job, isSuspended: true, nowMs }],
  bind_volume: () => [{ taskId: writer.id, volume }],
  claim_storage: () => [{ taskId: writer.id, claims: [{ name: volume, hasData: true }] }],
  record_backup: ({ clusterId: cluster }) => [
    {
      name: volume,
      nodeId: first,
      status: { lineage: "a1", cluster, repository: "/mnt/backup", sinceMs: nowMs },
    },
  ],
  record_restore_point: ({ index, services }) => {
    const attempt = { image: services.get(db)?.spec.template.image ?? "", index };
    const results = [
      { ...attempt, error: "The bucket is full." },
      { ...attempt, kind: "backup", id: "a1", atMs: nowMs },
      { expired: "a1" },
    ] as const;
    return results.map((result) => ({ name: volume, nodeId: first, result }));
  },
  *record_release_data({ services }, latest) {
    const { spec } = services.get(db) ?? { spec: serviceSpec() };
    const specs = [{ ...spec, template: { ...spec.template, image: "mariadb:12" } }];
    yield { kind: "put_services", specs, nowMs };
    const id = "p1";
    const data = [{ volume, nodeId: first, service: db, slot: 1, kind: "copy", id }] as const;
    const changes = [
      { step: "begin", id },
      { step: "failed", id, error: "The disk is full." },
      { step: "staged", id },
      { step: "saved", id, atMs: nowMs, data, unsaved: [], isIdle: true },
      { step: "witness", nodeId: first, effect: "ran" },
      { step: "not_returned", error: "The copy is gone." },
    ] as const;
    const releaseIndex = releasesOf(latest(), namespace).at(-1)?.index ?? 0;
    for (const change of changes) yield { namespace, releaseIndex, change };
  },
  drop_restore_point: () => [{ namespace, id: "p1" }],
  mark_storage: () => [{ name: volume, nodeId: first, isMissing: true }],
  mark_read_path: () =>
    (["present", "missing", "abandoned"] as const).map((status) => ({
      name: "/srv/media",
      nodeId: first,
      status,
      identity: "1",
    })),
  reset_storage: () => [{ name: volume, nodes: [first] }],
  adopt_storage: () => [
    { name: volume, nodeId: first },
    { name: "/srv/all", nodeId: first, isSingle: true, isFromCompose: true },
  ],
  alias_storage: () => [{ namespace: "all", path: "./data", name: "/srv/all" }],
  restore_storage: ({ storage }) => {
    const record = storage?.get(volume);
    const protection = { replication: defaultReplication };
    return [{ records: record ? [{ ...record, name: "all_restored", protection }] : [] }];
  },
  unprotect_storage: () => [{ name: "all_restored" }],
  lock_volumes: () => [
    {
      lock: {
        id: "l1",
        holder: first,
        volumes: [volume],
        nodes: [first, second],
        purpose: "copied",
      },
    },
  ],
  unlock_volumes: () => [{ id: "l1", home: second }],
  record_restore: () => {
    const data = { slot: 1, id: "1-1", atMs: 0, hadData: true } as const;
    const restore = {
      id: "r1",
      attempt: 1,
      keepMs: 1,
      data: [{ ...data, volume, node: "spare2", service: db, source: volume }],
      databases: [{ key: db }],
      clients: [{ key: scaled }, { key: job }],
      migrations: [],
    };
    return [
      { restore: { ...restore, phase: "downloading" }, nowMs },
      { restore: { ...restore, phase: "replacing" }, nowMs },
      { restore: { ...restore, phase: "ending" }, nowMs },
      { restore: { ...restore, phase: "ending" }, hasEnded: true, nowMs },
    ];
  },
  drop_replaced_data: () => [
    { id: "r1", volume, node: "spare2" },
    { id: "r1", volume, node: "spare2", isDeleted: true },
  ],
  create_volume_group: () => [
    { namespace, volumes: [volume], policy: defaultReplication, primary: second },
  ],
  update_volume_group: (state) => {
    const { id: group = "", operation: { id: operation = 0 } = {} } =
      groupForVolume(state, volume) ?? {};
    const snapshot = { epoch: 0, sequence: 1, atMs: nowMs };
    const configuration = { policy: defaultReplication, standbys: [first], leaseMs: 25_000 };
    return [
      { group, epoch: 0, change: { kind: "stop", operation } },
      { group, epoch: 0, change: { kind: "promote", operation, node: second, snapshot } },
      { group, epoch: 1, change: { kind: "activate" } },
      { group, epoch: 1, change: { kind: "configure", ...configuration } },
      { group, epoch: 1, change: { kind: "confirm_fence", leaseMs: 25_000 } },
      { group, epoch: 1, change: { kind: "set_in_sync", before: [], nodes: [first] } },
      { group, epoch: 1, change: { kind: "extend_lease", durationMs: 300_000 } },
      {
        group,
        epoch: 1,
        change: { kind: "begin", request: { kind: "failover", candidates: [first] } },
      },
    ];
  },
  remove_services: () => [{ services: [db] }],
  forget_volume: () => [{ volume, nodeId: second }],
  remove_value: () => [{ value }],
  remove_namespace: () => [{ namespace }],
  set_eligibility: () => [
    { nodeId: first, eligibility: "drain" },
    { nodeId: first, eligibility: "drain", ignoresBudgets: true },
    { nodeId: idle, eligibility: "drain", byHook: { nowMs } },
  ],
  remove_node: () => [{ nodeId: first }, { nodeId: idle, onlyIfUnused: true, releasesHost: true }],
  recover: () => [{ lost: [second] }],
};

/** The caller applies each command before it takes the next. */
export function* everyCommand(state: () => ClusterState): Iterable<Command> {
  for (const [kind, make] of Object.entries(script)) {
    for (const fields of make(state(), state)) yield { kind, ...fields } as Command;
  }
}
