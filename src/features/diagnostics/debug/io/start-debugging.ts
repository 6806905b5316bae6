import type { DebugHandlers } from "../../../../api/contract/contract.ts";
import type { Handlers } from "../../../../api/contract/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary } from "../../../../transport/index.ts";
import { debugProtocol } from "./debug-protocol.ts";
import type { MachineDesk } from "./machine-desk.ts";

/** Bundles and log levels, for this machine and of it. Loads nothing until somebody asks. */
export function startDebugging(
  context: NodeContext,
  /** The handlers whose responses make up a bundle. */
  sources: Omit<Handlers, keyof DebugHandlers>,
) {
  const desk = async (): Promise<MachineDesk> =>
    new (await import("./machine-desk.ts")).MachineDesk({ ...context, call });
  const call = serveUnary(context, debugProtocol, async (request, options) =>
    (await desk()).answer(request, options),
  );
  const handlers: DebugHandlers = {
    listLogLevels: async ({ query, signal }) => (await desk()).levels(query.nodes, { signal }),
    setLogLevel: async ({ query, body, signal }) =>
      (await desk()).levels(query.nodes, { change: body, signal }),
    async *debugBundle(request) {
      const { bundleFiles } = await import("./bundle-files.ts");
      yield* bundleFiles({ handlers: sources, desk: await desk(), state: context.state }, request);
    },
  };
  return { handlers };
}
