// Parses image metadata and computes a fingerprint that is the same in every engine.

import { hash } from "node:crypto";
import { z } from "zod";
import type { ImageFacts } from "../image-store.ts";

/**
 * The image settings that affect a container. Fingerprints are stored in service specs, so this
 * list and its hashed form must never change.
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
/** Omits `StartInterval`, which older engines do not report. */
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

/** Parses the output of `docker image inspect`. */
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

/** Parses an OCI image configuration. */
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

/** Normalizes unset values, which are absent, null or empty depending on the engine version. */
function canonical(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value || null;
  const items = Array.isArray(value)
    ? value
    : Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return items.length === 0 ? null : items;
}
