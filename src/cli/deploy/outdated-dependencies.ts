// Checks whether the deployed dependencies of a one-off differ from the local project.

import type { ServiceView } from "../../api/contract/index.ts";
import { rolloutVerdict } from "../../api/views/rollout/verdict.ts";
import { type PrepareOptions, prepareServices } from "../../client/deploy/prepare.ts";
import { messageOf } from "../../lib/index.ts";
import type { Manifest, ServiceSpec } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

type Options = Pick<PrepareOptions, "files" | "build"> & {
  /** The dependencies as defined in the file. */
  readonly needed: readonly ServiceSpec[];
  readonly deployed: readonly ServiceView[];
};

/**
 * Warns about dependencies that `up` would change. A one-off does not update them, so a test could
 * pass against the old version. With `build`, their images are rebuilt for the comparison.
 *
 * @throws CliError `failed` if the old version runs because an update failed
 */
export async function checkOutdated(
  session: Session,
  manifest: Manifest,
  options: Options,
): Promise<void> {
  const { needed, deployed, files, build } = options;
  if (needed.length === 0) return;
  if (build) {
    const { rebuildImages } = await import("../../client/deploy/images/built-images.ts");
    await rebuildImages(session, manifest, { files, only: needed });
  }
  const differing = await findChanged(session, manifest, options);
  for (const service of deployed) {
    const { namespace, name } = service;
    if (!needed.some((each) => each.name === name)) continue;
    const key = `${namespace}/${name}`;
    const { reason } = rolloutVerdict(service);
    const isRolledBack = reason === "RolledBack" && (differing?.has(name) ?? true);
    if (isRolledBack || reason === "UpdateFailed") {
      throw new CliError(
        "failed",
        `Nothing was run: the update of ${key} failed and ${isRolledBack ? "was rolled back" : "is paused"}. Why: skein events ${key}\nFix it and deploy again, or add --no-deps to run against the deployed version.`,
      );
    }
    if (!differing?.has(name)) continue;
    session.note(
      `warning: ${key} is used as deployed, which differs from this folder. To deploy local changes: skein up\n`,
    );
  }
}

/** Returns undefined if the comparison fails, which must not block the one-off. */
async function findChanged(
  session: Session,
  manifest: Manifest,
  { needed: only, files }: Options,
): Promise<ReadonlySet<string> | undefined> {
  const { client, signal } = session;
  const quiet = { ...session, note: () => undefined };
  try {
    const services = await prepareServices(quiet, manifest, {
      isDryRun: true,
      onlyCompares: true,
      only,
      files,
    });
    const body = { services, dryRun: true };
    const { changes } = await client.call("applyServices", { body, signal });
    return new Set(changes.filter(({ action }) => action === "update").map(({ name }) => name));
  } catch (error) {
    signal.throwIfAborted();
    session.note(
      `warning: dependencies are used as deployed, and could not be compared with this folder: ${messageOf(error)}\nTo deploy local changes: skein up\n`,
    );
    return undefined;
  }
}
