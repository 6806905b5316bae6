import t from "tap";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import { listClaimWarnings } from "../../../../src/features/kubernetes/storage/claim-warnings.ts";
import { backupSpecOf } from "../../../../src/model/state/backups/volume-backups.ts";
import { recordsOf } from "../../../../src/model/state/objects/stored-object.ts";
import { desiredGroups } from "../../../../src/model/state/replication/desired-groups.ts";
import { protectedStorage } from "../../../../src/model/state/volumes/declared-protection.ts";
import { matchWhole } from "../../../match-whole.ts";
import { withPool } from "../../services/pool.ts";
import { KubeHarness } from "../harness.ts";
import { claim, deployment, localVolume, statefulSet, storageClass } from "./manifests.ts";

const safe = { storageClassName: "safe" };
const secret = { kind: "secret", name: "key" } as const;
const backup = { backupTo: "/b", backupSecret: "key" };
const withParameters = (parameters: object, fields = {}) =>
  storageClass("safe", { parameters, ...fields });

async function start() {
  const api = await KubeHarness.start();
  const body = { kind: "sealed", key: "", box: "" } as const;
  api.cluster.submit({ kind: "put_value", value: secret, version: 1, body, nowMs: 0 });
  return api;
}

function annotate(api: KubeHarness, name: string, annotations: object) {
  return api.request("PATCH", `/api/v1/persistentvolumes/${name}`, {
    body: { metadata: { annotations } },
    contentType: "application/merge-patch+json",
  });
}

const counts = ({ cluster }: KubeHarness) =>
  desiredGroups(cluster.state).map(({ policy }) => policy?.copies.count);

t.test("a class with copies gives each claim of a StatefulSet its own group", async (t) => {
  await using api = await start();
  await api.apply(statefulSet("db", { spec: { replicas: 2 } }, safe));
  t.match((await api.tryApply(withParameters({ copies: "2" }))).warnings, /loses the last writes/);
  t.same(counts(api), [2, 2]);
});

t.test("a volume keeps the protection of its class when it is edited", async (t) => {
  await using api = await start();
  const copies = {
    copies: "3",
    every: "10s",
    failover: "manual",
    maxLoss: "5m",
    snapshots: "hourly=0, weekly=4",
  };
  const schedule = {
    backupCron: "@daily",
    backupTimezone: "Asia/Tokyo",
    backupKeep: "1d",
    backupStop: "true",
  };
  const { spec } = await api.apply(
    withParameters({ ...copies, ...backup, ...schedule }),
    claim("data", safe),
  );
  await api.delete("StorageClass", "safe");
  t.equal((await annotate(api, spec.volumeName, { team: "shop" })).status, 200);
  const [volume] = recordsOf(api.cluster.state, "volume").values();
  t.strictSame(volume?.record.replication, {
    copies: { count: 3, intervalMs: 10_000, failover: "manual", maxLossMs: 300_000 },
    snapshots: { hourly: 0, daily: 2, weekly: 4 },
    sizeBytes: 2 ** 30,
  });
  t.strictSame(volume?.record.backup, {
    repository: "/b",
    secret: "key",
    cron: "@daily",
    timezone: "Asia/Tokyo",
    keepMs: 86_400_000,
    stops: true,
  });
  t.throws(() => api.cluster.submit({ kind: "remove_value", value: secret }), /in use/);
});

t.test("an annotation on its volume protects a bound claim", async (t) => {
  await using api = await start();
  const { spec } = await api.apply(
    deployment("web", "data", { spec: { replicas: 2 } }),
    claim("data"),
  );
  api.run();
  t.match(
    (await annotate(api, spec.volumeName, { "skein/copies": "2" })).warnings,
    /stops its pods once/,
  );
  t.same(counts(api), [2]);
  const [volume = ""] = desiredGroups(api.cluster.state).flatMap(({ volumes }) => volumes);
  api.cluster.state = withPool(api.cluster.state, "default", volume);
  const { warnings } = await annotate(api, spec.volumeName, { "skein/copies": null });
  t.match(warnings, /without `skein\/copies` .* standbys are deleted/);
  t.same(counts(api), [undefined], "the pool stays, without a policy");
});

t.test("protection that cannot work is refused with its path", async (t) => {
  await using api = await start();
  const metadata = { name: "a", annotations: { "skein/copies": "2" } };
  for (const [field, object] of [
    ["parameters.copies", withParameters({ copies: "9" })],
    ["parameters.copies", withParameters({ every: "9s" })],
    [
      "parameters.copies",
      withParameters({ copies: "2", driver: "a" }, { provisioner: "skein/plugin" }),
    ],
    ["parameters.copys", withParameters({ copys: "2" })],
    ["parameters.every", withParameters({ copies: "2", every: "0" })],
    ["parameters.maxLoss", withParameters({ copies: "2", maxLoss: "5s" })],
    ["parameters.snapshots", withParameters({ snapshots: "yearly=1" })],
    [
      "parameters.backupTo",
      withParameters({ ...backup, backupTo: "s3:https://a:b@example.com/c" }),
    ],
    ["parameters.backupSecret", withParameters({ ...backup, backupSecret: "other" })],
    ["parameters.backupCron", withParameters({ ...backup, backupCron: "often" })],
    ["metadata.annotations", { ...localVolume("a", "n1"), metadata }],
    ["metadata.annotations[skein/copies]", { ...claim("a"), metadata }],
  ] as const)
    t.equal((await api.tryApply(object)).body.details?.causes[0].field, field);
});

