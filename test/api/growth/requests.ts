import { generateKeyPairSync, hash } from "node:crypto";
import type { ApiClient } from "../../../src/api/client/client.ts";
import type { RouteInput, RouteName } from "../../../src/api/contract/routes.ts";
import { compile, range, signal } from "./population.ts";

/** Groups the routes whose work is not counted by the reason. */
export const uncounted = {
  "It manages a host or its programs.": [
    "tryFirewall",
    "confirmFirewall",
    "disableFirewall",
    "rebootNode",
    "prepareShutdown",
    "askUpgrade",
    "closeOldProxies",
    "takeOver",
  ],
  "It needs a program or server outside the cluster.": [
    "checkLogin",
    "testReceiver",
    "rotateAccountKey",
    "getSource",
    "putSource",
    "removeSource",
    "syncSource",
    "suspendSource",
    "diffSource",
    "exchangeToken",
  ],
  "It reads or writes one record, which names a program or server that the leader would call.": [
    "getPublicAddress",
    "setPublicAddress",
    "removePublicAddress",
    "getNodeHook",
    "setNodeHook",
    "removeNodeHook",
    "putReceiver",
    "removeReceiver",
    "putHeartbeat",
    "removeHeartbeat",
    "setTrustRule",
    "removeTrustRule",
    "restoreAutomation",
  ],
  "It connects from a real container.": ["reach"],
  "It needs the repository of a backup.": [
    "updateClusterBackup",
    "backupAllData",
    "listVolumeBackups",
    "backupVolume",
    "restoreVolumeBackup",
    "beginRestore",
    "advanceRestore",
    "runRestoreStep",
    "removeReplacedData",
  ],
  "It needs another node, or a lost quorum.": [
    "removeNode",
    "beginMove",
    "awaitMove",
    "recovery",
    "recover",
    "cancelIntent",
    "applyIntent",
    "copyVolume",
    "pushImage",
  ],
  "It needs a replicated volume.": [
    "moveVolume",
    "failOverVolume",
    "restoreVolume",
    "unpoolVolume",
    "abortVolumeOperation",
    "listSnapshots",
    "takeSnapshot",
    "removeSnapshot",
    "copySnapshot",
    "unprotectStorage",
  ],
  "It works on the data of one volume, folder or image, which the test's engine lacks.": [
    "removeVolume",
    "exportVolume",
    "importVolume",
    "resetStorage",
    "adoptStorage",
    "checkDelivery",
    "loadImage",
  ],
  "It needs the real CA and Raft, which the test's node lacks.": [
    "startKeyRotation",
    "consentToLockout",
  ],
} as const satisfies Record<string, readonly RouteName[]>;

type Input<Name extends RouteName> = {
  readonly [Part in keyof RouteInput<Name>]?: Partial<RouteInput<Name>[Part]>;
};

/** The inputs of each route's requests. A function computes one, with requests that also count. */
type Inputs = {
  readonly [Name in RouteName]?: readonly (
    | Input<Name>
    | ((client: ApiClient) => Promise<Input<Name>>)
  )[];
};

const web = { namespace: "shop", name: "web0" };
const shop = { params: { namespace: "shop" } };
const node = { params: { node: "n1" } };
const job = { namespace: "jobs", name: "web0" };
const secret = { kind: "secret", name: "key" } as const;
const built = `web:1@content:${"c".repeat(64)}`;
const { x: publicKey = "" } = generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" });
const policy = { name: "pinned" };

/**
 * The requests in the order in which they are sent, which leaves the cluster as it was. A GET route
 * without a row is called without input.
 */
