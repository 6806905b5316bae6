import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { mountsOf } from "../../model/spec/index.ts";
import { type ClusterState, findValueVersion, storedValueKey } from "../../model/state/index.ts";

/**
 * Warns about the configs and synced files whose blobs are lost. Omits past revisions, which have
 * no remedy.
 */
export function blobWarnings(
  state: ClusterState,
  lost: ReadonlySet<string>,
): readonly NodeWarning[] {
  if (lost.size === 0) return [];
  const configs = [...(state.values?.values() ?? [])].flatMap(({ kind, name }) => {
    const body = findValueVersion(state, { kind, name })?.body;
    return body?.kind === "piece" && lost.has(body.digest)
      ? `the ${storedValueKey({ kind, name })}`
      : [];
  });
  const folders = [...state.services].flatMap(([key, { spec }]) =>
    mountsOf(spec.template)
      .filter(({ delivery }) => delivery?.pieces?.some(({ digest }) => lost.has(digest)))
      .map(({ target }) => `the files that ${key} mounts at ${target}`),
  );
  const names = [...configs, ...folders].join(", ");
  if (names === "") return [];
  const remedy = "Deploy the project again from its folder, or set the config again.";
  return [
    nodeWarning("blob_lost", `new tasks may not start: no reachable node has ${names}`, { remedy }),
  ];
}
