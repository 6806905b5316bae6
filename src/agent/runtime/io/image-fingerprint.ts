// Parses image metadata and computes a fingerprint that is the same in every engine.

import { hash } from "node:crypto";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { z } from "zod";
import type { LocalImageInfo } from "../image-store.ts";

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

const stringListSchema = z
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
  RepoTags: stringListSchema,
  RepoDigests: stringListSchema,
  Descriptor: z.object({ mediaType: z.string().optional() }).nullish(),
  Config: settingsSchema,
  RootFS: z.object({ Layers: stringListSchema }),
});

const configSchema = z.object({
  os: z.string().default(""),
  architecture: z.string().default(""),
  config: settingsSchema,
  rootfs: z.object({ diff_ids: stringListSchema }),
});

function parseEnvironment(entries: unknown): Readonly<Record<string, string>> {
  const pairs = (Array.isArray(entries) ? entries : []).map((entry) => {
    const [name, ...value] = String(entry).split("=");
    return [name, value.join("=")];
  });
  return Object.fromEntries(pairs);
}

/** Parses the output of `docker image inspect`. */
export function parseImageInspection(inspection: unknown): LocalImageInfo {
  const image = inspectionSchema.parse(inspection);
  return {
    ...computeIdentity(
      `${image.Os || "linux"}/${image.Architecture}`,
      image.RootFS.Layers,
      image.Config,
    ),
    id: image.Id,
    user: String(image.Config?.["User"] ?? ""),
    environment: parseEnvironment(image.Config?.["Env"]),
    volumes: Object.keys(image.Config?.["Volumes"] ?? {}),
    size: image.Size,
    createdAtMs: Date.parse(image.Created) || 0,
    tags: image.RepoTags,
    digests: image.RepoDigests,
    ...(image.Descriptor?.mediaType && { mediaType: image.Descriptor.mediaType }),
  };
}

type Identity = Pick<LocalImageInfo, "fingerprint" | "platform" | "layers">;

/** Parses an OCI image configuration. */
export function parseImageIdentity(configuration: unknown): Identity {
  const { os, architecture, config, rootfs } = configSchema.parse(configuration);
  return computeIdentity(`${os || "linux"}/${architecture}`, rootfs.diff_ids, config);
}

/**
 * Computes a fingerprint from the configuration in an archive that Podman has saved. Its inspection
 * omits the health check and the shell.
 */
export async function readPodmanFingerprint(archive: AsyncIterable<Uint8Array>): Promise<string> {
  const entries = (await import("tar-stream")).extract();
  // An input error also surfaces through the iteration of `entries`.
  pipeline(archive, entries).catch(() => undefined);
  let configuration: unknown;
  for await (const entry of entries) {
    if (/^[0-9a-f]{64}\.json$/.test(entry.header.name)) configuration = await json(entry);
    else entry.resume();
  }
  return parseImageIdentity(configuration).fingerprint;
}

function computeIdentity(
  platform: string,
  layers: readonly string[],
  settings: z.infer<typeof settingsSchema>,
): Identity {
  const values = [
    ...settingKeys.map((key) => settings?.[key]),
    ...healthKeys.map((key) => settings?.Healthcheck?.[key]),
  ];
  const fingerprint = hash("sha256", JSON.stringify([platform, layers, values.map(canonicalize)]));
  return { fingerprint, platform, layers };
}

/** Normalizes unset values, which are absent, null or empty depending on the engine version. */
function canonicalize(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value || null;
  const items = Array.isArray(value)
    ? value
    : Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return items.length === 0 ? null : items;
}