export function listInputs(size: number, nowMs: number): Inputs {
  const numbers = range(0, size);
  const updated = compile("shop", numbers, "next");
  const copies = compile("copy", numbers, "1");
  // Services of different images form no store, so their volumes are kept together.
  const unrelated = copies.map((spec) => {
    const image = `${spec.name}@sha256:${hash("sha256", spec.name)}`;
    return { ...spec, template: { ...spec.template, image } };
  });
  const schedule = { cron: "0 0 1 1 *", timezone: "UTC", overlap: "forbid" } as const;
  const jobs = compile("jobs", [0], "1").map((spec) => ({
    ...spec,
    ingress: [],
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const,
    schedule: { ...schedule, isSuspended: false },
  }));
  const token = { role: "viewer", ttlMs: 60_000 } as const;
  const owner = { kind: "network", name: "edge" } as const;
  return {
    doctor: [{}],
    getNode: [node],
    planReboot: [node],
    listOldProxies: [node],
    getService: [{ params: web }],
    why: [{ params: web }],
    whyThen: [{ query: { object: "service/shop/web0", at: new Date(nowMs).toISOString() } }],
    whyUrl: [{ query: { url: "https://web0.shop.test/" } }, { query: { url: "http://none/" } }],
    serviceHistory: [{ params: web }],
    serviceNetwork: [{ params: web }],
    nameless: [shop],
    blockedPorts: [shop],
    listDeliveries: [shop],
    listReleases: [shop],
    storageWarnings: [shop],
    logs: [{ query: { namespace: "shop" } }],
    accessLogs: [{ query: { namespace: "shop" } }],
    figureHistory: [{ query: { object: "service/shop/web0" } }],
    isImageServed: [{ query: { namespace: "shop", image: "web:1" } }],
    getVolume: [{ params: { volume: "shop_data0" } }],
    missingContent: [{ body: { digests: [`sha256:${"a".repeat(64)}`] } }],
    pruneImages: [{ body: { dryRun: true } }],
    planTakeover: [{ ...shop, body: { services: updated, paths: [], isFromCompose: false } }],
    backupAutomations: [{ body: {} }],
    backupObjects: [{ body: {} }],
    restoreObjects: [
      async (client) => {
        const { objects } = await client.call("backupObjects", { body: {}, signal });
        const ofKube = objects.filter(({ object }) => object.namespace === "kube");
        return { body: { objects: ofKube.slice(0, 2 * size), dryRun: true } };
      },
    ],
    restoreStorage: [
      async (client) => {
        const { storage } = await client.call("backupObjects", { body: {}, signal });
        return { body: { records: storage } };
      },
    ],
    restoreHttps: [{ body: { plainHosts: numbers.map((i) => `plain${i}.test`) } }],
    inspectData: [{ body: { names: numbers.map((i) => `shop_data${i}`) } }],
    checkBackupSupport: [{ body: { repositories: [], needsPools: true } }],
    spreadContent: [{ body: { pieces: [] } }],
    compareBuild: [{ body: { namespace: "shop", image: built, ageMs: 0, dryRun: true } }],
    offerImage: [{ body: { image: built, platform: "linux/amd64", isBuilt: true } }],
    backupHttps: [{ body: {} }],
    localAuthority: [{ body: {} }],
    getAgeRecipient: [{}],
    whatIf: [
      { body: { services: updated } },
      { body: { services: copies } },
      { body: { services: unrelated } },
      { body: { scale: [{ ...web, replicas: size }] } },
      { body: { drain: ["n1"], addNodes: [{ cpuMillis: 4_000, memoryBytes: 2 ** 33 }] } },
    ],
    rollBackProject: [{ ...shop, body: { dryRun: true } }],
    applyServices: [
      { body: { services: updated, dryRun: true } },
      { body: { services: compile("shop", numbers, "2"), dryRun: false } },
      { body: { services: copies, dryRun: false } },
      { body: { services: compile("copy", numbers, "2"), dryRun: false } },
      { body: { services: jobs, dryRun: false } },
    ],
    promoteProject: [{ ...shop, body: { to: "copy", dryRun: true } }],
    promoteService: [{ params: web, body: { to: "copy", dryRun: true } }],
    steerRollout: [
      { params: { namespace: "kube", name: "app0" }, body: { action: "pause" } },
      { params: { namespace: "kube", name: "app0" }, body: { action: "resume" } },
    ],
    rollBackService: [{ params: { ...web, namespace: "copy" }, body: {} }],
    steerService: [{ params: { ...web, namespace: "copy" }, body: { action: "restart" } }],
    scaleService: [{ params: { ...web, namespace: "copy" }, body: { replicas: 0 } }],
    triggerJob: [{ params: job, body: {} }],
    cancelJob: [{ params: job, body: {} }],
    suspendSchedule: [{ params: job, body: { isSuspended: true } }],
    setQuota: [{ ...shop, body: { services: 10_000 } }],
    removeService: [{ params: job }],
    removeServices: [
      {
        body: { services: copies.slice(size / 2).map(({ name }) => ({ namespace: "copy", name })) },
      },
    ],
    removeNamespace: [{ params: { namespace: "copy" } }],
    putValue: [{ params: secret, body: { data: "a2V5" } }],
    getValue: [{ params: secret }],
    backupValue: [
      async (client) => {
        const { version } = await client.call("getValue", { params: secret, signal });
        return { params: secret, body: { version, publicKey } };
      },
    ],
    removeValue: [{ params: secret }],
    setPolicy: [{ params: policy, body: { spec: { mode: "warn", registries: ["example.org"] } } }],
    listPolicyViolations: [{}],
    removePolicy: [{ params: policy }],
    setRouteClass: [{ body: { name: "internal", spec: { allow: ["10.0.0.0/8"] } } }],
    removeRouteClass: [{ query: { name: "internal" } }],
    setOwners: [{ body: { owners: [{ ...owner, namespace: "shop" }] } }],
    releaseOwner: [{ body: owner }],
    createToken: [{ body: token }],
    revokeToken: [
      async (client) => {
        const [first] = await client.call("listTokens", { signal });
        return { params: { id: first?.id ?? "" } };
      },
    ],
    renewCertificate: [{ body: { host: "web0.shop.test" } }],
    rotateLocalAuthority: [{ body: {} }],
    rotateAgeKey: [{ body: {} }],
    retireAgeKeys: [{ body: { force: true } }],
    labelNode: [{ ...node, body: { labels: { size: String(size) } } }],
    setEligibility: [{ ...node, body: { eligibility: "active" } }],
    setMaxVoters: [{ body: { maxVoters: 3 } }],
    setLimits: [{ body: { streams: 500 } }],
    nameCluster: [{ body: { name: "growth" } }],
    changeSettings: [{ body: { values: { trustedProxy: "192.0.2.1" } } }],
    setLogLevel: [{ body: { level: "info" } }],
  };
}
