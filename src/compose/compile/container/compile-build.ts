// Compiles the `build` key of services.

import { type BuildSpec, parseServiceContext } from "../../../model/spec/images/build-spec.ts";
import { isImageName } from "../../../model/spec/images/image-name.ts";
import { isPinned } from "../../../model/spec/images/image-reference.ts";
import { expandBuild } from "../../load/build-tree.ts";
import { openSection, Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";
import { sortByDependencies } from "../start-order.ts";
import { compileUlimits } from "./compile-engine-parts.ts";

type Service = {
  readonly name: string;
  readonly section: Section;
  readonly compiled: CompiledService;
  /** The interpolation variables of the file that defines it. */
  readonly environment: Readonly<Record<string, string>>;
};

/** Returns the services' builds, each after those whose images it uses. */
export function compileBuilds(services: readonly Service[], top: Section): readonly BuildSpec[] {
  const builds = new Map<string, BuildSpec>();
  for (const service of services.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const keys = compileKeys(service, top);
    const { image } = service.compiled.spec.template;
    if (keys) builds.set(service.name, { service: service.name, image, keys });
  }
  const listBases = (name: string) =>
    Object.values(builds.get(name)?.keys.additional_contexts ?? {}).flatMap(
      (each) => parseServiceContext(each) ?? [],
    );
  const order = sortByDependencies([...builds.keys()], listBases);
  for (const { name, section } of services) {
    const report = (message: string) =>
      section.diagnostics.problem(
        section.positionOf("build"),
        message,
        "correct `build.additional_contexts`",
      );
    for (const base of listBases(name).filter((each) => !builds.has(each))) {
      report(`the context \`service:${excerpt(base)}\` does not refer to a service with \`build\``);
    }
    if (order.kind !== "ordered" && order.items[0] === name) {
      report(`these builds depend on each other's images: ${order.items.join(", ")}`);
    }
  }
  return order.items.flatMap((name) => builds.get(name) ?? []);
}

function compileKeys(
  { section, compiled, environment }: Service,
  top: Section,
): BuildSpec["keys"] | undefined {
  const tree = section.tree("build");
  const { diagnostics } = section;
  const where = { section: "build", where: "in `build`", prefix: "build.", diagnostics } as const;
  const build = tree && openSection(expandBuild(tree), where);
  if (build === undefined) return undefined;
  const { image } = compiled.spec.template;
  if (isPinned(image) || image.startsWith("/")) {
    section.reject("image", "a valid name for a built image, such as `example/web:1.2`");
  }
  if (build.has("dockerfile") && build.has("dockerfile_inline")) {
    const message = "`build` has both `dockerfile` and `dockerfile_inline`";
    diagnostics.problem(build.positionOf("dockerfile"), message, "remove one of them");
  }
  const list = (key: string) => build.texts(key).map(({ text }) => text);
  const variable = (name: string) =>
    Object.hasOwn(environment, name) ? environment[name] : undefined;
  return {
    context: build.text("context") ?? ".",
    dockerfile: build.text("dockerfile"),
    dockerfile_inline: build.text("dockerfile_inline"),
    args: readPairs(build, "args", (text, name) => text ?? variable(name)),
    target: build.text("target"),
    labels: readPairs(build, "labels", (text) => text ?? ""),
    tags: compileTags(build),
    platforms: compilePlatforms(section, list("platforms")),
    pull: build.boolean("pull"),
    no_cache: build.boolean("no_cache"),
    no_cache_filter: list("no_cache_filter"),
    cache_from: list("cache_from"),
    cache_to: list("cache_to"),
    additional_contexts: readPairs(build, "additional_contexts", (text) => text ?? "."),
    secrets: compileSecrets(build, top),
    ssh: [...build.pairs("ssh")].map(([id, { text }]) => (text ? `${id}=${text}` : id)),
    network: build.text("network"),
    // All versions of `docker build` accept the colon form.
    extra_hosts: build.hosts("extra_hosts").map(({ text }) => text.replace("=", ":")),
    shm_size: build.bytes("shm_size"),
    ulimits: compileUlimits(build, diagnostics) ?? {},
    isolation: build.text("isolation"),
    entitlements: [
      ...list("entitlements"),
      ...(build.boolean("privileged") ? ["security.insecure"] : []),
    ],
    provenance: list("provenance").at(-1),
    sbom: list("sbom").at(-1),
  };
}

function readPairs(
  build: Section,
  key: string,
  read: (text: string | undefined, name: string) => string | undefined,
): Record<string, string> {
  return Object.fromEntries(
    [...build.pairs(key)].flatMap(([name, { text }]) => {
      const value = read(text, name);
      return value === undefined ? [] : [[name, value]];
    }),
  );
}

function compileTags(build: Section): string[] {
  return build.texts("tags").map(({ text, position }) => {
    if (!isImageName(text) || isPinned(text)) {
      const message = `\`${excerpt(text)}\` is not a valid image tag`;
      build.diagnostics.problem(position, message, "write one such as `example/web:1.2`");
    }
    return text;
  });
}

function compilePlatforms(service: Section, listed: string[]): string[] {
  const own = service.text("platform");
  if (own === undefined) return listed;
  if (listed.length > 0 && !listed.includes(own))
    service.reject("platform", "one of `build.platforms`");
  return [own];
}

function compileSecrets(build: Section, top: Section): BuildSpec["keys"]["secrets"] {
  const declared = top.tree("secrets");
  return build.items("secrets").map((item) => {
    const isLong = item instanceof Section;
    const source = isLong ? (item.text("source") ?? "") : item.text;
    const secret = declared?.kind === "map" ? declared.entries.get(source)?.value : undefined;
    if (
      secret?.kind !== "map" ||
      !(secret.entries.has("file") || secret.entries.has("environment"))
    ) {
      const message = `the build has no value for the secret \`${excerpt(source)}\``;
      const hint = "declare it under the top-level `secrets`, with `file` or `environment`";
      build.diagnostics.problem(item.position, message, hint);
    }
    return { source, target: (isLong ? item.text("target") : undefined) ?? source };
  });
}
