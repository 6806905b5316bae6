import type { ServiceView } from "../../api/contract/index.ts";
import { rolloutVerdict } from "../../api/views/rollout/verdict.ts";
import { type PrepareOptions, prepareServices } from "../../features/services/io/deploy/prepare.ts";
import { messageOf } from "../../lib/index.ts";
import type { Manifest, ServiceSpec } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

type Options = Pick<PrepareOptions, "files" | "build"> & {
  /** As the file has them. */
  readonly needed: readonly ServiceSpec[];
  readonly deployed: readonly ServiceView[];
};

/**
 * Says which of the needed services `up` would change, and a one-off does not: a test would else
 * pass on the former version unawares. With `build` their images are built, to be compared.
 * @throws CliError `failed` where the former version runs because an update has failed.
 */
export async function checkOutdated(
  session: Session,
  manifest: Manifest,
  options: Options,
): Promise<void> {
  const { needed, deployed, files, build } = options;
  if (needed.length === 0) return;
  if (build) {
    const { rebuildImages } = await import("../../features/images/io/deploy/built-images.ts");
    await rebuildImages(session, manifest, { files, only: needed });
  }
  const differing = await differingOf(session, manifest, options);
  for (const service of deployed) {
    const { namespace, name } = service;
    if (!needed.some((each) => each.name === name)) continue;
    const key = `${namespace}/${name}`;
    const { reason } = rolloutVerdict(service);
    const isBack = reason === "RolledBack" && (differing?.has(name) ?? true);
    if (isBack || reason === "UpdateFailed") {
      throw new CliError(
        "failed",
        `Nothing was run: the update of ${key} has failed, and ${isBack ? "was rolled back" : "is paused"}. Why: skein events ${key}\nMend it and deploy it again, or add --no-deps to run with what is there.`,
      );
    }
    if (!differing?.has(name)) continue;
    session.note(
      `warning: ${key} is used as it is deployed, which is not what this folder has now. Only up changes it.\n`,
    );
  }
}

/** Undefined where it is not known: what `up` would refuse need not keep the one-off from running. */
async function differingOf(
  session: Session,
  manifest: Manifest,
  { needed: only, files }: Options,
): Promise<ReadonlySet<string> | undefined> {
  const { client, signal } = session;
  const quiet = { ...session, note: () => undefined };
  try {
    const services = await prepareServices(quiet, manifest, { isDryRun: true, only, files });
    const body = { services, dryRun: true };
    const { changes } = await client.call("applyServices", { body, signal });
    return new Set(changes.filter(({ action }) => action === "update").map(({ name }) => name));
  } catch (error) {
    signal.throwIfAborted();
    session.note(
      `warning: what it depends on is used as it is deployed, and could not be compared with this folder: ${messageOf(error)}\n`,
    );
    return undefined;
  }
}
