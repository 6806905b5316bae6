import { z } from "zod";
import type { Abortable } from "../../../../lib/index.ts";
import { type DockerEngine, engineStatusOf } from "./docker-engine.ts";

const networkSchema = z.object({ Options: z.record(z.string(), z.string()).nullish() });

/** Whether the engine drops traffic between the containers of a network, as with `icc: false`. */
export async function isNetworkIsolated(
  engine: DockerEngine,
  network: string,
  options: Abortable,
): Promise<boolean> {
  const inspect = () => engine.docker.getNetwork(encodeURIComponent(network)).inspect();
  try {
    const { Options } = networkSchema.parse(
      await engine.call(`Cannot inspect network ${network}`, inspect, options),
    );
    return /^(?:0|f|false)$/i.test(Options?.["com.docker.network.bridge.enable_icc"] ?? "");
  } catch (error) {
    if (engineStatusOf(error) === 404) return false;
    throw error;
  }
}
