import { execFileSync, spawnSync } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
} from "node:fs";
import { basename, join } from "node:path";
import { databaseFiles, databasePrefix, databasePrograms } from "../../../scripts/databases.ts";
import { onHostNetwork } from "../../../scripts/engines/engines.ts";

/**
 * Builds `skein-test/FOLDER:1` from each folder here, as a substitute for that program's published
 * image. Its Dockerfile lists Debian packages in a label and finds them unpacked in `packages/`.
 * They are not installed, so none of their scripts runs and this host gets no service.
 * The label `conda` lists conda-forge packages, whose programs are then in `conda/PACKAGE/bin`.
 * `skein-test/FOLDER-N:1` is built from `FOLDER`, with N in place of `VERSION` in that label.
 */

/** Dependencies that are needed only for installation, or for features that no stack uses. */
const excluded =
  /perl|^(adduser|debconf|dpkg|galera-4|git-man|iproute2|libc-l10n|libllvm\d+|libz3-4|locales|usrmerge)$/;

/** Each test run has a new engine, so the built images are kept here. */
const archives = "/var/cache/skein-test/images";

type Recipe = {
  readonly parent: string | undefined;
  /** Includes the packages of its parents. */
  readonly packages: readonly string[];
  readonly conda: readonly string[];
  readonly digest: string;
};

/** Returns the test images that a Compose file or Dockerfile mentions. */
export function imagesIn(text: string): readonly string[] {
  return [...new Set(text.match(/skein-test\/[\w-]+:1/g))];
}

/** Builds an image in the test's engine. It is cached until its folder changes. */
export function buildImage(image: string, scratch: string): void {
  const { parent, packages, conda, digest } = readRecipe(image);
  const label = spawnSync("docker", ["inspect", "--format={{.Config.Labels.recipe}}", image]);
  if (String(label.stdout).trim() === digest) return;
  const archive = join(archives, `${digest}.tar`);
  if (existsSync(archive)) {
    run(scratch, "docker", "load", `--input=${archive}`);
    return;
  }
  if (parent !== undefined) buildImage(parent, scratch);

  const inherited = withDependencies(parent ? readRecipe(parent).packages : [], scratch);
  const [downloads, context] = [join(scratch, "downloads"), join(scratch, "context")];
  try {
    mkdirSync(downloads);
    cpSync(folderOf(image), context, { recursive: true });
    const own = withDependencies(packages, scratch).difference(inherited);
    const download = [...onHostNetwork(), "apt-get", ...aptOptions(scratch), "download"];
    if (own.size > 0) run(downloads, "env", ...download, ...own);
    for (const file of globSync(join(downloads, "*.deb"))) {
      run(context, "dpkg-deb", "--extract", file, "packages");
    }
    for (const folder of globSync(join(context, "packages/usr/share/{doc,info,locale,man}"))) {
      rmSync(folder, { recursive: true });
    }
    for (const name of conda) copyPrograms(name, join(context, "conda", name.replace(/=.*/, "")));
    const options = ["--force-rm", "--network=none", `--label=recipe=${digest}`, `--tag=${image}`];
    run(context, "docker", "build", ...options, ".");
    mkdirSync(archives, { recursive: true });
    // An interrupted `docker save` leaves half an archive, which no later run may find.
    const unfinished = `${archive}.${randomUUID()}`;
    run(context, "docker", "save", `--output=${unfinished}`, image);
    renameSync(unfinished, archive);
  } finally {
    for (const folder of [downloads, context]) rmSync(folder, { recursive: true, force: true });
  }
}

/** Builds an image in the engine at this socket, such as that of a test host. */
export function buildImageAt(socket: string, image: string, scratch: string): void {
  const own = process.env["DOCKER_HOST"];
  process.env["DOCKER_HOST"] = `unix://${socket}`;
  try {
    buildImage(image, scratch);
  } finally {
    if (own === undefined) delete process.env["DOCKER_HOST"];
    else process.env["DOCKER_HOST"] = own;
  }
}

/** Copies a package's programs and the libraries that they load from its prefix, which is much larger. */
function copyPrograms(name: string, target: string): void {
  const prefix = databasePrefix(name);
  for (const path of databaseFiles[name] ?? [])
    cpSync(join(prefix, path), join(target, path), { recursive: true, dereference: true });
  for (const program of databasePrograms[name] ?? []) {
    const path = join(prefix, "bin", program);
    cpSync(path, join(target, "bin", program));
    // ldd fails for a static program.
    const libraries = spawnSync("ldd", [path], { encoding: "utf8" }).stdout.split(/\s+/);
    for (const library of libraries.filter((each) => each.startsWith(prefix))) {
      cpSync(realpathSync(library), join(target, "lib", basename(library)));
    }
  }
}

function folderOf(image: string): string {
  return join(import.meta.dirname, image.replace(/^skein-test\/|(?:-\d+)?:1$/g, ""));
}

function readRecipe(image: string): Recipe {
  const folder = folderOf(image);
  const dockerfile = readFileSync(join(folder, "Dockerfile"), "utf8");
  const [parent] = imagesIn(dockerfile);
  const base = parent === undefined ? undefined : readRecipe(parent);
  const own = /^LABEL packages="(.+)"$/m.exec(dockerfile)?.[1]?.split(" ") ?? [];
  const hash = createHash("sha256").update(base?.digest ?? excluded.source);
  for (const name of readdirSync(folder).sort()) hash.update(readFileSync(join(folder, name)));
  const packages = [...(base?.packages ?? []), ...own];
  const version = /-(\d+):1$/.exec(image)?.[1] ?? "";
  const label = /^LABEL conda="(.+)"$/m.exec(dockerfile)?.[1];
  const conda = label?.replace("VERSION", version).split(" ") ?? [];
  hash.update(conda.flatMap((name) => databasePrograms[name] ?? []).join());
  hash.update(conda.flatMap((name) => databaseFiles[name] ?? []).join());
  return { parent, packages, conda, digest: hash.update(version).digest("hex") };
}

function withDependencies(packages: readonly string[], scratch: string): ReadonlySet<string> {
  const options = [...aptOptions(scratch), "--simulate", "--no-install-recommends"];
  const names = run(scratch, "apt-get", ...options, "install", ...packages).match(
    /(?<=^Inst )\S+/gm,
  );
  return new Set(names?.filter((name) => !excluded.test(name)));
}

/** Resolves dependencies as if no package were installed. */
function aptOptions(scratch: string): readonly string[] {
  return ["-oDir::State::status=/dev/null", `-oDir::Cache::pkgcache=${join(scratch, "apt.bin")}`];
}

function run(cwd: string, program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd, encoding: "utf8", stdio: "pipe" });
}
