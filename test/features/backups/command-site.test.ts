import t from "tap";
import { buildPromotedSpec } from "../../../src/api/views/promotion.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { commandIn } from "../../../src/model/spec/storage/inherited-commands.ts";
import {
  backupCommandOf,
  findCommandSite,
  findPrivilegeProblem,
  listMountingContainers,
} from "../../../src/model/state/backups/backup-command.ts";
import { sharedLocation } from "../../../src/model/state/backups/shared-volumes.ts";
import { backupSpecOf } from "../../../src/model/state/backups/volume-backups.ts";
import { allStorageMounts, type ClusterState } from "../../../src/model/state/index.ts";
import { withUndeclaredProtection } from "../../../src/model/state/volumes/recorded-settings.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { parseValid } from "../../compose/parse.ts";
import { toObjects } from "../../parity/workload.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { storageClass } from "../kubernetes/storage/manifests.ts";

const writer = { image: "db:1", volumes: ["data:/data"] };

function deploy(
  services: object,
  data: object,
  cluster = new FakeCluster(["a", "b"]),
  name = "shop",
) {
  const { services: specs } = parseValid(JSON.stringify({ name, services, volumes: { data } }));
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
  cluster.run(3_000);
  return cluster;
}

function siteOf(state: ClusterState, name = "shop_data") {
  const command = backupCommandOf(state, name);
  assert(command, "the volume has a command");
  return { command, ...findCommandSite(state, name, command) };
}

t.test("the command runs in the only writer, or in the service that is named", async (t) => {
  const choose = (services: object, service?: string) => {
    const { container, problem } = siteOf(
      deploy(services, { "x-backup": { before: "d", service } }).state,
    );
    return container?.name ?? problem;
  };
  const reader = { ...writer, volumes: ["data:/data:ro"] };
  const job = { ...writer, deploy: { mode: "replicated-job" } };
  t.equal(choose({ a: reader, b: job, db: writer }), "db");
  t.match(choose({ app: writer, db: writer }), /Both app and db.*x-backup.service/);
  t.equal(choose({ app: writer, db: writer }, "db"), "db");
  t.equal(choose({ db: writer, side: { ...writer, network_mode: "service:db" } }, "side"), "side");
  t.match(choose({ db: writer }, "bd"), /bd does not mount the volume.*one of: db/);
});

t.test("only lasting containers that mount a volume are candidates for its command", async (t) => {
  const { state } = deploy(
    {
      db: {
        ...writer,
        "x-pod": "db",
        depends_on: { seed: { condition: "service_completed_successfully" } },
      },
      seed: { ...writer, "x-pod": "db", restart: "no" },
      exporter: { image: "exporter:1", "x-pod": "db" },
    },
    { "x-backup": { before: "d" } },
  );
  t.strictSame(
    listMountingContainers(state, "shop_data").map(({ name }) => name),
    ["db"],
  );
});

t.test("a command never runs in another project that mounts the volume", async (t) => {
  const cluster = deploy({ db: writer }, { "x-backup": { before: "d", service: "agent" } });
  deploy({ agent: writer }, { name: "shop_data", external: true }, cluster, "ops");
  t.match(siteOf(cluster.state).problem, /agent does not mount/);
});

t.test("the command of a confined revision does not run in a privileged one", async (t) => {
  const { container, command } = siteOf(
    deploy({ db: writer }, { "x-backup": { before: "d" } }).state,
  );
  assert(container, "the service can run it");
  const earlier = { ...container.spec.template, engine: { privileged: true as const } };
  t.match(findPrivilegeProblem(container, earlier, command), /earlier revision.*privileged/);
});

const db = serviceKey("shop", "db");
const privilegedWriter = { ...writer, privileged: true };
const withCommand = { "x-backup": { before: "d" } };

function serviceOf({ state }: FakeCluster, key = db) {
  const service = state.services.get(key);
  assert(service, "the service is deployed");
  return service;
}

t.test("a rollback between confined revisions keeps the command", async (t) => {
  const cluster = deploy({ db: writer }, {});
  deploy({ db: { ...writer, image: "db:2" } }, withCommand, cluster);
  cluster.submit({ kind: "roll_back_service", service: db, nowMs: cluster.now });
  t.equal(commandIn(serviceOf(cluster).spec.volumes?.["shop_data"])?.command, "d");
});

