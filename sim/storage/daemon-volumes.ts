// The volume features of a simulated daemon, on either the production Raft or the simplified one.

import { hash } from "node:crypto";
import type { ContainerRuntime, VolumeStore } from "../../src/agent/runtime/index.ts";
import { deferPools } from "../../src/features/replication/io/start-replication.ts";
import { startGroupPlanner } from "../../src/features/replication/planner/group-planner.ts";
import type { ReplicatorDeps } from "../../src/features/replication/replicator/deps.ts";
import {
  type Replicator,
  startReplicator,
} from "../../src/features/replication/replicator/replicator.ts";
import { runVolumes } from "../../src/features/volumes/io/start-volumes.ts";
import type { VolumeDeps } from "../../src/features/volumes/io/volume-deps.ts";
import type { Bytes } from "../../src/lib/blob-ref.ts";
import { ClockGuard } from "../../src/lib/expiry-clock.ts";
import type { Random } from "../../src/lib/index.ts";
import type { PrestartHook } from "../../src/node/feature.ts";
import type { FenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { orderPrestartHooks } from "../../src/node/prestart.ts";
import type { BlobStore } from "../../src/transport/blobs/blob-store.ts";
import { ContentError } from "../../src/transport/blobs/errors.ts";
import { ContentService } from "../../src/transport/blobs/index.ts";
import type { PeerNetwork } from "../../src/transport/index.ts";
import type { StorageContext } from "./context.ts";

/** What the volume features need of the rest of a daemon. */
export type VolumeNode = Pick<
  VolumeDeps,
  | "self"
  | "state"
  | "observations"
  | "isLeader"
  | "isSettled"
  | "submit"
  | "catchUp"
  | "clock"
  | "logger"
> & {
  readonly network: PeerNetwork;
  readonly random: Random;
};

type Options = VolumeNode & {
  readonly runtime: ContainerRuntime & { readonly volumes: VolumeStore };
  readonly dataDirectory: string;
  /** If set, the caller must also call `replicate`. */
  readonly hasPools: boolean;
};

type ReplicationOptions = Pick<ReplicatorDeps, "store" | "peers"> &
  Pick<Parameters<typeof startGroupPlanner>[0], "raft"> & { readonly fence: FenceWatch };

export type DaemonVolumes = ReturnType<typeof startDaemonVolumes>;

export function startDaemonVolumes(context: StorageContext, node: Options) {
  const { self, network, clock, runtime } = node;
  const replicatorStarted = Promise.withResolvers<Replicator>();
  const content = new ContentService({
    store: createMemoryBlobStore(),
    network,
    voters: () => [],
    nameOf: String,
    clock,
    signal: new AbortController().signal,
  });
  const volumes = runVolumes({
    ...node,
    content,
    recordEvent: (_reason, _volume, message) =>
      context.trace.line(() => `${self} reports: ${message}`),
    beforeFilling: async () => undefined,
    ...(node.hasPools && { pools: deferPools(() => replicatorStarted.promise) }),
  });
  const prestart = orderPrestartHooks({
    templates: notSimulated,
    logOrigin: notSimulated,
    image: notSimulated,
    takeover: notSimulated,
    volumesFrom: notSimulated,
    volumes: {
      ...volumes,
      // For a pod, this step changes owners and mounts on the real filesystem.
      bindPaths: async (request, options) =>
        request.pod ? request : await volumes.bindPaths(request, options),
    },
    fileSync: createSyncedVolumes(runtime.volumes),
    secrets: notSimulated,
    httpPort: notSimulated,
    hostPorts: notSimulated,
    podInputs: (request, bindVolumes, options) => bindVolumes(request, options),
    labelMounts: (request, addMounts, options) => addMounts(request, options),
  });

  async function replicate({ store, peers, raft, fence }: ReplicationOptions): Promise<Replicator> {
    const host = { ...(await volumes.loadReplicationHost()), enforcesLease: fence.enforcesLease };
    const replicator = startReplicator({
      ...node,
      expiryClock: new ClockGuard(clock),
      store,
      peers,
      host,
      barrier: node.catchUp,
    });
    replicatorStarted.resolve(replicator);
    startGroupPlanner({ ...node, raft });
    return replicator;
  }

  return { content, volumes, prestart, replicate };
}

const notSimulated: PrestartHook = async (request) => request;

/** Stands in for file sync, which creates the volume of a synced folder. */
function createSyncedVolumes(store: VolumeStore): PrestartHook {
  return async (request, options) => {
    for (const { source: name, delivery } of request.template.mounts) {
      if (name && delivery) await store.create({ name }, options);
    }
    return request;
  };
}

/** Creates an in-memory blob store for the archives of copies and imports. */
export function createMemoryBlobStore(): BlobStore {
  const blobs = new Map<string, Buffer>();
  async function put(bytes: Bytes) {
    const all = Buffer.concat(await Array.fromAsync(bytes));
    const digest = `sha256:${hash("sha256", all)}`;
    blobs.set(digest, all);
    return { digest, size: all.length };
  }
  async function* read(digest: string, offset = 0) {
    const bytes = blobs.get(digest);
    if (bytes === undefined) throw new ContentError("not_found", `There is no blob ${digest}.`);
    yield bytes.subarray(offset);
  }
  return {
    put,
    read,
    readFrom: read,
    has: (digest) => blobs.has(digest),
    digests: () => [...blobs.keys()],
    resume: async (_blob, rest) => void (await put(rest(0))),
    remove: async (digest) => void blobs.delete(digest),
  };
}
