// Builds a project's images with the Docker CLI.

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { stripVTControlCharacters } from "node:util";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import type { NodeView } from "../../../api/contract/index.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import { decodeText } from "../../../lib/text.ts";
import { normalizePlatform } from "../../../model/spec/images/platform.ts";
import { type BuildSpec, isLocalContext, type Manifest } from "../../../model/spec/index.ts";
import { toDockerBuildCommand } from "./build-command.ts";
import { findUsers, listBuildPlatforms } from "./build-platforms.ts";
import {
  dockerErrorHint,
  findLocalVariants,
  type LocalVariant,
  readDocker,
  runDocker,
} from "./docker-command.ts";

/** How much of a quiet build's output is kept, to be shown if it fails. */
const maxKeptOutput = 16_384;

/** Builds the images of one project on the host that runs the CLI. */
export class ImageBuilder {
  readonly #context: DeployContext;
  readonly #manifest: Manifest;
  readonly #files: ParseManifestOptions;
  #nodes: readonly NodeView[] | undefined;
  #hasBuildx: boolean | undefined;

  /** Without `nodes`, it asks the cluster for them. */
  constructor(
    context: DeployContext,
    manifest: Manifest,
    files: ParseManifestOptions,
    nodes?: readonly NodeView[],
  ) {
    this.#context = context;
    this.#manifest = manifest;
    this.#files = files;
    this.#nodes = nodes;
  }

