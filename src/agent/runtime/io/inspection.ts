import { hash } from "node:crypto";
import { z } from "zod";
import type { ImageFacts } from "../image-store.ts";

/**
 * What a container takes from its image. Fingerprints are stored in services: this list and the
 * form in which it is hashed must never change.
 */
const settingKeys = [
  "Cmd",
  "Entrypoint",
  "Env",
  "ExposedPorts",
  "Labels",
  "Shell",
  "StopSignal",
  "User",
  "Volumes",
  "WorkingDir",
];
/** Without `StartInterval`, which older engines do not show. */
const healthKeys = ["Test", "Interval", "Timeout", "StartPeriod", "Retries"];

const texts = z
  .array(z.string())
  .nullish()
  .transform((list) => list ?? []);
const settingsSchema = z
  .looseObject({ Healthcheck: z.record(z.string(), z.unknown()).nullish() })
  .nullish();

const inspectionSchema = z.object({
  Id: z.string(),
  Os: z.string().default(""),
  Architecture: z.string().default(""),
  Created: z.string().default(""),
  Size: z.number().default(0),
  RepoTags: texts,
  RepoDigests: texts,
  Config: settingsSchema,
  RootFS: z.object({ Layers: texts }),
});

const configSchema = z.object({
  os: z.string().default(""),
  architecture: z.string().default(""),
  config: settingsSchema,
  rootfs: z.object({ diff_ids: texts }),
});

/** Of what `docker image inspect` says. */
export function factsOf(inspection: unknown): ImageFacts {
  const said = inspectionSchema.parse(inspection);
  return {
    ...identityOf(`${said.Os || "linux"}/${said.Architecture}`, said.RootFS.Layers, said.Config),
    id: said.Id,
    size: said.Size,
    createdAtMs: Date.parse(said.Created) || 0,
    tags: said.RepoTags,
    digests: said.RepoDigests,
  };
}

type Identity = Pick<ImageFacts, "fingerprint" | "platform" | "layers">;

/** Of the configuration that an image carries. */
export function identityIn(configuration: unknown): Identity {
  const { os, architecture, config, rootfs } = configSchema.parse(configuration);
  return identityOf(`${os || "linux"}/${architecture}`, rootfs.diff_ids, config);
}

function identityOf(
  platform: string,
  layers: readonly string[],
  settings: z.infer<typeof settingsSchema>,
): Identity {
  const values = [
    ...settingKeys.map((key) => settings?.[key]),
    ...healthKeys.map((key) => settings?.Healthcheck?.[key]),
  ];
  const fingerprint = hash("sha256", JSON.stringify([platform, layers, values.map(canonical)]));
  return { fingerprint, platform, layers };
}

/** What is not set is absent, null or empty, as the engine's version has it. */
function canonical(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value || null;
  const items = Array.isArray(value)
    ? value
    : Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return items.length === 0 ? null : items;
}
