// A node that has just restored a snapshot has none of the indexes and caches of the others.

import t from "tap";
import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeCommand, encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { ClusterState, Command } from "../../../src/model/state/index.ts";
import { seedsPerTier } from "../../tier.ts";
import { type Document, KubeHarness } from "./harness.ts";
import { claim, deployment, localVolume, statefulSet, storageClass } from "./storage/manifests.ts";
import { behaviourOf, cronJob, job } from "./workloads/manifests.ts";

type Pick = <Item>(...items: Item[]) => Item;

function drawObject(pick: Pick): Document {
  const name = pick("a", "b", "c");
  const namespace = pick("one", "two");
  const replicas = pick(0, 1, 3);
  const storage = { storageClassName: pick(undefined, "manual", "fast") };
  const retention = { whenDeleted: pick("Delete", "Retain"), whenScaled: pick("Delete", "Retain") };
  const object = (apiVersion: string, kind: string, spec: object) => ({ apiVersion, kind, spec });
  const backend = { service: { name, port: { number: 81 } } };
  const http = { paths: [{ path: "/", pathType: "Prefix", backend }] };
  if (pick(true, false, false, false))
    return pick<Document>(
      { ...object("v1", "Namespace", {}), metadata: { name: namespace } },
      localVolume(name, pick("n1", "n2")),
      storageClass("fast"),
    );
  const drawn = pick<Document>(
    claim(name, storage),
    deployment(name, pick("a", "data-a-0"), { spec: { replicas } }),
    statefulSet(
      name,
      { spec: { replicas, persistentVolumeClaimRetentionPolicy: retention } },
      storage,
    ),
    pick(job({ ttlSecondsAfterFinished: 1 }), cronJob()),
    object("v1", "Service", {
      type: pick("LoadBalancer", "LoadBalancer", "NodePort"),
      ports: [{ port: pick(81, 82) }],
    }),
    object("networking.k8s.io/v1", "Ingress", {
      rules: [{ host: pick("a.test", "b.test"), http }],
    }),
    object("networking.k8s.io/v1", "NetworkPolicy", { podSelector: {} }),
    object("v1", "ResourceQuota", { hard: { pods: pick("4", "30") } }),
    object("autoscaling/v2", "HorizontalPodAutoscaler", {
      scaleTargetRef: { apiVersion: "apps/v1", kind: "StatefulSet", name },
      minReplicas: 2,
      maxReplicas: 3,
    }),
  );
  return { ...drawn, metadata: { name, namespace } };
}

function isDeterministic(before: ClusterState, proposed: Command): boolean {
  const index = before.index + 1;
  const command = () => decodeCommand(encodeCommand(proposed)) ?? proposed;
  const { state, outcome } = apply(before, index, command());
  const restored = apply(decodeState(encodeState(before)).state, index, command()).state;
  return [restored, outcome.kind === "rejected" ? { ...before, index } : state].every(
    (other) => Buffer.compare(encodeState(state), encodeState(other)) === 0,
  );
}

for (const seed of seedsPerTier({ gate: 1, full: 2 })) {
  t.test(
    `random changes to objects give the same state after a snapshot (seed ${seed})`,
    async (t) => {
      await using api = await KubeHarness.start({ seed, behaviourOf });
      const { cluster, deps } = api;
      const random = seededRandom(seed);
      const pick: Pick = (...items) =>
        items[randomBelow(random, items.length)] as (typeof items)[0];
      const diverged: Command[] = [];
      const checked = (command: Command) => {
        if (!isDeterministic(cluster.state, command)) diverged.push(command);
        return command;
      };
      const submit = cluster.submit.bind(cluster);
      cluster.submit = (command) => submit(checked(command));
      api.url = await api.startOtherNode({
        submit: (command, options) => deps.submit(checked(command), options),
      });
      for (const name of ["one", "two"])
        await api.apply({ apiVersion: "v1", kind: "Namespace", metadata: { name } });
      const statuses = new Set<number>();
      for (let step = 0; step < 200; step += 1) {
        const object = drawObject(pick);
        const isDeleted = pick(true, false, false, false);
        statuses.add(
          (await (isDeleted ? api.request("DELETE", api.pathOf(object)) : api.tryApply(object)))
            .status,
        );
        api.run(250);
      }
      t.strictSame(diverged, []);
      t.notOk(statuses.has(500));
      t.ok(cluster.state.index > 100);
    },
  );
}