  /** Returns the platforms that suit the build and the nodes that may run it. */
  async listPlatforms(build: BuildSpec): Promise<readonly string[]> {
    const { client, signal } = this.#context;
    this.#nodes ??= await client.call("listNodes", { signal });
    return listBuildPlatforms(build, this.#manifest, this.#nodes);
  }

  /**
   * Whether the build is for all of its suitable platforms. That takes emulation, so the file must
   * list them. It also takes the containerd store, since others keep one platform under a name.
   */
  async buildsEveryPlatform(build: BuildSpec): Promise<boolean> {
    if (build.keys.platforms.length <= 1 || !(await this.usesVariants(build))) return false;
    const args = ["info", "--format={{json .}}"];
    const info = await readDocker(this.#context, args, text);
    return info.includes("io.containerd.snapshotter") && (await this.#findBuildx());
  }

  /** Whether the nodes of a build have several platforms. */
  async usesVariants(build: BuildSpec): Promise<boolean> {
    const platforms = await this.listPlatforms(build);
    return platforms.length > 1;
  }

  /** Returns the path of the build context, unless that is a URL. */
  findDirectory({ keys }: BuildSpec): string | undefined {
    return isLocalContext(keys.context) ? this.#resolvePath(keys.context) : undefined;
  }

  /** Returns a variant for each platform that was built. */
  async build(build: BuildSpec, { isQuiet = false } = {}): Promise<readonly LocalVariant[]> {
    const context = this.#context;
    const { service, image, keys } = build;
    if (isLocalContext(keys.context) && !existsSync(this.#resolvePath(keys.context))) {
      throw new DeployError(
        "usage",
        `Cannot build ${service}: the build context ${this.#resolvePath(keys.context)} does not exist. Fix \`build.context\`.`,
      );
    }
    const platforms = await this.#selectPlatforms(build);
    const command = toDockerBuildCommand(build, {
      hasBuildx: await this.#findBuildx(),
      platform: platforms.length > 0 ? platforms.join(",") : undefined,
      resolvePath: (path) => this.#resolvePath(path),
      imageOf: (name) =>
        this.#manifest.builds?.find((each) => each.service === name)?.image ?? name,
      resolveSecret: (key) => this.#resolveSecret(key),
    });
    let tail = "";
    const report = (output: string) => {
      const plain = stripVTControlCharacters(output).replace(/\r+\n?/g, "\n");
      tail = (tail + plain).slice(-maxKeptOutput);
      if (!isQuiet) context.note(plain, { verbatim: true });
    };
    const target = platforms.length > 0 ? ` for ${platforms.join(" and ")}` : "";
    report(`${service}: building ${image}${target}\n`);
    const isSuccess = await runDocker(context, command, report);
    const built = isSuccess ? await findLocalVariants(context, image, platforms) : [];
    if (built.length > 0) return built;
    if (isQuiet) context.note(tail, { verbatim: true });
    throw new DeployError(
      "failed",
      `The build of ${service} failed; see the output of \`docker\` above.${dockerErrorHint(tail)}${emulationHint(tail, platforms)}`,
    );
  }

  async #findBuildx(): Promise<boolean> {
    const context = this.#context;
    this.#hasBuildx ??=
      context.environment["DOCKER_BUILDKIT"] !== "0" &&
      (await runDocker(context, { args: ["buildx", "version"] }, () => undefined));
    return this.#hasBuildx;
  }

  /**
   * If only one of several platforms is built, that on which the service runs now comes first, since
   * its data may be there. Next is the engine's own, which needs no emulation.
   */
  async #selectPlatforms(build: BuildSpec): Promise<readonly string[]> {
    const suitable = await this.listPlatforms(build);
    if (suitable.length <= 1 || (await this.buildsEveryPlatform(build))) return suitable;
    const format = "--format={{.Server.Os}}/{{.Server.Arch}}";
    const own = (await readDocker(this.#context, ["version", format], text)).trim();
    const inUse = await this.#listPlatformsInUse(build);
    const deployed = suitable.filter((each) => inUse.has(normalizePlatform(each)));
    const candidates = deployed.length > 0 ? deployed : suitable;
    const chosen =
      candidates.find((each) => normalizePlatform(each) === own) ?? candidates[0] ?? own;
    const remedy =
      build.keys.platforms.length > 1 && this.#nodes?.length
        ? "A build for all of `build.platforms` needs Docker with buildx and the containerd image store."
        : "To choose another, set `platform`; to use several, list them in `build.platforms`.";
    this.#context.note(
      `notice: ${build.service} is built for ${chosen} only, and runs only on such nodes. ${remedy}\n`,
    );
    return [chosen];
  }

  /** The platforms of the nodes that have tasks of the build's services. */
  async #listPlatformsInUse(build: BuildSpec): Promise<ReadonlySet<string>> {
    const { client, signal } = this.#context;
    const nodes = this.#nodes ?? [];
    if (nodes.length === 0) return new Set();
    const users = new Set(findUsers(build, this.#manifest).map(({ name }) => name));
    const query = { namespace: this.#manifest.namespace };
    const tasks = await client.call("listTasks", { query, signal });
    const hosts = new Set(
      tasks
        .filter((task) => users.has(task.service) && task.status === "running")
        .map(({ node }) => node),
    );
    return new Set(
      nodes
        .filter(({ name }) => hosts.has(name))
        .map(({ platform }) => normalizePlatform(platform)),
    );
  }

  #resolveSecret(key: string): { readonly path: string } | { readonly value: string } {
    const { environment } = this.#files;
    const source = this.#manifest.secrets.find((each) => each.key === key)?.source;
    if (source?.kind === "file") {
      if (!source.read) return { path: this.#resolvePath(source.path) };
      // The secret reaches the build in a variable, which cannot hold arbitrary bytes.
      const name = `The build secret ${source.path}`;
      const toError = (message: string) => new DeployError("usage", message);
      return { value: decodeText(source.read(), name, { isVerbatim: true, toError }) };
    }
    const { variable, read } = source?.kind === "environment" ? source : { variable: key };
    const value = read?.() ?? environment[variable];
    if (value !== undefined) return { value };
    throw new DeployError(
      "usage",
      `A build needs the secret \`${key}\`. Set the variable ${variable}.`,
    );
  }

  #resolvePath(path: string): string {
    const { projectPath = "" } = this.#files;
    return resolve(
      this.#context.workingDirectory,
      projectPath,
      path.replace(/^~(?=\/|$)/, homedir),
    );
  }
}

/** Returns a hint if the build ran a program of another architecture, or "" if it did not. */
function emulationHint(output: string, platforms: readonly string[]): string {
  if (platforms.length === 0 || !/exec format error|qemu: uncaught/.test(output)) return "";
  return `\nThe image is built for ${platforms.join(" and ")}, and this engine could not run a program of that platform. Set up emulation in Docker, or build on a host of that platform with DOCKER_HOST=ssh://USER@HOST.`;
}
