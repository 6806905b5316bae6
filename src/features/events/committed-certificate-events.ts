import { pluralize } from "../../lib/index.ts";
import { getStoredHost } from "../../model/state/index.ts";
import { clusterObject, type EventDraft } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

const dayMs = 86_400_000;

/** Derives the certificate events of a committed entry. A persistent problem is reported once. */
export function certificateEvents({ before, after }: StateTransition): readonly EventDraft[] {
  if (before.https?.hosts === after.https?.hosts) return [];
  const drafts: EventDraft[] = [];
  const emit = (reason: EventDraft["reason"], message: string) =>
    drafts.push({ reason, object: clusterObject, message });
  for (const [host, { record }] of after.https?.hosts ?? []) {
    const { certificate, order, problem } = record;
    const previous = getStoredHost(before, host).record;
    if (order?.url !== undefined && order.url !== previous.order?.url) {
      emit("CertificateOrdered", `A certificate for ${host} was ordered: ${order.url}`);
    }
    if (certificate !== undefined && certificate.chainPem !== previous.certificate?.chainPem) {
      const days = Math.round((certificate.untilMs - certificate.sinceMs) / dayMs);
      emit(
        "CertificateIssued",
        `${host} has a new certificate, valid for ${pluralize(days, "day")}.`,
      );
    }
    if (problem !== undefined && problem.cause !== previous.problem?.cause) {
      emit(
        "CertificateFailed",
        `Cannot obtain a certificate for ${host}. ${problem.cause} ${problem.remedy}`,
      );
    }
  }
  return drafts;
}
