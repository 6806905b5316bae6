// The revision history screen of a service.

import type { LiveService, RevisionView } from "../../../api/contract/index.ts";
import { formatRevisionFailure } from "../../../lib/release-outcome.ts";
import { formatAgeCell, formatImageCell, toServiceParams } from "../../model/index.ts";
import { changeCommand, serviceKeyCommands } from "../key-commands.ts";
import { blank, bold, type Line, quiet, span, truncateLine, wrapHanging } from "../line.ts";
import {
  type KeyCommand,
  polledRows,
  type Row,
  type ScreenContent,
  toRows,
} from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";

function pollHistory({ id, version, rollout }: LiveService, { screenState }: ScreenContext) {
  return screenState.feeds.polled(
    "history",
    (client, signal) => client.call("serviceHistory", { params: toServiceParams(id), signal }),
    { everyMs: 60_000, stamp: `${version} ${rollout}` },
  );
}

const origins = { submitted: "", restart: "restart", rollback: "rollback", failed: "restored" };

function revisionHeader(
  { revision, createdAt, image, by, status, hasFailed, failedService, commit }: RevisionView,
  nowMs: number,
): Line {
  const notes = [
    origins[by] !== "" && quiet(origins[by]),
    commit !== undefined && quiet(`commit ${commit.slice(0, 12)}`),
    hasFailed && span(formatRevisionFailure({ failedService }), "broken"),
    status !== "kept" && span(status, status === "current" ? "good" : "quiet"),
  ];
  return [
    bold(String(revision).padStart(3)),
    quiet(`  ${formatAgeCell(createdAt, nowMs).padStart(4)} ago  `),
    span(formatImageCell(image)),
    ...notes.flatMap((note) => (note ? [blank(2), note] : [])),
  ];
}

function revisionCommands(
  service: string,
  { revision, changesBack }: RevisionView,
): readonly KeyCommand[] {
  if (changesBack === undefined) return [];
  const back = {
    ...changeCommand({ kind: "rollback", service, revision }),
    label: `roll back to ${revision}`,
  };
  return [back, { ...back, action: "open" }];
}

/** Lists each revision with its changes. */
export function historyScreen(service: LiveService, context: ScreenContext): ScreenContent {
  const { width, nowMs, mirror } = context;
  const rows = polledRows(pollHistory(service, context), width, (revisions) =>
    revisions.flatMap((each) =>
      toRows(
        [
          revisionHeader(each, nowMs),
          ...each.changes.flatMap((text) => wrapHanging([blank(7)], span(text), width)),
        ],
        { key: String(each.revision), commands: () => revisionCommands(service.id, each) },
      ),
    ),
  );
  return {
    rows,
    commands: serviceKeyCommands(service.id, mirror).filter(({ action }) => action !== "open"),
  };
}

/** The latest revisions, one line each. */
export function briefHistory(service: LiveService, context: ScreenContext): readonly Row[] {
  return (pollHistory(service, context)?.value ?? []).slice(0, 4).map((each) => ({
    key: `revision ${each.revision}`,
    draw: () =>
      truncateLine(
        [...revisionHeader(each, context.nowMs), quiet(`  ${each.changes.join(", ")}`)],
        context.width,
      ),
    commands: () => [
      { action: "open", label: "history", route: { kind: "history", service: service.id } },
    ],
  }));
}
