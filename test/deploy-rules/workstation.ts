// A user's computer, which has a home directory and a Docker engine of its own.

import { hash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseImageInspection } from "../../src/agent/runtime/io/image-fingerprint.ts";
import { readManifest } from "../../src/cli/project/manifest-files.ts";
import { deploy } from "../../src/client/deploy/deploy.ts";
import { builtImageName, pinByContent, toEngineTag } from "../../src/model/spec/index.ts";
import { toComposeFile, toVariables } from "./compose-file.ts";
import type { Site, User } from "./site.ts";
import type { Version } from "./versions.ts";

export class Workstation {
  readonly #site: Site;
  readonly #user: User;
  readonly #home: string;
  /** The release of which the engine has an image. */
  #built: number | undefined;

  constructor(site: Site, user: User) {
    this.#site = site;
    this.#user = user;
    this.#home = join(site.host.directory.path, user);
    mkdirSync(this.#home);
  }

  /** Whether `up` would take an image that the engine has, without building it. */
  reusesImage({ isBuilt, release }: Version): boolean {
    return isBuilt && this.#built === release;
  }

  /** Runs `up --remove-orphans`, with `--build` if the engine's image is of other code. */
  async up(version: Version, { isConfirmed = false } = {}): Promise<void> {
    const session = {
      ...(await this.#site.openSession(this.#user)),
      workingDirectory: this.#home,
      environment: {
        HOME: this.#home,
        PATH: join(import.meta.dirname, "bin"),
        DOCKER_BUILDKIT: "0",
      },
    };
    // For standard input, nothing starts Git to ask for the commit.
    const files = {
      files: [{ name: "-", text: toComposeFile(version) }],
      environment: toVariables(version),
    };
    const manifest = readManifest(session, {}, files);
    const builds = manifest.builds !== undefined && (isConfirmed || !this.reusesImage(version));
    if (builds) this.#checkOut(version);
    await deploy(session, manifest, {
      files,
      isDryRun: false,
      registryAuth: false,
      removeOrphans: true,
      revertSecrets: isConfirmed,
      build: builds || undefined,
    });
  }

  /** Sets the result of the next build. The node gets it too, since these images have no layers. */
  #checkOut({ release }: Version): void {
    const { clock, images } = this.#site.host;
    const digest = `sha256:${hash("sha256", `release ${release}`)}`;
    const inspection = {
      ...{ Id: digest, Os: "linux", Architecture: "amd64", RootFS: { Layers: [digest] } },
      Created: new Date(clock.now()).toISOString(),
    };
    writeFileSync(join(this.#home, "source"), `${JSON.stringify(inspection)}\n`);
    const image = parseImageInspection(inspection);
    for (const service of ["web", "app"])
      images.set(
        toEngineTag(pinByContent(builtImageName("shop", service), image.fingerprint)),
        image,
      );
    this.#built = release;
  }
}
