// Keeps an older manifest from pointing an Ingress at a Secret with a user that it has lost.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import {
  digestEntry,
  findRevocations,
  nameIngressLists,
} from "../../../model/state/routes/revocation.ts";
import { readUserDigests } from "../../../model/state/routes/users-secrets.ts";
import { Findings } from "../findings.ts";
import { nameOf, namespaceOf } from "../object.ts";
import type { WriteContext } from "../resource.ts";
import { translateAnnotations } from "./annotations.ts";
import { readIngressMatches } from "./read-matches.ts";

/** Refuses, because the write of an Ingress cannot take the user out of another object. */
export function checkRevokedUsers(
  ingress: IIngress,
  { view: { state }, findings }: WriteContext<IIngress>,
): void {
  const namespace = namespaceOf(ingress);
  const lists = nameIngressLists(
    { namespace, name: nameOf(ingress) },
    readIngressMatches(ingress),
    "basic_auth",
  );
  const removed = new Set(findRevocations(state.revocations, lists)?.removed);
  if (removed.size === 0) return;
  // The compiler reports the faults of the annotations.
  const { usersSecret } = translateAnnotations(new Findings(), ingress.metadata);
  const digests = readUserDigests(state, namespace, usersSecret) ?? [];
  if (!digests.some((digest) => removed.has(digestEntry(digest)))) return;
  findings.forbidden(
    "metadata.annotations",
    `the Secret ${usersSecret?.name} holds a user or password that was removed from this Ingress or its routes. Update the manifest; or, to let the user in again, give them a new password hash, or add --readmit to up`,
  );
}
