// Asks a node what it lacks for pools and backups, before any volume needs them.

import { z } from "zod";
import { type Abortable, deadline, messageOf } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/rpc.ts";
import type { PoolStore } from "../../replication/pool.ts";
import type { CheckStorageSupport, StorageSupport } from "../storage-support.ts";

type Context = Pick<NodeContext, "network" | "clock" | "runtime">;

const measureTimeoutMs = 10_000;

const protocol = unaryProtocol({
  id: "/skein/storage-support/1",
  request: z.object({ volumes: z.array(z.string()).optional(), repositories: z.array(z.string()) }),
  response: z.object({
    pools: z
      .object({
        unsupported: z.string().optional(),
        freeBytes: z.number(),
        volumeBytes: z.record(z.string(), z.number()),
      })
      .optional(),
    repositories: z.record(z.string(), z.string()),
  }),
  timeoutMs: 20_000,
});

export function serveStorageSupport(
  context: Context,
  loadStore: () => Promise<PoolStore>,
): CheckStorageSupport {
  return serveUnary(context, protocol, async ({ volumes, repositories }, options) => {
    const problems: Record<string, string> = {};
    for (const address of repositories) {
      const problem = await checkRepository(address, options);
      if (problem !== undefined) problems[address] = problem;
    }
    const pools = volumes && (await checkPools(context, await loadStore(), volumes, options));
    return { ...(pools && { pools }), repositories: problems };
  });
}

async function checkPools(
  { clock, runtime }: Context,
  store: PoolStore,
  volumes: readonly string[],
  { signal }: Abortable,
): Promise<StorageSupport["pools"]> {
  const support = await store.probe({ signal });
  const volumeBytes: Record<string, number> = {};
  using limit = deadline(clock, { timeoutMs: measureTimeoutMs, signal });
  for (const name of support.unsupported ? [] : volumes) {
    const volume = await runtime.volumes?.find(name, { signal });
    // The conversion checks the space again, so a volume that is slow to measure can pass.
    if (volume) volumeBytes[name] = await store.measure(volume.mountpoint, limit).catch(() => 0);
  }
  return { ...support, volumeBytes };
}

async function checkRepository(address: string, { signal }: Abortable) {
  const { findResticProblem } = await import("./restic.ts");
  const problem = await findResticProblem(address, { signal });
  if (problem !== undefined || !address.startsWith("/")) return problem;
  const { checkRepositoryDirectory } = await import("./repository-directory.ts");
  return await checkRepositoryDirectory(address).then(() => undefined, messageOf);
}
