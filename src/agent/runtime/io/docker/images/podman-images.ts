// Recovers the image settings that Podman's Docker-compatible inspection omits.

import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import type { DockerEngine } from "../docker-engine.ts";

const nativeSchema = z.object({
  Healthcheck: z.object({ Test: z.array(z.string()).nullish() }).nullish(),
  History: z.array(z.object({ created_by: z.string().default("") })).nullish(),
});

/** The native inspection has the health check. Of a shell, only the history has a trace. */
export async function inspectOmittedSettings(
  engine: DockerEngine,
  image: string,
  options: Abortable,
) {
  const { Healthcheck, History } = nativeSchema.parse(
    await engine.call(
      `The image ${image} cannot be inspected`,
      (abortSignal) =>
        engine.dialLibpod(`/images/${encodeURIComponent(image)}/json`, { abortSignal }),
      options,
    ),
  );
  return {
    hasHealthCheck: (Healthcheck?.Test?.[0] ?? "NONE") !== "NONE",
    mayHaveAny: Boolean(Healthcheck || History?.some((step) => /\bSHELL \[/.test(step.created_by))),
  };
}
