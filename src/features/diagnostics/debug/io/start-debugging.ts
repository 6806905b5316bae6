import type { DebugHandlers } from "../../../../api/contract/contract.ts";
import type { Handlers } from "../../../../api/contract/index.ts";
import type { Base } from "../../../../node/base.ts";
import type { DebugParts } from "./machine-desk.ts";

const protocol = "/skein/debug/1";

/** Bundles and log levels, for this machine and of it. Loads nothing until somebody asks. */
export function startDebugging(
  base: Base,
  parts: Omit<DebugParts, "base" | "protocol"> & {
    /** Whose answers a bundle is made of. */
    readonly handlers: Omit<Handlers, keyof DebugHandlers>;
  },
): DebugHandlers {
  const desk = async () =>
    new (await import("./machine-desk.ts")).MachineDesk({ ...parts, base, protocol });
  parts.network.handle(protocol, async (_, body, wanted) => (await desk()).serve(body, wanted));
  return {
    listLogLevels: async ({ query, signal }) => (await desk()).levels(query.nodes, { signal }),
    setLogLevel: async ({ query, body, signal }) =>
      (await desk()).levels(query.nodes, { change: body, signal }),
    async *debugBundle(request) {
      const { bundleFiles } = await import("./bundle-files.ts");
      yield* bundleFiles({ ...parts, desk: await desk(), state: base.store.state }, request);
    },
  };
}
