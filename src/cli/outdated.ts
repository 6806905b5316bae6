import type { Manifest, ServiceSpec } from "../spec/index.ts";
import { buildsFor } from "./chosen-services.ts";
import type { Session } from "./session.ts";
import { servicesToSubmit } from "./submission.ts";
import type { SubmissionOptions } from "./submission-step.ts";

/**
 * Says which of the `deployed` services `up` would change, and a one-off does not: a test would
 * else pass on the former version unawares.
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
  const quiet = { ...session, note: () => undefined };
  const changed = await servicesToSubmit(quiet, manifest, { isDryRun: true, only: deployed, files })
    .then((services) =>
      session.client.call("applyServices", {
        body: { services, dryRun: true },
        signal: session.signal,
      }),
    )
    .then(({ changes }) => changes.filter(({ action }) => action === "update"))
    // What `up` would refuse need not keep the one-off from running.
    .catch(() => []);
  for (const spec of deployed) {
    const { namespace, name } = spec;
    if (changed.some((each) => each.name === name)) {
      session.note(
        `warning: ${namespace}/${name} is used as it is deployed, which is not what the file says now. Only up changes it.\n`,
      );
    } else if (build && buildsFor(manifest.builds ?? [], [spec]).length > 0) {
      session.note(
        `warning: ${namespace}/${name} is used as it is deployed, and is not built anew. Only up --build does that.\n`,
      );
    }
  }
}