t.test("a misspelt protection is refused on a claim and on a claim's template", async (t) => {
  await using api = await start();
  for (const key of ["skein/copy", "skein/backupBefor"]) {
    const metadata = { name: "data", annotations: { [key]: "2" } };
    const misspelt = { ...claim("a"), metadata };
    const set = statefulSet("db", { spec: { volumeClaimTemplates: [misspelt] } });
    for (const object of [misspelt, set])
      t.match((await api.tryApply(object)).body.message, `[${key}]: Forbidden: unknown setting`);
  }
});

t.test("a claim that an earlier release has stored with a misspelt one can change", async (t) => {
  await using api = await start();
  const misspelt = { "skein/copy": "2" };
  const stored = await api.apply(claim("a"));
  const body = encodeDocument({ ...stored, metadata: { annotations: misspelt } });
  const objects = [...(api.cluster.state.objects ?? [])].map(([key, object]) => {
    return [key, object.name === "a" ? { ...object, body } : object] as const;
  });
  api.cluster.state = { ...api.cluster.state, objects: new Map(objects) };
  const metadata = { name: "a", annotations: { ...misspelt, owner: "ann" } };
  const { status, warnings } = await api.tryApply({ ...claim("a"), metadata });
  t.equal(status, 200);
  t.match(warnings, "[skein/copy]: unknown setting");
});

t.test("a claim gets a warning only if no node can have its pool", async (t) => {
  await using api = await start();
  await api.apply(withParameters({ copies: "2" }), statefulSet("db", {}, safe));
  const { state, observations } = api.cluster;
  const warningsWith = (supporter: string) => {
    const reports = observations.reports.entries().map(([id, report]) => {
      const unsupported = id === supporter ? undefined : "Install btrfs-progs.";
      const replication = { unsupported, freeBytes: 2 ** 40, pools: [] };
      return [id, { ...report, replication }] as const;
    });
    return listClaimWarnings({
      state,
      observations: { ...observations, reports: new Map(reports) },
    });
  };
  t.same(warningsWith("n2"), []);
  matchWhole(t, warningsWith(""), [
    { claim: { name: "data-db-0" }, reason: "ProvisioningFailed", detail: /n1: .*btrfs-progs/ },
  ]);
});

t.test("a claim stops its pods for the backups that its class sets up", async (t) => {
  await using api = await start();
  await api.apply(withParameters(backup), claim("data", safe), deployment("web", "data"));
  api.run();
  const [volume = ""] = protectedStorage(api.cluster.state).keys();
  t.notOk(backupSpecOf(api.cluster.state, volume)?.stops);
  await api.request("PATCH", "/api/v1/namespaces/default/persistentvolumeclaims/data", {
    body: { metadata: { annotations: { "skein/backupStop": "true" } } },
    contentType: "application/merge-patch+json",
  });
  t.has(backupSpecOf(api.cluster.state, volume), { repository: "/b", stops: true });
});

t.test("a class opts out of the cluster's backup, and a claim overrides it", async (t) => {
  await using api = await start();
  await api.apply(
    withParameters({ backup: "false" }),
    claim("data", safe),
    deployment("web", "data"),
  );
  api.run();
  const coverage = () => [...protectedStorage(api.cluster.state).values()][0]?.coverage;
  const annotateClaim = (annotations: object) =>
    api.request("PATCH", "/api/v1/namespaces/default/persistentvolumeclaims/data", {
      body: { metadata: { annotations } },
      contentType: "application/merge-patch+json",
    });
  t.strictSame(coverage(), { isOff: true });
  t.match((await annotateClaim({ "skein/backupStop": "true" })).warnings, /nothing is backed up/);
  t.strictSame(coverage(), { stops: true });
  await annotateClaim({ "skein/backupStop": null });
  t.strictSame(coverage(), { isOff: true });
  t.equal((await annotateClaim({ "skein/backup": "never" })).status, 422);
  t.equal((await annotateClaim({ "skein/backupTo": "/b" })).status, 422);
});

t.test("a request is reserved when it is made or raised, but not by an upgrade", async (t) => {
  await using api = await start();
  const { cluster } = api;
  const request = (name: string, storage: string) =>
    claim(name, { ...safe, resources: { requests: { storage } } });
  const sizes = () =>
    Array.from(
      protectedStorage(cluster.state).values(),
      ({ replication }) => replication?.sizeBytes,
    );
  cluster.state = { ...cluster.state, rules: 7 };
  const { spec } = await api.apply(withParameters({ copies: "2" }), request("a", "100Gi"));
  cluster.upgrade();
  await annotate(api, spec.volumeName, { team: "shop" });
  await api.apply(request("a", "100Gi"), request("b", "5Gi"));
  t.strictSame(sizes(), [undefined, 5 * 2 ** 30]);
  await api.apply(request("a", "101Gi"), request("b", "8Gi"));
  t.strictSame(sizes(), [101 * 2 ** 30, 8 * 2 ** 30]);
});
