import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { nodeId, randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  ClusterStore,
  type Command,
  emptyClusterState,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { clusterNode, serviceSpec, template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { everyCommand } from "./every-command.ts";

/**
 * Writes a log with every kind of command, and the state hash after each entry, to standard output.
 * Run it once for each release: `node test/model/state/record-log.ts >
 * test/model/state/logs/VERSION.gz`.
 */

const web = serviceKey("shop", "web");
const job = serviceKey("shop", "job");
const nodes = ["n1", "n2", "n3"];
const commands: Command[] = [];

/** Records every command of users and the scheduler, including rejected ones. */
class RecordingCluster extends FakeCluster {
  override submit(command: Command): void {
    commands.push(command);
    this.state = apply(this.state, this.state.index + 1, command).state;
  }
}

const cluster = new RecordingCluster(nodes, {
  behaviourOf: (image, { run }) =>
    run !== undefined || image === "seed" ? "completes" : image === "web:bad" ? "fails" : "serves",
});
cluster.state = emptyClusterState;
const token = (id: string, usesLeft?: number) => ({
  ...{ id, role: "node", secretHash: id.padEnd(64, "0"), expiresAtMs: 2_000_000, createdAtMs: 0 },
  ...(usesLeft === undefined ? {} : { usesLeft }),
});
const submit = (...more: readonly object[]) => {
  for (const command of more) cluster.submit({ nowMs: cluster.now, ...command } as Command);
};
const update = { ...serviceSpec().update, monitorMs: 2_000, failureAction: "rollback" } as const;
const put = (image: string, more: Partial<ServiceSpec> = {}) =>
  submit({
    kind: "put_services",
    specs: [serviceSpec({ update, template: template({ image }), ...more })],
  });

submit({
  kind: "bootstrap",
  clusterId: "c1",
  node: clusterNode("n1"),
  maxVoters: 3,
  rules: maxClusterVersion,
});
submit({ kind: "put_token", token: token("t1", 2) }, { kind: "put_token", token: token("t2") });
for (const name of ["n2", "n3", "n4"]) {
  submit({ kind: "admit_node", node: clusterNode(name), tokenId: "t1" });
}
submit({ kind: "admit_node", node: clusterNode("n4"), tokenId: "t2" });
submit({ kind: "revoke_token", tokenId: "t2" }, { kind: "revoke_token", tokenId: "t3" });
submit({ kind: "set_max_voters", maxVoters: 5 });
submit({ kind: "set_limits", limits: { namespaceBytes: 2 ** 26, streams: 500 } });
submit({ kind: "label_node", nodeId: nodeId("n2"), labels: { disk: "ssd", zone: null } });
submit({ kind: "set_quota", namespace: "shop", quota: { tasks: 20 } });
const port = { target: 80, published: 8080, protocol: "tcp", appProtocol: "auto" } as const;
put("web:1", { ports: [{ ...port, mode: "ingress" }] });
cluster.run(4_000);
submit({ kind: "scale_service", service: web, replicas: 21 });
submit({ kind: "scale_service", service: web, replicas: 5, expected: { [web]: [1] } });
submit({ kind: "scale_service", service: web, replicas: 5 });
cluster.run(3_000);
for (const [image, action] of [
  ["web:2", "pause"],
  ["web:bad", "resume"],
  ["web:3", "restart"],
] as const) {
  put(image);
  cluster.run(3_000);
  const kind = action === "restart" ? "steer_service" : "steer_rollout";
  submit({ kind, service: web, action });
  cluster.run(15_000);
}
submit({ kind: "roll_back_service", service: web });
submit({ kind: "steer_service", service: web, action: "stop" });
cluster.run(3_000);
submit({ kind: "steer_service", service: web, action: "start" });

const once = template({ restart: { condition: "none", delayMs: 0, windowMs: 0 } });
const mode = { kind: "replicated-job", completions: 2, parallelism: 1, retries: 1 } as const;
const schedule = { cron: "* * * * *", timezone: "UTC", overlap: "forbid", isSuspended: false };
put("", { name: "job", mode, template: once, schedule } as Partial<ServiceSpec>);
submit({ kind: "trigger_job", service: job });
cluster.run(70_000);
submit({ kind: "suspend_schedule", service: job, isSuspended: true });

const keepMs = 5_000;
for (const [name, strategy] of [
  ["blue", { kind: "blue-green", keepMs }],
  ["canary", { kind: "canary", share: { kind: "count", count: 1 }, bakeMs: 0, pauses: true }],
] as const) {
  const spec = { name, update: { ...update, strategy }, mode: { kind: "replicated", replicas: 2 } };
  put("web:1", spec as Partial<ServiceSpec>);
  cluster.run(4_000);
  put("web:2", spec as Partial<ServiceSpec>);
  cluster.run(12_000);
}
for (const allow of [["192.0.2.1", "192.0.2.2"], ["192.0.2.1"]]) {
  const ingress = [{ host: "office.test", path: "/", port: 80, options: { allow } }];
  put("web:1", { name: "office", ingress });
}
const seed = { template: template({ image: "seed", exposedPorts: [] }), mayComplete: [""] };
put("", { name: "seed", ...seed });
submit({
  kind: "put_services",
  specs: [
    serviceSpec({ name: "seeded", ...seed }),
    serviceSpec({ name: "loaded", mode, template: once }),
  ],
  finished: ["seeded", "loaded"].map((name) => ({ namespace: "shop", name, atMs: 5 })),
});
const reservations = { cpuMillis: 100 };
const mounts = [{ kind: "volume", source: "data", target: "/data", readOnly: false }] as never;
put("", { namespace: "old", name: "db", template: template({ mounts, reservations }) });
cluster.run(3_000);
for (const command of everyCommand(() => cluster.state)) cluster.submit(command);
submit({ kind: "set_eligibility", nodeId: nodeId("n2"), eligibility: "drain" });
cluster.run(5_000);
submit({ kind: "remove_node", nodeId: nodeId("n1"), onlyIfUnused: true });
submit({ kind: "remove_node", nodeId: nodeId("n2") });
submit(
  { kind: "remove_namespace", namespace: "old" },
  { kind: "remove_services", services: [job] },
);
submit({ kind: "recover", lost: [nodeId("n3"), nodeId("n4")] });
cluster.run(5_000);

const store = new ClusterStore();
const random = seededRandom(1);
const entries = commands.map((command, i) => {
  // Every second entry has a proposal time. The last three are corrupted.
  const data = encodeCommand(command, i % 2 === 0 ? undefined : i);
  if (i >= commands.length - 3) data[randomBelow(random, 4)] = 0xc1;
  store.apply({ index: i + 1, data });
  const digest = createHash("sha256").update(encodeState(store.state.get())).digest("hex");
  return `${digest.slice(0, 16)} ${Buffer.from(data).toString("base64")}\n`;
});
process.stdout.write(gzipSync(entries.join(""), { level: 9 }));
process.stderr.write(
  `${entries.length} entries, ${new Set(commands.map(({ kind }) => kind)).size} kinds\n`,
);
