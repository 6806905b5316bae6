// What the deploy review tells the user who submits a change.

import type { Command } from "../../src/model/state/index.ts";
import type { Document } from "../features/kubernetes/harness.ts";
import { runWithGroups } from "./operations.ts";
import { type Difference, testParity } from "./table.ts";
import { type Settings, toObjects, toServices, type Workload } from "./workload.ts";

type Options = { readonly isDryRun?: boolean; readonly isReversed?: boolean };

const topics = {
  "left behind": /leaves the data of volume default_data\S* behind on n\d/,
  "starts empty": /would start without its data: .* in volume default_data\S* on n\d/,
  "direct I/O":
    /default\/web writes to the pool .* n1 has 6\.[\d.]+, .*--innodb-flush-method=fsync/,
  split: /\/srv\/data is split/,
  "no pool": /needs a pool on 2 nodes, but none can have one.*n1, n2, n3: Install btrfs-progs/s,
};

/** Unknown messages stay as they are. */
function toTopics(messages: readonly string[]): string[] {
  const toTopic = (message: string) =>
    Object.entries(topics).find(([, pattern]) => pattern.test(message))?.[0] ?? message;
  return [...new Set(messages.filter(Boolean).map(toTopic))];
}

async function submitCommand({ api }: Workload, command: Command, { isDryRun }: Options = {}) {
  const { deployGate, submit, signal } = api.deps;
  const caller = { author: "local", signal };
  api.sync();
  const preview = isDryRun ? await deployGate.preview([command], caller) : undefined;
  const result = preview?.refusal ?? preview ?? (await submit(command, caller));
  return "message" in result
    ? { refused: toTopics([result.message]) }
    : toTopics(result.warnings ?? []);
}

async function review(web: Workload, settings: Settings, options: Options = {}) {
  if (web.kind === "Compose") {
    const specs = toServices(settings);
    return await submitCommand(
      web,
      { kind: "put_services", specs, nowMs: web.cluster.now },
      options,
    );
  }
  const objects = toObjects(web.kind, settings);
  const messages: string[] = [];
  for (const object of options.isReversed ? objects.toReversed() : objects) {
    const reply = await web.api.tryApply(object, { query: options.isDryRun ? "dryRun=All" : "" });
    if (reply.status >= 300) return { refused: toTopics([reply.body.message]) };
    messages.push(reply.warnings);
  }
  return toTopics(messages);
}

const replicated = { volume: "data", file: { volumes: { data: { "x-copies": 2 } } } };
const replicatedClass: Document = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: {
    name: "replicated",
    annotations: { "storageclass.kubernetes.io/is-default-class": "true" },
  },
  provisioner: "skein/local",
  parameters: { copies: "2" },
};
const hostPath = {
  service: { volumes: ["/srv/data:/data"] },
  container: { volumeMounts: [{ name: "data", mountPath: "/data" }] },
  pod: { volumes: [{ name: "data", hostPath: { path: "/srv/data" } }] },
};

function removeBtrfs({ api }: Workload): void {
  const pools = { unsupported: "Install btrfs-progs.", freeBytes: 0, volumeBytes: {} };
  api.checkStorageSupport = async () => ({ pools, repositories: {} });
}

const splitsHostPath: Difference = {
  expected: ["split"],
  reason: "Kubernetes defines a `hostPath` as each node's own",
  doc: "docs/how-to/persistent-volumes.md#the-first-placement",
};

const onlyWarns: Difference = {
  expected: ["no pool"],
  reason: "objects arrive in any order, so none is refused for what another may change",
  doc: "docs/kubernetes/storage.md#copies-snapshots-and-backups",
};

const hasNewClaim: Difference = {
  expected: ["left behind"],
  reason: "a new claim may be bound to a volume with data later",
  doc: "docs/how-to/persistent-volumes.md#change-a-mount",
};

for (const [variant, options] of Object.entries({
  "a deploy": {},
  "a dry run": { isDryRun: true },
  "a deploy with the claim last": { isReversed: true },
})) {
  testParity([
    {
      situation: `${variant} is refused when a renamed volume leaves data behind`,
      run: async (web) => {
        await web.deploy({ volume: "data" });
        return await review(web, { volume: "other" }, options);
      },
      expected: { refused: ["starts empty"] },
      differences: { Deployment: hasNewClaim, StatefulSet: hasNewClaim },
    },
    {
      situation: `${variant} names the nodes that cannot hold a replicated volume`,
      run: async (web) => {
        await web.api.apply(replicatedClass);
        removeBtrfs(web);
        return await review(web, replicated, options);
      },
      expected: { refused: ["no pool"] },
      differences: { Deployment: onlyWarns, StatefulSet: onlyWarns },
    },
  ]);
}

