import type { ServeKubernetes } from "../../../api/server/io/kubernetes-endpoint.ts";
import { abortOnDispose } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { KubernetesDeps } from "./deps.ts";

/** Loads the rest of this feature with the first authenticated request. */
export function startKubernetes(
  context: NodeContext,
  features: Omit<KubernetesDeps, keyof NodeContext>,
): ServeKubernetes {
  const signal = abortOnDispose(context.resources);
  const load = lazy(async () => {
    const { createKubernetesApi } = await import("./create-api.ts");
    return createKubernetesApi({ ...context, ...features, signal });
  });
  return async (exchange) => (await load())(exchange);
}
