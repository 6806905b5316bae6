import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { posix } from "node:path";
import { z } from "zod";
import { codeOf, type Logger, messageOf, type NodeId } from "../../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../../lib/io/atomic-file.ts";
import type { MountSpec } from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import { anonymousLabel } from "../../../volume-store.ts";
import type { ContainerMount } from "../containers/docker-container.ts";

/**
 * An anonymous volume, declared by the image or by a mount without a source. Its name is derived
 * from its owner, so that the owner's next container inherits it.
 */
export type AnonymousVolume = {
  readonly target: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
};

/** Lists the mount targets of a container's anonymous volumes. */
export function listAnonymousTargets(
  mounts: readonly MountSpec[],
  others: {
    /** The volume paths that the image declares. */
    readonly declared: readonly string[];
    /** The targets inherited through `volumes_from`. */
    readonly taken: readonly string[];
  },
): readonly string[] {
  const explicit = mounts.filter(({ kind, source }) => kind === "volume" && source === undefined);
  const taken = new Set(
    [...mounts.map(({ target }) => target), ...others.taken].map(normalizeMountPath),
  );
  const declared = others.declared.filter((path) => !taken.has(normalizeMountPath(path)));
  return [...explicit.map(({ target }) => target), ...declared];
}

export function deriveAnonymousVolume(
  { volumeOwner = "", labels }: ContainerRequest,
  target: string,
  { nodeId, clusterId }: { readonly nodeId: NodeId; readonly clusterId: string },
): AnonymousVolume {
  // Daemons that share an engine must get different names.
  const ownerKey = JSON.stringify([clusterId, nodeId, volumeOwner, normalizeMountPath(target)]);
  const digest = createHash("sha256").update(ownerKey).digest("hex").slice(0, 12);
  const prefix = `${volumeOwner}${normalizeMountPath(target)}`
    .replace(/[^a-zA-Z0-9]+/g, "-")
    .slice(0, 100);
  const service = labels[containerLabels.service];
  return {
    target,
    name: `${prefix}-${digest}`,
    labels: {
      [anonymousLabel]: "",
      [containerLabels.clusterId]: clusterId,
      [containerLabels.nodeId]: nodeId,
      ...(service !== undefined && { [containerLabels.service]: service }),
    },
  };
}

const fileSchema = z.record(z.string(), z.string());

/**
 * Records the owners of engine-named anonymous volumes, which predate derived names. Once their
 * container is removed nothing else identifies the owner, and the daemon may restart before the
 * successor starts.
 */
export class RetainedVolumes {
  readonly #file: string | undefined;
  readonly #logger: Logger;
  readonly #names: Promise<Map<string, string>>;
  #written: Promise<void> = Promise.resolve();

  /** Without a `file`, the records are kept only in memory. */
  constructor(file: string | undefined, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    this.#names = this.#read();
  }

  async retain(owner: string, mounts: readonly ContainerMount[]): Promise<void> {
    const names = await this.#names;
    for (const { target, anonymousVolume } of mounts) {
      if (anonymousVolume === undefined) continue;
      names.set(keyOf(owner, target), anonymousVolume);
      this.#written = this.#written.then(() => this.#write(names));
    }
    await this.#written;
  }

  async find(owner: string, target: string): Promise<string | undefined> {
    return (await this.#names).get(keyOf(owner, target));
  }

  async #read(): Promise<Map<string, string>> {
    if (this.#file === undefined) return new Map();
    try {
      const names = fileSchema.parse(JSON.parse(await readFile(this.#file, "utf8")));
      return new Map(Object.entries(names));
    } catch (error) {
      if (codeOf(error) !== "ENOENT") {
        this.#logger.warn(
          { reason: messageOf(error) },
          "cannot read the owners of anonymous volumes; if a task starts with an empty one, its data may be in an unused Docker volume",
        );
      }
      return new Map();
    }
  }

  async #write(names: ReadonlyMap<string, string>): Promise<void> {
    if (this.#file === undefined) return;
    try {
      await writeFileAtomic(this.#file, JSON.stringify(Object.fromEntries(names)));
    } catch (error) {
      // A full disk must not prevent the removal of containers.
      this.#logger.warn(
        { reason: messageOf(error) },
        "cannot save the owners of anonymous volumes; check the data directory's disk space and permissions",
      );
    }
  }
}

function keyOf(owner: string, target: string): string {
  return JSON.stringify([owner, normalizeMountPath(target)]);
}

export function normalizeMountPath(path: string): string {
  return posix.join("/", path, ".").replace(/(?<=.)\/$/, "");
}
