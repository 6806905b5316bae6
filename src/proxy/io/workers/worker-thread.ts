// The entry point of a proxy worker thread, which runs an engine on commands from the main thread.

import { type MessagePort, parentPort, Worker, workerData } from "node:worker_threads";
import { type ServiceKey, silentLogger, type TaskId } from "../../../lib/index.ts";
import { systemRandom } from "../../../lib/io/system.ts";
import type { AccessRange, AccessSelection } from "../../access-log-protocol.ts";
import type { OldProxyRestrictions, ProxyConfiguration } from "../../control-protocol.ts";
import type { ServingKeys } from "../../serving-keys.ts";
import { formatPortKey } from "../../table/indexed-table.ts";
import type { PatchPart } from "../../table/table-patch.ts";
import type { SharedPorts } from "../listeners/listener-set.ts";
import { type ProxyCloseOptions, ProxyEngine } from "../proxy-engine.ts";
import { SharedBuckets } from "./shared-buckets.ts";
import type { WorkerRole } from "./worker-role.ts";

const role = "proxy worker";

type WorkerData = Pick<WorkerRole, "connectionCounts"> & { readonly buckets: SharedArrayBuffer };
export type WorkerCommands = ReturnType<typeof createCommands>;
export type WorkerMessage =
  | { readonly id: number; readonly result: unknown }
  | { readonly fields: Record<string, unknown>; readonly warning: string };

/** The thread runs this module, which stays a separate chunk only if it is imported dynamically. */
export function startWorker(data: WorkerData): Worker {
  return new Worker(import.meta.filename, { workerData: { role, kit: data }, execArgv: [] });
}

/**
 * Creates an engine that serves only clients. The main thread handles discovery and other nodes.
 */
function createCommands({ connectionCounts, buckets }: WorkerData, mainThread: MessagePort) {
  let ports: SharedPorts = new Map();
  let ended: Promise<unknown> | undefined;
  const warn = (fields: object, warning: string) => mainThread.postMessage({ fields, warning });
  const engine = new ProxyEngine({
    random: systemRandom,
    isDaemonAttached: () => false,
    logger: { ...silentLogger, warn, error: warn },
    workerRole: {
      connectionCounts,
      buckets: new SharedBuckets(buckets),
      selectListeners: (_cluster, frontends) =>
        frontends.flatMap((listener) => {
          const host = ports.get(formatPortKey(listener));
          return host === undefined ? [] : { ...listener, host, sharing: "join" };
        }),
    },
  });
  return {
    configure: (configuration: ProxyConfiguration) =>
      engine.configure({ ...configuration, httpsLeftPath: undefined }),
    keys: (keys: ServingKeys) => engine.setKeys(keys),
    patchTable: async (part: PatchPart) => {
      if (!(await engine.patch(part)))
        throw new Error("A patch does not match the worker's table.");
    },
    ports: (shared: SharedPorts) => {
      ports = shared;
      return engine.listen();
    },
    inUse: (tasks: readonly TaskId[]) => tasks.map((task) => engine.inUse(task)),
    stats: () => engine.stats(),
    demand: () => engine.demands.take(),
    traffic: () => engine.takeTraffic(),
    selectAccessLogs: (selection: AccessSelection) => engine.accessLog?.select(selection),
    readAccessLog: (range: AccessRange) => engine.accessLog?.read(range),
    pollHeldServices: (services: readonly ServiceKey[]) =>
      engine.demands.pollHeldServices(services),
    close: async (options: ProxyCloseOptions) => {
      ({ ended } = await engine.close(options));
    },
    restrict: (restrictions: OldProxyRestrictions) => engine.restrict(restrictions),
    endRetirement: () => engine.endRetirement(),
    end: async () => {
      await ended;
      await engine[Symbol.asyncDispose]();
    },
  };
}

function serve(mainThread: MessagePort, commands: WorkerCommands): void {
  type Command = {
    readonly id: number;
    readonly name: keyof WorkerCommands;
    readonly argument: never;
  };
  const run = async ({ id, name, argument }: Command) =>
    mainThread.postMessage({ id, result: await commands[name](argument) });
  // A failed command ends the thread, which must not keep serving stale state.
  mainThread.on("message", (command) => void run(command));
}

if (workerData?.role === role && parentPort !== null)
  serve(parentPort, createCommands(workerData.kit, parentPort));
