// Aggregates services and alerts into one row per namespace.

import type { AlertView, LiveService } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";

export type NamespaceRow = {
  /** The namespace's name. */
  readonly id: string;
  readonly services: readonly LiveService[];
  /**
   * Capped per service, so that surplus tasks during an update do not hide another service's
   * shortfall.
   */
  readonly running: number;
  readonly desired: number;
  /** Worst first. */
  readonly alerts: readonly AlertView[];
};

export function namespaceRows({ services, alerts }: Mirror): readonly NamespaceRow[] {
  const byNamespace = Map.groupBy(alerts.all, ({ namespace }) => namespace);
  return [...Map.groupBy(services.all, ({ namespace }) => namespace)].map(([id, own]) => ({
    id,
    services: own,
    running: own.reduce((sum, { running, desired }) => sum + Math.min(running, desired), 0),
    desired: own.reduce((sum, { desired }) => sum + desired, 0),
    alerts: byNamespace.get(id) ?? [],
  }));
}