t.test("a rollback to a privileged revision drops the command of a confined one", async (t) => {
  const rollBack = (current: object) => {
    const cluster = deploy({ db: privilegedWriter }, {});
    deploy({ db: { ...current, image: "db:2" } }, withCommand, cluster);
    cluster.submit({ kind: "roll_back_service", service: db, nowMs: cluster.now });
    t.equal(serviceOf(cluster).spec.template.engine?.privileged, true);
    return backupCommandOf(cluster.state, "shop_data")?.command;
  };
  t.equal(rollBack(writer), undefined);
  t.equal(rollBack(privilegedWriter), "d", "an admin's command stays");
});

t.test("so does the automatic rollback of a failed update", async (t) => {
  const cluster = new FakeCluster(["a"], {
    behaviourOf: (_image, { revision }) => (revision === 2 ? "crashes" : "serves"),
  });
  deploy({ db: privilegedWriter }, {}, cluster);
  deploy({ db: writer }, withCommand, cluster);
  cluster.run(120_000);
  t.equal(serviceOf(cluster).rollout, "rolled_back");
  t.equal(serviceOf(cluster).spec.volumes, undefined);
  t.equal(backupCommandOf(cluster.state, "shop_data"), undefined);
});

t.test("so does a promotion", async (t) => {
  const cluster = deploy({ db: writer }, withCommand);
  deploy({ db: privilegedWriter }, {}, cluster, "staging");
  const source = serviceOf(cluster, serviceKey("staging", "db"));
  const options = { namespace: "shop", isWhole: true };
  const promoted = buildPromotedSpec(source, serviceOf(cluster), options);
  t.equal(promoted.volumes, undefined);
  t.equal(withUndeclaredProtection(cluster.state, promoted).volumes, undefined);
});

t.test("a shared volume is read on the node that can run its command", async (t) => {
  const on = (node: string) => ({
    ...writer,
    deploy: { placement: { constraints: [`node.hostname==${node}`] } },
  });
  const data = { driver: "plugin", "x-shared": true, "x-backup": { before: "d", service: "db" } };
  const cluster = deploy({ app: on("a"), db: on("b") }, data);
  cluster.submit(update({ kind: "cover", rules: [{ name: "shop_data" }] }));
  t.equal(sharedLocation(cluster.state, "shop_data")?.nodeName, "b");
});

async function startWithClaim(container: object, storageClassName?: string) {
  const api = await KubeHarness.start();
  api.cluster.submit(putSecret("key"));
  await api.apply(storageClass("own", { parameters: { backupTo: "/b", backupSecret: "key" } }));
  const [claim, workload] = toObjects("Deployment", { volume: "data", container });
  claim.spec.storageClassName = storageClassName;
  await api.apply(claim, workload);
  api.run();
  const annotate = (options: { token?: string } = {}) => {
    const metadata = { name: "data", annotations: { "skein/backupBefore": '["dump", "--all"]' } };
    return api.tryApply({ ...claim, metadata }, options);
  };
  return { api, annotate, name: allStorageMounts(api.cluster.state)[0]?.name ?? "" };
}

t.test("a claim's command also precedes the backups of its class", async (t) => {
  const { api, annotate, name } = await startWithClaim({}, "own");
  await using _api = api;
  await annotate();
  const expected = { repository: "/b", before: { command: ["dump", "--all"] } };
  t.has(backupSpecOf(api.cluster.state, name), expected);
});

t.test("only an admin's claim has its command run in a privileged pod", async (t) => {
  const { api, annotate, name } = await startWithClaim({ securityContext: { privileged: true } });
  await using _api = api;
  await annotate();
  t.equal(siteOf(api.cluster.state, name).problem, undefined);
  await api.apply(toObjects("Deployment", { volume: "data" })[0]);
  const token = api.createToken({ role: "deploy", namespaces: ["default"] });
  t.equal((await annotate({ token })).status, 200);
  t.match(siteOf(api.cluster.state, name).problem, /only an admin may set its command/);
});
