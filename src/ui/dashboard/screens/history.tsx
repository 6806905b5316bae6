// The revision history of a service, with diffs and rollback buttons.

import { useState } from "preact/hooks";
import type { LiveService, RevisionView } from "../../../api/contract/index.ts";
import { formatRevisionFailure } from "../../../lib/release-outcome.ts";
import { pairChangeLines } from "../../../model/reasons/field-change.ts";
import { formatImageCell, toServiceParams } from "../../model/index.ts";
import { ChangeButton } from "../components/heading.tsx";
import { DiffLine, PolledResult, Section, Time } from "../components/primitives.tsx";
import { useDashboard } from "../context.ts";
import { usePolled } from "../hooks.ts";

/** Polls the revisions, newest first. Values are fetched only when the user reveals them. */
export function useHistory({ id, version, rollout }: LiveService, hasValues: boolean) {
  const request = {
    params: toServiceParams(id),
    query: { values: hasValues ? "true" : "false" },
  } as const;
  return usePolled(
    (client, signal) => client.call("serviceHistory", { ...request, signal }),
    [version, rollout, hasValues],
    30_000,
  );
}

const causes: Readonly<Record<RevisionView["by"], string>> = {
  submitted: "submitted",
  restart: "restart",
  rollback: "rollback",
  failed: "automatic rollback",
};

export function HistoryScreen({ service }: { readonly service: LiveService }) {
  const isViewer = useDashboard().role === "viewer";
  const [hasValues, setValues] = useState(false);
  const history = useHistory(service, hasValues);
  const toggle = !isViewer && (
    <button type="button" class="button" onClick={() => setValues(!hasValues)}>
      {hasValues ? "Hide values" : "Show values"}
    </button>
  );
  return (
    <Section title="Revisions and their changes" beside={toggle}>
      <PolledResult result={history}>
        {(revisions) => (
          <ol class="history">
            {revisions.map(({ revision, status, hasFailed, by, createdAt, image, ...lines }) => (
              <li key={revision} class={status}>
                <div>
                  <h3>
                    Revision {revision} {status === "current" && <span class="tag">current</span>}{" "}
                    {hasFailed && <span class="tag broken">{formatRevisionFailure(lines)}</span>}
                  </h3>
                  <p class="quiet">
                    {createdAt && <Time of={createdAt} />} {causes[by]}
                    {lines.commit && ` from commit ${lines.commit.slice(0, 12)}`}
                  </p>
                </div>
                <ul class="changes">
                  {pairChangeLines(lines.changes, lines.fields).map((line) => (
                    <li key={line.text}>
                      <DiffLine {...line} />
                    </li>
                  ))}
                  {lines.changes.length === 0 && (
                    <li class="quiet">
                      {image ? `image ${formatImageCell(image)}` : "no longer stored"}
                    </li>
                  )}
                </ul>
                {lines.changesBack && !isViewer && (
                  <ChangeButton
                    label={`Roll back to ${revision}`}
                    change={{ kind: "rollback", service: service.id, revision }}
                  />
                )}
              </li>
            ))}
          </ol>
        )}
      </PolledResult>
    </Section>
  );
}
