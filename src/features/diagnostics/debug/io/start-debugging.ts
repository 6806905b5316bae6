import { bindHandlers } from "../../../../api/server/handler.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary } from "../../../../transport/index.ts";
import type { BundleSources } from "./bundle-files.ts";
import { debugHandlers } from "./debug-handlers.ts";
import { debugProtocol } from "./debug-protocol.ts";
import type { MachineDesk } from "./machine-desk.ts";

/**
 * Serves debug bundles and log levels to clients and peers. The implementation loads on first use.
 */
export function startDebugging(context: NodeContext, sources: BundleSources) {
  const desk = async (): Promise<MachineDesk> =>
    new (await import("./machine-desk.ts")).MachineDesk({ ...context, call });
  const call = serveUnary(context, debugProtocol, async (request, options) =>
    (await desk()).answer(request, options),
  );
  return { handlers: bindHandlers(debugHandlers, { state: context.state, desk, sources }) };
}
