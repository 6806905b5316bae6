import { counted } from "../../lib/index.ts";
import { storedHost } from "../../model/state/index.ts";
import type { AgreedStep } from "./agreed-step.ts";
import { clusterObject, type EventDraft } from "./event.ts";

const dayMs = 86_400_000;

/** Derives the certificate events of a committed entry. A persistent problem is reported once. */
export function certificateEvents({ before, after }: AgreedStep): readonly EventDraft[] {
  if (before.https?.hosts === after.https?.hosts) return [];
  const drafts: EventDraft[] = [];
  const tell = (reason: EventDraft["reason"], message: string) =>
    drafts.push({ reason, object: clusterObject, message });
  for (const [host, { record }] of after.https?.hosts ?? []) {
    const { certificate, order, problem } = record;
    const was = storedHost(before, host).record;
    if (order?.url !== undefined && order.url !== was.order?.url) {
      tell("CertificateOrdered", `A certificate for ${host} was ordered: ${order.url}`);
    }
    if (certificate !== undefined && certificate.chainPem !== was.certificate?.chainPem) {
      const days = Math.round((certificate.untilMs - certificate.sinceMs) / dayMs);
      tell(
        "CertificateIssued",
        `${host} has a new certificate, valid for ${counted(days, "day")}.`,
      );
    }
    if (problem !== undefined && problem.cause !== was.problem?.cause) {
      tell(
        "CertificateFailed",
        `Cannot obtain a certificate for ${host}. ${problem.cause} ${problem.remedy}`,
      );
    }
  }
  return drafts;
}
