// Serves the routes for protected volumes, and the peer RPCs that reach snapshots on other nodes.

import { z } from "zod";
import { bindHandlers } from "../../../api/server/handler.ts";
import { groupIdSchema } from "../../../model/state/replication/volume-group.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import type { LocalPools } from "../local-pools.ts";
import type { RequestDeps } from "../requests/request-deps.ts";
import { snapshotSchema } from "../snapshot-schema.ts";
import { replicationHandlers } from "./replication-handlers.ts";

const request = z.object({ group: groupIdSchema });

const protocols = {
  list: unaryProtocol({
    id: "/skein/snapshot-list/1",
    request,
    response: z.array(snapshotSchema).readonly(),
    timeoutMs: 10_000,
  }),
  take: unaryProtocol({ id: "/skein/snapshot-take/1", request, response: snapshotSchema }),
  remove: unaryProtocol({
    id: "/skein/snapshot-remove/1",
    request: request.extend({ name: z.string() }),
    response: z.void(),
  }),
};

export function startReplicationApi(
  context: NodeContext,
  { facts, pools }: FactsSource & { readonly pools: LocalPools },
) {
  const deps: RequestDeps = {
    facts,
    submit: context.submit,
    clock: context.clock,
    catchUp: (options) => context.raft.barrier(options),
    snapshots: {
      list: serveUnary(context, protocols.list, ({ group }, options) =>
        pools.listSnapshots(group, options),
      ),
      take: serveUnary(context, protocols.take, ({ group }, options) =>
        pools.takeSnapshot(group, options),
      ),
      remove: serveUnary(context, protocols.remove, ({ group, name }, options) =>
        pools.deleteSnapshot(group, name, options),
      ),
    },
  };
  return { handlers: bindHandlers(replicationHandlers, deps) };
}