const mysql = { ...replicated, image: "mysql:8.4" };

function reviewMysql(kernel: string, args: readonly string[] = [], options: Options = {}) {
  return async (web: Workload) => {
    await web.api.apply(replicatedClass);
    web.cluster.kernel = kernel;
    const flags = args.length > 0 && { service: { command: args }, container: { args } };
    return await review(web, { ...mysql, ...flags }, options);
  };
}

function reviewRunningMysql(next: Settings) {
  return async (web: Workload) => {
    await web.api.apply(replicatedClass);
    await web.submit(mysql);
    runWithGroups(web);
    web.cluster.kernel = "6.1.0";
    return await review(web, next);
  };
}

testParity([
  ...["6.1.0", "6.12", "6.12.76", "6.14.11"].map((kernel) => ({
    situation: `MySQL in a pool is refused on Linux ${kernel}`,
    run: reviewMysql(kernel),
    expected: { refused: ["direct I/O"] },
  })),
  ...["6.12.77", "6.15.0", "7.0.1"].map((kernel) => ({
    situation: `MySQL in a pool gets no warning on Linux ${kernel}`,
    run: reviewMysql(kernel),
    expected: [],
  })),
  {
    situation: "MySQL in a pool is also refused with the claim last",
    run: reviewMysql("6.1.0", [], { isReversed: true }),
    expected: { refused: ["direct I/O"] },
  },
  {
    situation: "MySQL that runs in a pool gets only a warning while its containers stay",
    options: { hasPools: true },
    run: reviewRunningMysql({ ...mysql, spec: { minReadySeconds: 5 } }),
    expected: ["direct I/O"],
  },
  {
    situation: "MySQL that runs in a pool cannot be updated without the setting",
    options: { hasPools: true },
    run: reviewRunningMysql({ ...mysql, image: "mysql:8.4.1" }),
    expected: { refused: ["direct I/O"] },
  },
  {
    situation: "the setting that the refusal names ends it",
    run: reviewMysql("6.12", ["--innodb-flush-method=fsync"]),
    expected: [],
  },
  {
    situation: "MySQL on a plain volume gets no warning",
    run: (web) => review(web, { volume: "data", image: "mysql:8.4" }),
    expected: [],
  },
  {
    situation: "an update that keeps its replicated volume has no warning and asks no node",
    run: async (web) => {
      await web.api.apply(replicatedClass);
      await web.deploy(replicated);
      removeBtrfs(web);
      return await review(web, { ...replicated, image: "web:2" });
    },
    expected: [],
  },
  {
    situation: "a volume that was renamed while its service was removed leaves data behind",
    run: async (web) => {
      await web.deploy({ volume: "data" });
      web.cluster.submit({ kind: "remove_services", services: [web.key] });
      web.run();
      return await review(web, { volume: "other" });
    },
    expected: { refused: ["starts empty"] },
    differences: { Deployment: hasNewClaim, StatefulSet: hasNewClaim },
  },
  {
    situation: "a database that loses its mount is refused",
    run: async (web) => {
      const image = "redis:8";
      await web.deploy({ image, volume: "data" });
      return await review(web, { image });
    },
    expected: { refused: ["starts empty"] },
  },
  {
    situation: "a rollback to a revision without the volume leaves data behind",
    run: async (web) => {
      await web.deploy();
      await web.deploy({ volume: "data" });
      return await submitCommand(web, {
        kind: "roll_back_service",
        service: web.key,
        nowMs: web.cluster.now,
      });
    },
    expected: ["left behind"],
  },
  {
    situation: "scaling up splits a host path",
    run: async (web) => {
      await web.deploy(hostPath);
      return await submitCommand(web, {
        kind: "scale_service",
        service: web.key,
        replicas: 2,
        nowMs: web.cluster.now,
      });
    },
    expected: [],
    differences: { Deployment: splitsHostPath, StatefulSet: splitsHostPath },
  },
  {
    situation: "replicas share a host path",
    alsoFor: ["DaemonSet"],
    run: (web) => review(web, { ...hostPath, replicas: 2 }),
    expected: [],
    differences: { Deployment: splitsHostPath, StatefulSet: splitsHostPath },
  },
]);
