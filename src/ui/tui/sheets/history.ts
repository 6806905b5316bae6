// The revision history screen of a service.

import type { LiveService, RevisionView } from "../../../api/contract/index.ts";
import { ageText, imageText, paramsOf } from "../../model/index.ts";
import { blank, bold, cut, flowed, type Line, quiet, span } from "../line.ts";
import { asksFor, offersOfService } from "../offers.ts";
import { answered, type Offer, type Row, rowsOf, type Sheet } from "../sheet.ts";
import type { Scene } from "../visit.ts";

function historyOf({ id, version, rollout }: LiveService, { visit }: Scene) {
  return visit.feeds.polled(
    "history",
    (client, signal) => client.call("serviceHistory", { params: paramsOf(id), signal }),
    { everyMs: 60_000, stamp: `${version} ${rollout}` },
  );
}

const origins = { submitted: "", restart: "restart", rollback: "rollback", failed: "restored" };

function headOf(
  { revision, createdAt, image, by, status, hasFailed }: RevisionView,
  nowMs: number,
): Line {
  const notes = [
    origins[by] !== "" && quiet(origins[by]),
    hasFailed && span("failed", "broken"),
    status !== "kept" && span(status, status === "current" ? "good" : "quiet"),
  ];
  return [
    bold(String(revision).padStart(3)),
    quiet(`  ${ageText(createdAt, nowMs).padStart(4)} ago  `),
    span(imageText(image)),
    ...notes.flatMap((note) => (note ? [blank(2), note] : [])),
  ];
}

function offersOf(service: string, { revision, changesBack }: RevisionView): readonly Offer[] {
  if (changesBack === undefined) return [];
  const back = {
    ...asksFor({ kind: "rollback", service, revision }),
    label: `roll back to ${revision}`,
  };
  return [back, { ...back, verb: "open" }];
}

/** Lists each revision with its changes. */
export function historySheet(service: LiveService, scene: Scene): Sheet {
  const { width, nowMs, mirror } = scene;
  const rows = answered(historyOf(service, scene), width, (revisions) =>
    revisions.flatMap((each) =>
      rowsOf(
        [
          headOf(each, nowMs),
          ...each.changes.flatMap((text) => flowed([blank(7)], span(text), width)),
        ],
        { key: String(each.revision), offers: () => offersOf(service.id, each) },
      ),
    ),
  );
  return {
    rows,
    offers: offersOfService(service.id, mirror).filter(({ verb }) => verb !== "open"),
  };
}

/** The latest revisions, one line each. */
export function briefHistory(service: LiveService, scene: Scene): readonly Row[] {
  return (historyOf(service, scene)?.value ?? []).slice(0, 4).map((each) => ({
    key: `revision ${each.revision}`,
    draw: () =>
      cut([...headOf(each, scene.nowMs), quiet(`  ${each.changes.join(", ")}`)], scene.width),
    offers: () => [
      { verb: "open", label: "history", stop: { kind: "history", service: service.id } },
    ],
  }));
}
