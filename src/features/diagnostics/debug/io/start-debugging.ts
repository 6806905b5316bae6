import { bindHandlers } from "../../../../api/server/handler.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary } from "../../../../transport/index.ts";
import type { BundleSources } from "./bundle-files.ts";
import { debugHandlers } from "./debug-handlers.ts";
import { debugProtocol } from "./debug-protocol.ts";
import type { DebugService } from "./debug-service.ts";

/**
 * Serves debug bundles and log levels to clients and peers. The implementation loads on first use.
 */
export function startDebugging(context: NodeContext, sources: BundleSources) {
  const debugService = async (): Promise<DebugService> =>
    new (await import("./debug-service.ts")).DebugService({ ...context, call });
  const call = serveUnary(context, debugProtocol, async (request, options) =>
    (await debugService()).handle(request, options),
  );
  return { handlers: bindHandlers(debugHandlers, { state: context.state, debugService, sources }) };
}
