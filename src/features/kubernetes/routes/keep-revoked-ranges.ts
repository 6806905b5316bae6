// Keeps an older manifest from putting back a network that was removed from an Ingress.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import {
  findRevocations,
  nameIngressLists,
  readIngressOptions,
} from "../../../model/state/routes/revocation.ts";
import { keepRevocation } from "../../services/keep-revocations.ts";
import { nameOf, namespaceOf } from "../object.ts";
import type { WriteContext } from "../resource.ts";
import { allowListAnnotations } from "./access-annotations.ts";
import { readIngressMatches } from "./read-matches.ts";

/** Changes the annotations in place, and says so. */
export async function keepRevokedRanges(
  ingress: IIngress,
  { view, stored, findings }: WriteContext<IIngress>,
): Promise<void> {
  const name = { namespace: namespaceOf(ingress), name: nameOf(ingress) };
  const lists = nameIngressLists(name, readIngressMatches(ingress), "allow");
  const record = findRevocations(view.state.revocations, lists);
  const annotations = ingress.metadata?.annotations;
  if (record === undefined || annotations === undefined) return;
  const exists = hasRecord(stored, "route");
  const deployed = { exists, options: exists ? readIngressOptions(stored.record) : undefined };
  for (const key of allowListAnnotations) {
    const ranges = annotations[key]?.split(",").map((range) => range.trim()) ?? [];
    const kept = keepRevocation(record, ranges, deployed);
    if (kept === undefined) continue;
    const notice = `${kept.notice}, or use kubectl annotate`;
    const at = `metadata.annotations[${key}]`;
    // An empty annotation would restrict nobody.
    if (kept.entries.length === 0) {
      findings.forbidden(at, notice);
      continue;
    }
    annotations[key] = kept.entries.join(",");
    findings.warn(at, notice);
  }
}
