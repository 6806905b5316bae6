// Reads and writes the Secrets in which Helm keeps revisions.

import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { ApiError } from "../../../../api/contract/problem.ts";
import type { ObjectClient } from "../../../../features/kubernetes/client/object-client.ts";
import { type KubeObject, nameOf, withMetadata } from "../../../../features/kubernetes/object.ts";
import { asObject } from "../../../../features/kubernetes/schema/json.ts";
import { messageOf } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { maxOutputBytes, maxReleaseBytes } from "../../render/limits.ts";
import { RenderError } from "../../render/rendered.ts";
import { type Release, releaseSchema } from "../release.ts";
import { type RevisionName, revisionLabels, secretNameOf } from "../revisions.ts";

type Labels = Readonly<Record<string, string>>;

export class ReleaseStore {
  readonly #api: ObjectClient;

  constructor(api: ObjectClient) {
    this.#api = api;
  }

  async read(revision: RevisionName): Promise<Release> {
    return await decodeRelease(await this.readSecret(revision));
  }

  async readSecret(revision: RevisionName): Promise<KubeObject> {
    const secret = await this.#api.find(pathOf(revision));
    if (secret) return secret;
    throw new ApiError(
      "conflict",
      `Revision ${revision.number} of the release ${revision.release} has just been deleted. Try again.`,
    );
  }

  async create(revision: RevisionName, release: Release, labels: Labels): Promise<void> {
    const { status } = release.info;
    const standard = {
      owner: "helm",
      name: revision.release,
      version: `${revision.number}`,
      status,
    };
    const object = {
      apiVersion: "v1",
      kind: "Secret",
      type: "helm.sh/release.v1",
      metadata: { name: secretNameOf(revision), labels: { ...labels, ...standard } },
      data: await encodeRelease(release),
    };
    await this.#api.apply({ path: pathOf(revision), object }, { manager: "helm" });
  }

  async markSuperseded(revision: RevisionName): Promise<void> {
    await this.#update(revision, await this.readSecret(revision), { status: "superseded" }, {});
  }

  /** Given its Secret, fails if that has changed since it was read. */
  async markInterrupted(revision: RevisionName, secret?: KubeObject): Promise<void> {
    const info = { status: "failed", description: "The sync of its Git source was interrupted" };
    const labels = { [revisionLabels.interrupted]: "true" };
    await this.#update(revision, secret ?? (await this.readSecret(revision)), info, labels);
  }

  async #update(revision: RevisionName, secret: KubeObject, info: Release["info"], added: Labels) {
    const release = await decodeRelease(secret);
    const labels = { ...secret.metadata?.labels, ...added, status: info.status };
    const data = await encodeRelease({ ...release, info: { ...release.info, ...info } });
    const object = { ...withMetadata(secret, { labels }), data };
    await this.#api.replace({ path: pathOf(revision), object });
  }
}

function pathOf(revision: RevisionName): string {
  return `/api/v1/namespaces/${revision.namespace}/secrets/${secretNameOf(revision)}`;
}

/** Helm's own base64 is inside that of the Secret. */
export async function decodeRelease(secret: KubeObject): Promise<Release> {
  try {
    const { release } = asObject(asObject(secret)["data"]);
    const packed = Buffer.from(Buffer.from(String(release), "base64").toString(), "base64");
    const json = await promisify(gunzip)(packed, { maxOutputLength: maxOutputBytes });
    return releaseSchema.parse(JSON.parse(json.toString()));
  } catch (cause) {
    throw new ApiError(
      "invalid",
      `The Secret ${nameOf(secret)} holds no readable Helm release (${messageOf(cause)}). Restore or delete it.`,
    );
  }
}

/** Helm would fail with an error about its Secret, which names no remedy. */
export async function checkReleaseSize(release: Release): Promise<void> {
  const size = Buffer.byteLength((await encodeRelease(release)).release, "base64");
  if (size <= maxReleaseBytes) return;
  throw new RenderError(
    "too_large",
    `The release of ${release.chart.metadata.name} has ${formatBytes(size)}, and the limit is ${formatBytes(maxReleaseBytes)}. Helm stores every file of the chart's folder: list unrelated ones in .helmignore.`,
  );
}

async function encodeRelease(release: Release) {
  const packed = await promisify(gzip)(JSON.stringify(release));
  return { release: Buffer.from(packed.toString("base64")).toString("base64") };
}
