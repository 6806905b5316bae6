import type { Attention, LiveService } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";

export type NamespaceRow = {
  /** Its name. */
  readonly id: string;
  readonly services: readonly LiveService[];
  /** What one service has too many, as during an update, does not make up for what another lacks. */
  readonly running: number;
  readonly desired: number;
  /** The worst first. */
  readonly needs: readonly Attention[];
};

export function namespaceRows({ services, attention }: Mirror): readonly NamespaceRow[] {
  const needs = Map.groupBy(attention.all, ({ namespace }) => namespace);
  return [...Map.groupBy(services.all, ({ namespace }) => namespace)].map(([id, own]) => ({
    id,
    services: own,
    running: own.reduce((sum, { running, desired }) => sum + Math.min(running, desired), 0),
    desired: own.reduce((sum, { desired }) => sum + desired, 0),
    needs: needs.get(id) ?? [],
  }));
}
