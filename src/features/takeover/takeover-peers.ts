// The peer RPCs of a Compose takeover: list a node's inventory, create a directory, stop a
// container.

import { z } from "zod";
import type { ContainerRuntime } from "../../agent/runtime/index.ts";
import { messageOf } from "../../lib/index.ts";
import {
  type RpcHost,
  serveStream,
  serveUnary,
  streamProtocol,
  unaryProtocol,
} from "../../transport/index.ts";
import { inventoryQuerySchema, inventorySchema, takeInventory } from "./inventory.ts";

const inventoryProtocol = unaryProtocol({
  id: "/skein/takeover-inventory/1",
  request: inventoryQuerySchema,
  response: inventorySchema.nullable(),
  timeoutMs: 20_000,
});

/** A stream, because a container's grace period may exceed the limit of a unary call. */
const actionProtocol = streamProtocol({
  id: "/skein/takeover-action/1",
  request: z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("create_directory"), path: z.string().startsWith("/") }),
    z.object({ kind: z.literal("disable_container"), id: z.string() }),
  ]),
  response: z.object({ error: z.string().optional() }),
});

export type TakeoverPeers = ReturnType<typeof serveTakeover>;

export function serveTakeover(
  host: RpcHost,
  runtime: Pick<ContainerRuntime, "foreign" | "volumes" | "info">,
) {
  const { foreign, volumes } = runtime;
  return {
    inventory: serveUnary(host, inventoryProtocol, (query, options) =>
      takeInventory(runtime, query, options),
    ),
    act: serveStream(host, actionProtocol, async function* (action, options) {
      try {
        if (action.kind === "create_directory") {
          if (!(await volumes?.probe(action.path, options)))
            await volumes?.makePath(action.path, options);
        } else if ((await foreign?.list(options))?.some(({ id }) => id === action.id)) {
          await foreign?.disable(action.id, options);
        }
        yield {};
      } catch (error) {
        yield { error: messageOf(error) };
      }
    }),
  };
}
