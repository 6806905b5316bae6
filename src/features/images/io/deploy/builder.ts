// Builds a project's images with the Docker CLI.

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { stripVTControlCharacters } from "node:util";
import type { LocalImageInfo } from "../../../../agent/runtime/image-store.ts";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import type { ParseManifestOptions } from "../../../../compose/parse-manifest.ts";
import { type BuildSpec, isLocalContext, type Manifest } from "../../../../model/spec/index.ts";
import { toDockerBuildCommand } from "./build-command.ts";
import { dockerErrorHint, findLocalImage, readDocker, runDocker } from "./docker-command.ts";

/** How much of a quiet build's output is kept, to be shown if it fails. */
const maxKeptOutput = 16_384;

/** Builds the images of one project on the host that runs the CLI. */
export class ImageBuilder {
  readonly #context: DeployContext;
  readonly #manifest: Manifest;
  readonly #files: ParseManifestOptions;
  #hasBuildx: boolean | undefined;

  constructor(context: DeployContext, manifest: Manifest, files: ParseManifestOptions) {
    this.#context = context;
    this.#manifest = manifest;
    this.#files = files;
  }

  async build(build: BuildSpec, { isQuiet = false } = {}): Promise<LocalImageInfo> {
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
    const command = toDockerBuildCommand(build, {
      hasBuildx: this.#hasBuildx,
      platform: await this.#selectPlatform(build),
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
    report(`${service}: building ${image}\n`);
    const built =
      (await runDocker(context, command, report)) && (await findLocalImage(context, image));
    if (built) return built;
    if (isQuiet) context.note(tail);
    throw new DeployError(
      "failed",
      `The build of ${service} failed; see the output of \`docker\` above.${dockerErrorHint(tail)}`,
    );
  }

  async #selectPlatform({ service, keys: { platforms } }: BuildSpec): Promise<string | undefined> {
    if (platforms.length <= 1) return platforms[0];
    const format = "--format={{.Server.Os}}/{{.Server.Arch}}";
    const own = (await readDocker(this.#context, ["version", format], text)).trim();
    const chosen = platforms.find((each) => `${each}/`.startsWith(`${own}/`)) ?? platforms[0];
    this.#context.note(
      `notice: ${service} is built for ${chosen} only; set \`platform\` to choose another\n`,
    );
    return chosen;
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
