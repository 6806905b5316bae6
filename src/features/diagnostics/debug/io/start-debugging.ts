import type { DebugHandlers } from "../../../../api/contract/contract.ts";
import type { Handlers } from "../../../../api/contract/index.ts";
import type { NodeContext } from "../../../../node/context.ts";

const protocol = "/skein/debug/1";

/** Bundles and log levels, for this machine and of it. Loads nothing until somebody asks. */
export function startDebugging(
  context: NodeContext,
  /** The handlers whose responses make up a bundle. */
  sources: Omit<Handlers, keyof DebugHandlers>,
) {
  const desk = async () =>
    new (await import("./machine-desk.ts")).MachineDesk({ ...context, protocol });
  context.network.handle(protocol, async (_, body, wanted) => (await desk()).serve(body, wanted));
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
