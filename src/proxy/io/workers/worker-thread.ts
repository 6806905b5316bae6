// The entry point of a proxy worker thread, which runs an engine on commands from the main thread.

import { type MessagePort, parentPort, Worker, workerData } from "node:worker_threads";
import { type ServiceKey, silentLogger, type TaskId } from "../../../lib/index.ts";
import { systemRandom } from "../../../lib/io/system.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import type { RouteTable } from "../../route-table.ts";
import type { ServingKeys } from "../../serving-keys.ts";
import { keyOfPort } from "../listeners/bindings.ts";
import type { SharedPorts } from "../listeners/listener-set.ts";
import { type Closing, ProxyEngine } from "../proxy-engine.ts";
import { SharedBuckets } from "./shared-buckets.ts";
import type { Team } from "./team.ts";

const role = "proxy worker";

type Kit = Pick<Team, "census"> & { readonly buckets: SharedArrayBuffer };
export type Orders = ReturnType<typeof ordersOf>;
export type Report =
  | { readonly id: number; readonly result: unknown }
  | { readonly fields: Record<string, unknown>; readonly warning: string };

/** The thread runs this module, which stays a separate chunk only if it is imported dynamically. */
export function startWorker(kit: Kit): Worker {
  return new Worker(import.meta.filename, { workerData: { role, kit }, execArgv: [] });
}

/**
 * Creates an engine that serves only clients. The main thread handles discovery and other nodes.
 */
function ordersOf({ census, buckets }: Kit, first: MessagePort) {
  let ports: SharedPorts = new Map();
  let ended: Promise<unknown> | undefined;
  const warn = (fields: object, warning: string) => first.postMessage({ fields, warning });
  const engine = new ProxyEngine({
    random: systemRandom,
    isDaemonAttached: () => false,
    logger: { ...silentLogger, warn, error: warn },
    team: {
      census,
      buckets: new SharedBuckets(buckets),
      listenersOf: (_cluster, entrances) =>
        entrances.flatMap((wanted) => {
          const host = ports.get(keyOfPort(wanted));
          return host === undefined ? [] : { ...wanted, host, sharing: "join" };
        }),
    },
  });
  return {
    configure: (configuration: ProxyConfiguration) =>
      engine.configure({ ...configuration, httpsLeftPath: undefined }),
    keys: (keys: ServingKeys) => engine.setKeys(keys),
    // Renumber the table, since a removal notice changes it without changing its version.
    table: (table: RouteTable) => engine.apply({ ...table, version: engine.tableVersion + 1 }),
    ports: (shared: SharedPorts) => {
      ports = shared;
      return engine.listen();
    },
    inUse: (tasks: readonly TaskId[]) => tasks.map((task) => engine.inUse(task)),
    stats: () => engine.stats(),
    demand: () => engine.demands.take(),
    traffic: () => engine.takeTraffic(),
    pollHeldServices: (services: readonly ServiceKey[]) => engine.demands.wanted(services),
    close: async (how: Closing) => {
      ({ ended } = await engine.close(how));
    },
    end: async () => {
      await ended;
      await engine[Symbol.asyncDispose]();
    },
  };
}

function serve(first: MessagePort, orders: Orders): void {
  type Order = { readonly id: number; readonly name: keyof Orders; readonly argument: never };
  const obey = async ({ id, name, argument }: Order) =>
    first.postMessage({ id, result: await orders[name](argument) });
  // A failed command ends the thread, which must not keep serving stale state.
  first.on("message", (order) => void obey(order));
}

if (workerData?.role === role && parentPort !== null)
  serve(parentPort, ordersOf(workerData.kit, parentPort));
