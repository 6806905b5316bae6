import type { NodeView } from "../../../api/contract/index.ts";
import { BuildOrigins } from "../../../client/deploy/images/build-origin.ts";
import { ImageBuilder } from "../../../client/deploy/images/builder.ts";
import { pinVariants } from "../../../client/deploy/images/upload-image.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { combineVariants } from "../../../model/spec/images/platform-images.ts";
import { type BuildSpec, parseServiceContext } from "../../../model/spec/index.ts";
import { shortImage } from "../../output/table.ts";
import { isNamespaceChosen } from "../../project/chosen-namespace.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";

type BuildFlags = ManifestFlags & {
  readonly buildArg?: readonly string[];
  readonly cache?: boolean;
  readonly pull?: boolean;
  readonly quiet?: boolean;
};

const listNodesTimeoutMs = 10_000;

/** `skein build [SERVICE…]`: builds images on this host. It works without a daemon too. */
export async function build(
  session: Session,
  names: readonly string[],
  flags: BuildFlags,
): Promise<void> {
  const files = { ...(await loadManifestFiles(session, flags)), services: names };
  const manifest = readManifest(session, flags, files);
  const builds = selectBuilds(manifest.builds ?? [], names);
  if (builds.length === 0) session.note("No service has `build`.\n");
  const builder = new ImageBuilder(session, manifest, files, await listNodesIfReachable(session));
  const { namespace } = manifest;
  // Without a chosen namespace, the image is for any that deploys it, as after `docker build`.
  const isForNamespace = await isNamespaceChosen(session, flags, { files, namespace });
  const runner = isForNamespace ? new BuildOrigins(session, builder, { namespace }) : builder;
  const args = (flags.buildArg ?? []).flatMap((text) => {
    const [name = "", value = files.environment[name]] = text.split(/=(.*)/s);
    return value === undefined ? [] : [[name, value] as const];
  });
  const built: { readonly service: string; readonly image: string }[] = [];
  for (const { service, image, keys: written } of builds) {
    const keys = {
      ...written,
      args: { ...written.args, ...Object.fromEntries(args) },
      ...(flags.pull && { pull: true }),
      ...(flags.cache === false && { no_cache: true }),
    };
    const variants = await runner.build(
      { service, image, keys },
      { isQuiet: flags.quiet ?? false },
    );
    built.push({ service, image: combineVariants(pinVariants(image, variants))?.image ?? image });
  }
  show(session, built, (all) =>
    all.map(({ service, image }) => `${service}: ${shortImage(image)}\n`).join(""),
  );
}

/** Without a cluster, an image is built for the engine's own platform. */
async function listNodesIfReachable(session: Session): Promise<readonly NodeView[]> {
  try {
    const signal = timeoutSignal(listNodesTimeoutMs, session.signal);
    return await session.client.call("listNodes", { signal });
  } catch {
    session.signal.throwIfAborted();
    return [];
  }
}

/** Selects the named builds and those that they use as build contexts. */
function selectBuilds(
  builds: readonly BuildSpec[],
  names: readonly string[],
): readonly BuildSpec[] {
  if (names.length === 0) return builds;
  const selected = new Set(names);
  for (const name of selected) {
    const found = builds.find(({ service }) => service === name);
    if (found === undefined) {
      const others = builds.map(({ service }) => service).join(", ") || "none";
      throw new CliError(
        "not_found",
        `There is no service "${name}" with \`build\`. Add that key, or name another. Services that have it: ${others}`,
      );
    }
    for (const context of Object.values(found.keys.additional_contexts))
      selected.add(parseServiceContext(context) ?? name);
  }
  return builds.filter(({ service }) => selected.has(service));
}
