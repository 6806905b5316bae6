import { bindHandlers } from "../../../api/server/handler.ts";
import type { NodeContext } from "../../../node/context.ts";
import { createTrustRoot } from "../../../transport/io/pki/trust-roots.ts";
import { rotationHandlers } from "../rotation-handlers.ts";
import { startRotationLoop } from "../rotation-loop.ts";
import { requireKey, resealEntry } from "./reseal.ts";

export function startKeyRotation(context: NodeContext) {
  const { trust, raft, credentials, resources } = context;
  const logger = context.logger.child({ part: "trust" });
  resources.use(
    startRotationLoop({
      ...context,
      logger,
      status: raft.status,
      generate: async (generation) => {
        const active = trust.activeRoot();
        const signer = { ...active, ...requireKey(trust.clusterKeys.get(), active.generation) };
        const { clusterId } = credentials;
        const { root, key } = await createTrustRoot({ clusterId, generation, signer });
        const { clusterPublicKey } = root;
        return { root, save: () => trust.addKey({ ...key, generation, clusterPublicKey }) };
      },
      reseal: (entry, root) => resealEntry(entry, root, { keys: trust.clusterKeys.get(), logger }),
    }),
  );
  return { handlers: bindHandlers(rotationHandlers, context) };
}
