// The old proxy's side of a hot restart: it serves its open connections until they end, and takes
// requests from the current proxy on a control socket of its own.

import { existsSync } from "node:fs";
import type { Logger } from "../../../lib/index.ts";
import type { ControlRequest, ControlResponse } from "../../control-protocol.ts";
import { orphanedMaxMs, unsupervisedMaxMs } from "../limits.ts";
import type { WorkerPool } from "../workers/worker-pool.ts";
import { ControlSocket } from "./control-socket.ts";

const supervisionCheckMs = 5_000;

/** Later releases find old proxies by this name, so it must not change. */
export function oldProxySocketPath(socketPath: string, pid: number): string {
  return `${socketPath}.${pid}`;
}

type OldProxyServerOptions = {
  /** The control socket of the node's current proxy. */
  readonly socketPath: string;
  readonly pool: WorkerPool;
  readonly logger: Logger;
};

/** Opens this process's own control socket. It must exist before the successor looks for it. */
export async function openOldProxyServer({
  socketPath,
  pool,
  logger,
}: OldProxyServerOptions): Promise<AsyncDisposable> {
  let supervisedAtMs = performance.now();

  async function handle(request: ControlRequest): Promise<ControlResponse> {
    switch (request.kind) {
      case "supervise":
        if (request.restrictions !== undefined) {
          supervisedAtMs = performance.now();
          await pool.restrict(request.restrictions);
        }
        return { kind: "supervise", ...(await pool.describeConnections()) };
      case "inUse":
        return { kind: "inUse", counts: await pool.inUse(request.taskIds) };
      case "demand":
        return { kind: "demand", services: await pool.demand() };
      case "stop":
        logger.info(await pool.describeConnections(), "old proxy is closing its connections");
        await pool.endRetirement();
        return { kind: "stop" };
      default:
        throw new Error(`This proxy was replaced. Send the request to ${socketPath}.`);
    }
  }

  const resources = new AsyncDisposableStack();
  const path = oldProxySocketPath(socketPath, process.pid);
  resources.use(await ControlSocket.open({ path, handle, onAttached: () => undefined }));
  const check = setInterval(() => {
    const limitMs = existsSync(socketPath) ? unsupervisedMaxMs : orphanedMaxMs;
    if (performance.now() - supervisedAtMs < limitMs) return;
    clearInterval(check);
    logger.warn({}, "no current proxy supervises this old one, which closes its connections");
    void pool.endRetirement();
  }, supervisionCheckMs);
  resources.use(check);
  return resources;
}
