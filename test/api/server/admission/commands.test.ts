// Admission by itself. The API refuses most of these earlier, which would hide a gap here.

import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../../src/lib/index.ts";
import { anyHost } from "../../../../src/model/spec/network/ingress-patterns.ts";
import { defaultBackup } from "../../../../src/model/spec/storage/protection-defaults.ts";
import { admit, admitAuthor } from "../../../../src/model/state/admission/admit.ts";
import { Tenant } from "../../../../src/model/state/admission/tenant.ts";
import { formatPodAuthor, formatSourceAuthor } from "../../../../src/model/state/authority.ts";
import type { Command, Grant } from "../../../../src/model/state/index.ts";
import { updateGroup } from "../../../../src/model/state/replication/group-commands.ts";
import { serviceSpec, task, template, updateTasks } from "../../../builders.ts";
import { database, PlannedCluster } from "../../../features/replication/planner/planned-cluster.ts";
import { objectFields } from "../../../model/state/objects/builders.ts";
import { AdmissionFixture, down, put, putSecret, volume } from "./fixture.ts";

type Fields = Parameters<typeof objectFields>[0];

const shop: Grant = { role: "deploy", namespaces: ["shop"] };
const blog: Grant = { role: "deploy", namespaces: ["blog"] };
const anyNamespace: Grant = { role: "deploy" };
const namespace = { kind: "Namespace", namespace: "", name: "shop" };
const service = serviceKey("shop", "web");
const n1 = nodeId("n1");
const editPod: Command = {
  kind: "edit_pod",
  service,
  taskId: task().id,
  labels: {},
  annotations: {},
  basedOn: 0,
};

const putObject = (fields: Fields) =>
  ({ kind: "put_object", object: objectFields(fields), basedOn: 0, nowMs: 0 }) as const;
const deleteObject = (object: Fields): Command => ({
  kind: "delete_object",
  object,
  basedOn: 0,
  nowMs: 0,
});

/** The denial after an admin's commands, or nothing. */
function verdict(grant: Grant, command: Command, before: readonly Command[] = []): string {
  const { state } = new AdmissionFixture().admin(...before);
  return admit(new Tenant(grant, state), command)?.message ?? "";
}

t.test("a cluster-scoped object is refused even to a token for all namespaces", async (t) => {
  const object = { kind: "PersistentVolume", namespace: "", name: "disk" };
  for (const command of [putObject(object), deleteObject(object)])
    t.match(verdict(anyNamespace, command), "it is cluster-scoped", command.kind);
  t.equal(verdict(anyNamespace, putObject(namespace)), "");
});

t.test("each command on a namespace's resources is refused to another namespace", async (t) => {
  const config = { kind: "ConfigMap", namespace: "shop", name: "web" };
  const lock = { id: "1", holder: n1, nodes: [n1], volumes: ["shop_data"], purpose: "imported" };
  const commands: readonly Command[] = [
    ...[config, namespace].flatMap((object) => [putObject(object), deleteObject(object)]),
    editPod,
    down("shop"),
    putSecret("shop_key"),
    { kind: "remove_value", value: { kind: "login", name: "shop@registry.test" } },
    { kind: "put_services", specs: [], remove: [service], nowMs: 0 },
    {
      kind: "put_services",
      specs: [],
      values: [{ kind: "secret", name: "shop_key", version: 2 }],
      nowMs: 0,
    },
    { kind: "remove_services", services: [service] },
    { kind: "roll_back_service", service, nowMs: 0 },
    { kind: "steer_service", service, action: "stop", nowMs: 0 },
    { kind: "lock_volumes", lock },
    { kind: "adopt_storage", name: "shop_data", nodeId: n1 },
    { kind: "reset_storage", name: service, nodes: [n1] },
  ];
  for (const command of commands) {
    t.equal(verdict(shop, command), "", command.kind);
    t.match(verdict(blog, command), "is for the namespace blog", command.kind);
  }
  const { state, group } = new PlannedCluster().protect();
  const unpool = updateGroup(group, { kind: "begin", request: { kind: "unpool" } });
  t.match(admit(new Tenant(blog, state), unpool)?.message, "not for the volume data");
});

t.test("a token neither resets a host path nor takes a host without a name", async (t) => {
  t.match(
    verdict(anyNamespace, { kind: "reset_storage", name: "/srv", nodes: [n1] }),
    "is a host path",
  );
  t.notOk(new Tenant(shop, new AdmissionFixture().state).owns({ kind: "host", name: anyHost }));
});

t.test("a token cannot label its namespace, or get rid of its quota", async (t) => {
  const quota: Command = { kind: "set_quota", namespace: "shop", quota: { tasks: 9 } };
  t.match(verdict(shop, putObject({ ...namespace, labels: { team: "a" } })), "the label team");
  t.match(verdict(shop, putObject({ ...namespace, owners: ["uid"] })), "it has an owner");
  t.match(verdict(shop, deleteObject(namespace), [quota]), "would remove a quota");
});

t.test("a token neither creates nor edits a privileged pod, and preempts none", async (t) => {
  const spec = serviceSpec({ template: template({ engine: { privileged: true } }) });
  const workload = putObject({ kind: "Deployment", namespace: "shop", name: "web" });
  t.match(verdict(shop, { ...workload, spec }), "Only an admin may submit");
  t.match(
    verdict(shop, editPod, [put(spec), updateTasks({ create: [task()] })]),
    "Only an admin may edit",
  );
  t.match(
    verdict(shop, put(serviceSpec({ placement: { constraints: [], priority: 1 } }))),
    "preempt",
  );
});

t.test("a token cannot change the secret of another namespace's earlier backups", async (t) => {
  const backup = { ...defaultBackup, repository: "/mnt", secret: "shop_key" };
  const spec = serviceSpec({
    namespace: "blog",
    template: template({ mounts: [volume("blog_data")] }),
    volumes: { blog_data: { backup } },
  });
  const before: Command[] = [
    putSecret("shop_key"),
    put(spec),
    { kind: "adopt_storage", name: "blog_data", nodeId: n1 },
    down("blog"),
  ];
  t.match(verdict(shop, putSecret("shop_key"), before), "the backups of another namespace");
});

t.test("a source or pod that no longer exists does not pass for an admin", async (t) => {
  const source = formatSourceAuthor({ name: "shop", commit: "a", generation: 1, term: 1 });
  const account = { namespace: "shop", name: "default" };
  const pod = formatPodAuthor({ taskId: taskId("gone"), account, podName: "web" });
  t.match(admitAuthor(source, down("blog"), new AdmissionFixture())?.message, 'not for "blog"');
  t.match(admitAuthor(pod, down("shop"), new AdmissionFixture())?.message, "ended with its pod");
});

t.test("a token must own every volume of a pool to act on one", async (t) => {
  const fixture = new AdmissionFixture();
  const volumes = ["data", "wal"];
  fixture.state = new PlannedCluster(database({}, volumes)).protect(volumes).state;
  const assign = (name: string): Command => ({
    kind: "set_owners",
    owners: [{ kind: "volume", name, namespace: "shop" }],
  });
  const request = { params: { volume: "data" }, body: {} };
  fixture.admin(assign("data"));
  for (const route of ["restoreVolume", "failOverVolume", "removeSnapshot"] as const)
    t.match(await fixture.request(route, request), "not for the volume wal", route);
  t.equal(await fixture.admin(assign("wal")).request("restoreVolume", request), "");
  t.match(
    await fixture.request("listSnapshots", { params: { volume: "blog_data" } }),
    /^forbidden/,
  );
});
