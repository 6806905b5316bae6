import type { Service } from "./cluster-state.ts";
import { sameValue } from "./same-value.ts";

/**
 * Whether the tasks of two revisions are interchangeable: the templates are equal, and no restart
 * was requested between them.
 */
export function areRevisionsEquivalent(service: Service, left: number, right: number): boolean {
  if (left === right) return true;
  const { templates, restartedAtRevision = 0 } = service;
  if (left < restartedAtRevision !== right < restartedAtRevision) return false;
  const template = templates.get(left);
  return template !== undefined && sameValue(template, templates.get(right));
}
