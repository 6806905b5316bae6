import type { Manifest, ServiceSpec } from "../spec/index.ts";
import { buildsFor } from "./chosen-services.ts";
import type { Session } from "./session.ts";
import { servicesToSubmit } from "./submission.ts";
import type { SubmissionOptions } from "./submission-step.ts";

/**
 * Says which of the `deployed` services `up` would change, and a one-off does not: a test would
 * else pass on the former version unawares. With `build` their images are built, to be compared.
 */
export async function noteOutdated(
  session: Session,
  manifest: Manifest,
  {
    deployed,
    files,
    build,
  }: Pick<SubmissionOptions, "files" | "build"> & { readonly deployed: readonly ServiceSpec[] },
): Promise<void> {
  if (deployed.length === 0) return;
  if (build) {
    const builder = new (await import("./images/builder.ts")).Builder(session, manifest, files);
    for (const each of buildsFor(manifest.builds ?? [], deployed))
      await builder.build(each, { isQuiet: true });
  }
  const { client, signal } = session;
  const quiet = { ...session, note: () => undefined };
  const changes = await servicesToSubmit(quiet, manifest, { isDryRun: true, only: deployed, files })
    .then((services) => client.call("applyServices", { body: { services, dryRun: true }, signal }))
    .then((applied) => applied.changes.filter(({ action }) => action === "update"))
    // What `up` would refuse need not keep the one-off from running.
    .catch(() => []);
  for (const { namespace, name } of changes) {
    session.note(
      `warning: ${namespace}/${name} is used as it is deployed, which is not what this folder has now. Only up changes it.\n`,
    );
  }
}
