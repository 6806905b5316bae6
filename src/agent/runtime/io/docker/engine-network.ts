import { z } from "zod";
import type { Abortable } from "../../../../lib/index.ts";
import { type DockerEngine, ignoreStatus } from "./docker-engine.ts";

const networkSchema = z.object({ Options: z.record(z.string(), z.string()).nullish() });

/** Whether the engine drops traffic between the containers of a network, as with `icc: false`. */
export async function isNetworkIsolated(
  engine: DockerEngine,
  network: string,
  options: Abortable,
): Promise<boolean> {
  const inspect = () => engine.docker.getNetwork(encodeURIComponent(network)).inspect();
  const found = await engine
    .call(`Cannot inspect network ${network}`, inspect, options)
    .then((inspection) => networkSchema.parse(inspection), ignoreStatus(404));
  return /^(?:0|f|false)$/i.test(found?.Options?.["com.docker.network.bridge.enable_icc"] ?? "");
}
