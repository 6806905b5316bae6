// Keeps a deploy from taking the image that this host has built for another namespace.
//
// An engine has one image under a name, whichever namespace it was for. So the CLI records what
// each name last stood for. A label would give each namespace other content for the same code.

import { hash } from "node:crypto";
import { z } from "zod";
import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { listVariants } from "../../../model/spec/images/platform-images.ts";
import {
  type BuildSpec,
  containersOf,
  isPinned,
  oneOffOrigin,
  pinByContent,
  withoutPin,
} from "../../../model/spec/index.ts";
import { UserState } from "../user-state.ts";
import { findBuildCommit, hasUncommittedChanges } from "./build-commit.ts";
import type { ImageBuilder } from "./builder.ts";
import { findLocalVariants, type LocalVariant } from "./docker-command.ts";
import { readAge } from "./stale-build.ts";

const originSchema = z.object({
  id: z.string(),
  /** A later time means that the user has built the same content again, perhaps for another use. */
  builtAtMs: z.number().optional(),
  namespace: z.string(),
  /** Absent if the build needed no cluster. */
  clusterId: z.string().optional(),
  commit: z.string().optional(),
  /** Absent if the user built the image for no namespace, and this one was the first to deploy it. */
  inputs: z.object({ keysHash: z.string(), isModified: z.boolean() }).optional(),
});

type Origin = z.infer<typeof originSchema>;
type Target = Pick<Origin, "namespace" | "clusterId">;

/** A local image that the namespace must not take. */
export type ForeignBuild = {
  /** Completes "the local image …". */
  readonly reason: string;
  /** False if it may just as well be the wanted code, which a build then reproduces. */
  readonly isCertain: boolean;
  /** The namespace runs another image of that name, which a new build would replace. */
  readonly hasOwn: boolean;
};

/** Records and checks for which namespace the local images of a project were built. */
export class BuildOrigins {
  readonly #context: DeployContext;
  readonly #builder: ImageBuilder;
  readonly #target: Target;
  readonly #state: UserState;

  constructor(context: DeployContext, builder: ImageBuilder, target: Target) {
    this.#context = context;
    this.#builder = builder;
    this.#target = target;
    this.#state = new UserState(context.environment, "builds");
  }

  /** Builds the image, and records that it is for this namespace. */
  async build(build: BuildSpec, options: { isQuiet?: boolean } = {}) {
    const source = await this.#readSource(build);
    const variants = await this.#builder.build(build, options);
    if (variants[0] !== undefined) {
      const { id, builtAtMs } = variants[0];
      this.#write(build, { id, builtAtMs, ...this.#target, ...source });
    }
    return variants;
  }

  /** Records that this namespace has deployed an image. Call it after the upload. */
  async recordDeploy(build: BuildSpec, local: LocalVariant): Promise<void> {
    const known = this.#read(build, local);
    const isCurrent = known !== undefined && known.builtAtMs === local.builtAtMs;
    const origin = isCurrent ? known : await this.#claim(build, local);
    // A node that shares the engine tags the image, which the engine dates like a build.
    const [tagged] = await findLocalVariants(this.#context, build.image, []);
    if (tagged?.id === local.id) this.#write(build, { ...origin, builtAtMs: tagged.builtAtMs });
  }

  /** The origin of an image that the user has built for no namespace. */
  async #claim(build: BuildSpec, local: LocalVariant): Promise<Origin> {
    const context = this.#context;
    const origin = { id: local.id, ...this.#target };
    const directory = this.#builder.findDirectory(build);
    if (directory === undefined) return origin;
    const ageMs = (await readAge(context, local)) ?? 0;
    const commit =
      (await findBuildCommit(context, directory, ageMs)) ??
      (await findBuildCommit(context, directory, 0));
    return { ...origin, commit };
  }

  /** Returns undefined if the namespace may deploy the local image. */
  async findForeign(build: BuildSpec, local: LocalVariant): Promise<ForeignBuild | undefined> {
    const { client, signal } = this.#context;
    const { namespace, clusterId } = this.#target;
    const origin = this.#read(build, local);
    const isThisCluster = (origin?.clusterId ?? clusterId) === clusterId;
    if (origin?.namespace === namespace && isThisCluster) return undefined;
    const difference = origin && (await this.#describeDifference(build, origin));
    if (origin !== undefined && difference === undefined) return undefined;

    const pinned = pinByContent(build.image, local.fingerprint);
    const users = new Set<string>();
    let hasOwn = false;
    for (const { spec } of await client.call("listServices", { query: {}, signal })) {
      for (const { template } of containersOf(spec.template)) {
        const { image } = template;
        if (!isPinned(image) || withoutPin(image) !== build.image) continue;
        // A one-off job may try an image that nobody has chosen to deploy.
        const isOwn = spec.namespace === namespace && oneOffOrigin(spec) === undefined;
        const isLocal = listVariants(template).includes(pinned);
        if (isOwn && isLocal) return undefined;
        if (isOwn) hasOwn = true;
        if (isLocal && spec.namespace !== namespace) users.add(spec.namespace);
      }
    }
    if (origin !== undefined) {
      const where = isThisCluster ? origin.namespace : `${origin.namespace} in another cluster`;
      const reason = `was built for ${where}, ${difference}`;
      const isCertain = origin.builtAtMs === local.builtAtMs;
      return { reason, isCertain, hasOwn };
    }
    if (users.size === 0) return undefined;
    return { reason: `is that of ${[...users].join(", ")}`, isCertain: false, hasOwn };
  }

  /**
   * Says why an image may differ from a build of the checked-out commit. One that was built for a
   * namespace has to be provably the same. One that was built for none has to be provably different.
   */
  async #describeDifference(build: BuildSpec, origin: Origin): Promise<string | undefined> {
    const { commit, inputs } = await this.#readSource(build);
    if (origin.commit !== undefined && origin.commit !== commit)
      return `from commit ${origin.commit.slice(0, 7)}`;
    if (origin.inputs === undefined) return undefined;
    if (origin.commit === undefined) return "outside Git";
    if (origin.inputs.isModified) return "with uncommitted changes";
    return origin.inputs.keysHash === inputs.keysHash ? undefined : "with other build settings";
  }

  async #readSource(build: BuildSpec) {
    const context = this.#context;
    const directory = this.#builder.findDirectory(build);
    const keysHash = hash("sha256", JSON.stringify(build.keys));
    if (directory === undefined) return { inputs: { keysHash, isModified: false } };
    const commit = await findBuildCommit(context, directory, 0);
    const isModified = commit !== undefined && (await hasUncommittedChanges(context, directory));
    return { commit, inputs: { keysHash, isModified } };
  }

  #read({ image }: BuildSpec, local: LocalVariant): Origin | undefined {
    const text = this.#state.read(image, "image");
    const origin = text === undefined ? undefined : originSchema.safeParse(JSON.parse(text)).data;
    return origin?.id === local.id ? origin : undefined;
  }

  #write({ image }: BuildSpec, origin: Origin): void {
    this.#state.write(image, "image", JSON.stringify(origin));
  }
}
