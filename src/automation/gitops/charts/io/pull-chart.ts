// Downloads a chart's archive from a Helm repository or an OCI registry.

import { hash } from "node:crypto";
import { z } from "zod";
import { toHttpUrl } from "../chart-hosts.ts";
import { maxArchiveBytes, maxIndexBytes, type RemoteChart } from "../remote-chart.ts";
import { findIndexEntry } from "../repository-index.ts";
import type { ChartClient } from "./chart-client.ts";

const manifestType = "application/vnd.oci.image.manifest.v1+json";
/** Helm wrote the second until 3.7. */
const layerTypes = ["application/vnd.cncf.helm.chart.content.v1.tar+gzip", "application/tar+gzip"];
const manifestSchema = z.object({
  layers: z
    .array(z.object({ mediaType: z.string(), digest: z.string().regex(/^sha256:[\da-f]{64}$/) }))
    .default([]),
});

/** Error messages are sentence fragments. */
export async function pullChart(client: ChartClient, chart: RemoteChart): Promise<Buffer> {
  const { repository, name, version } = chart;
  if (repository.startsWith("oci:"))
    return await pullArtifact(client, `${repository}/${name}`, version);
  const indexUrl = new URL(`${repository}/index.yaml`);
  const entry = findIndexEntry((await client.read(indexUrl, maxIndexBytes)).toString(), chart);
  if (entry === undefined)
    throw new Error("the repository does not list it. Check the name and the version.");
  const [address] = entry.urls;
  // An index may refer to a registry, as Bitnami's does.
  const [, artifact, tag = entry.version] =
    /^(oci:\/\/[^/]+\/[^:]+)(?::(.+))?$/.exec(address) ?? [];
  if (artifact !== undefined) return await pullArtifact(client, artifact, tag);
  return await readArchive(client, new URL(address, indexUrl), entry.digest);
}

async function pullArtifact(
  client: ChartClient,
  artifact: string,
  version: string,
): Promise<Buffer> {
  const { origin, pathname } = toHttpUrl(client.hosts, artifact);
  const base = `${origin}/v2${pathname}`;
  // A tag cannot contain a plus sign.
  const manifestUrl = new URL(`${base}/manifests/${version.replaceAll("+", "_")}`);
  const { layers } = await client.readJson(manifestUrl, manifestSchema, manifestType);
  const layer = layers.find(({ mediaType }) => layerTypes.includes(mediaType));
  if (layer === undefined) throw new Error("the artifact is not a Helm chart. Check its name.");
  return await readArchive(client, new URL(`${base}/blobs/${layer.digest}`), layer.digest);
}

async function readArchive(
  client: ChartClient,
  url: URL,
  digest: string | undefined,
): Promise<Buffer> {
  const archive = await client.read(url, maxArchiveBytes);
  const expected = /^(?:sha256:)?([\da-f]{64})$/.exec(digest ?? "")?.[1];
  if (expected === undefined || expected === hash("sha256", archive)) return archive;
  throw new Error(
    "the archive does not have the digest that the repository states. Tell its publisher, or choose another version.",
  );
}
