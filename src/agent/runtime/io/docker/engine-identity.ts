// Identifies an engine from its `/version` response, and negotiates the API version.

import { z } from "zod";
import { isAtLeast } from "../../../../lib/supported-versions.ts";

/** The newest API that Skein is tested with: that of Docker 28.5. */
const preferredApiVersion = "1.51";

const apiVersionSchema = z.string().regex(/^\d+\.\d+$/);
const versionSchema = z.object({
  Version: z.string(),
  ApiVersion: apiVersionSchema,
  MinAPIVersion: apiVersionSchema.catch("1.0"),
  Components: z.array(z.object({ Name: z.string() })).nullish(),
});

export type EngineIdentity = {
  readonly name: "docker" | "podman" | "unknown";
  /** `28.5.2` for Docker, and with the name for another engine: `Podman 5.8.6`. */
  readonly version: string;
  /** The version that requests name. Absent if the engine is unknown, which then picks its own. */
  readonly apiVersion?: string;
};

/** Picks the preferred API version, or the nearest that the engine supports. */
export function parseEngineIdentity(response: unknown): EngineIdentity {
  const { data } = versionSchema.safeParse(response);
  if (data === undefined) return { name: "unknown", version: "an unknown version" };
  const { Version, ApiVersion: newest, MinAPIVersion: oldest, Components } = data;
  const capped = isAtLeast(newest, preferredApiVersion) ? preferredApiVersion : newest;
  const apiVersion = isAtLeast(capped, oldest) ? capped : oldest;
  return Components?.some(({ Name }) => Name.startsWith("Podman"))
    ? { name: "podman", version: `Podman ${Version}`, apiVersion }
    : { name: "docker", version: Version, apiVersion };
}
