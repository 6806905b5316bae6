// Builds a project's images with the Docker CLI.

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { stripVTControlCharacters } from "node:util";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import type { NodeView } from "../../../../api/contract/index.ts";
import type { ParseManifestOptions } from "../../../../compose/parse-manifest.ts";
import { normalizePlatform } from "../../../../model/spec/images/platform.ts";
import { type BuildSpec, isLocalContext, type Manifest } from "../../../../model/spec/index.ts";
import { toDockerBuildCommand } from "./build-command.ts";
import { listBuildPlatforms } from "./build-platforms.ts";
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

  async build(build: BuildSpec, { isQuiet = false } = {}): Promise<LocalVariant> {
    const context = this.#context;
    const { service, image, keys } = build;
    if (isLocalContext(keys.context) && !existsSync(this.#resolvePath(keys.context))) {
      throw new DeployError(
        "usage",
        `Cannot build ${service}: the build context ${this.#resolvePath(keys.context)} does not exist. Fix \`build.context\`.`,
      );
    }
    this.#hasBuildx ??=
      context.environment["DOCKER_BUILDKIT"] !== "0" &&
      (await runDocker(context, { args: ["buildx", "version"] }, () => undefined));
    const platforms = await this.#selectPlatforms(build);
    const command = toDockerBuildCommand(build, {
      hasBuildx: this.#hasBuildx,
      platform: platforms[0],
      resolvePath: (path) => this.#resolvePath(path),
      imageOf: (name) =>
        this.#manifest.builds?.find((each) => each.service === name)?.image ?? name,
      resolveSecret: (key) => this.#resolveSecret(key),
    });
    let tail = "";
    const report = (output: string) => {
      const plain = stripVTControlCharacters(output).replace(/\r+\n?/g, "\n");
      tail = (tail + plain).slice(-maxKeptOutput);
      if (!isQuiet) context.note(plain);
    };
    const target = platforms.length > 0 ? ` for ${platforms.join(" and ")}` : "";
    report(`${service}: building ${image}${target}\n`);
    const isSuccess = await runDocker(context, command, report);
    const [built] = isSuccess ? await findLocalVariants(context, image, platforms) : [];
    if (built) return built;
    if (isQuiet) context.note(tail);
    throw new DeployError(
      "failed",
      `The build of ${service} failed; see the output of \`docker\` above.${dockerErrorHint(tail)}${emulationHint(tail, platforms)}`,
    );
  }

  /** Of several suitable platforms, prefers the engine's own, which needs no emulation. */
  async #selectPlatforms(build: BuildSpec): Promise<readonly string[]> {
    const suitable = await this.listPlatforms(build);
    if (suitable.length <= 1) return suitable;
    const format = "--format={{.Server.Os}}/{{.Server.Arch}}";
    const own = (await readDocker(this.#context, ["version", format], text)).trim();
    const chosen = suitable.find((each) => normalizePlatform(each) === own) ?? suitable[0] ?? own;
    this.#context.note(
      `notice: ${build.service} is built for ${chosen} only; set \`platform\` to choose another\n`,
    );
    return [chosen];
  }

  #resolveSecret(key: string): { readonly path: string } | { readonly value: string } {
    const { environment } = this.#files;
    const source = this.#manifest.secrets.find((each) => each.key === key)?.source;
    if (source?.kind === "file")
      return source.read
        ? { value: Buffer.from(source.read()).toString() }
        : { path: this.#resolvePath(source.path) };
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
