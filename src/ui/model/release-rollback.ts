// Previews the rollback of a project with a dry run of the same request.

import type { ApiClient } from "../../api/client/client.ts";
import { CodedError } from "../../lib/index.ts";
import { listRollbackWarnings } from "../../lib/rollback-warnings.ts";
import type { UiChange } from "./changes.ts";
import { plainPhrase, warningPhrase } from "./effects.ts";

export async function draftReleaseRollback(
  { namespace, release }: Extract<UiChange, { readonly kind: "rollback_release" }>,
  context: { readonly client: Pick<ApiClient, "call">; readonly signal: AbortSignal },
) {
  const request = (dryRun: boolean, signal: AbortSignal, isConfirmed?: true) =>
    context.client.call("rollBackProject", {
      params: { namespace },
      body: { to: release, dryRun, ...(isConfirmed && { isConfirmed }) },
      signal,
    });
  const preview = await request(true, context.signal);
  if (preview.changes.length === 0)
    throw new CodedError(
      "conflict",
      `${namespace} is already as in release ${release}. Choose another release.`,
    );
  return {
    title: `Roll ${namespace} back to release ${release}?`,
    effect: [
      ...preview.changes.flatMap(({ name, details }) =>
        details.map((detail) => plainPhrase(`${name}: ${detail}`)),
      ),
      ...listRollbackWarnings(namespace, preview).map((text) => warningPhrase(text)),
      plainPhrase("The data stays as it is."),
    ],
    command: `skein rollback --to ${release} -n ${namespace}`,
    done: `Rolling ${namespace} back to release ${release}.`,
    send: async (signal: AbortSignal) => {
      // The request takes no expected version, so a deploy since the preview is detected here.
      const { changes } = await request(true, signal);
      if (JSON.stringify(changes) !== JSON.stringify(preview.changes))
        throw new CodedError(
          "conflict",
          `${namespace} has changed since the preview, so it was not rolled back. Check the new preview.`,
        );
      await request(false, signal, preview.cautions && true);
    },
  };
}
