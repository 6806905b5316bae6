import type { Topic } from "../../api/contract/index.ts";
import { isCommonEvent } from "../../api/contract/observability/events.ts";
import { topics } from "../../api/contract/observability/watch.ts";
import type { Reason } from "../alerts/index.ts";
import type { Rows } from "./tables.ts";

/** The one place that decides who is shown which rows, of the watch and of what needs a person. */

/** What is known of who asks. */
export type Asking = {
  readonly query: { readonly topics?: string | undefined; readonly namespace?: string | undefined };
  /** The namespaces to which its token is kept; absent: all. */
  readonly within?: readonly string[];
  readonly signal: AbortSignal;
};

export type Reader = {
  readonly topics: ReadonlySet<Topic>;
  readonly sees: (namespace: string) => boolean;
  /** Else it learns of machines only what explains its own tasks: the rest may be about anything. */
  readonly maySeeAll: boolean;
};

const commonConcerns: ReadonlySet<string> = new Set<Reason>([
  "no_quorum",
  "node_lost",
  "engine_silent",
  "disk_full",
]);

export function readerOf({ query, within }: Asking): Reader {
  const asked = query.topics?.split(",");
  return {
    topics: new Set(topics.filter((topic) => asked?.includes(topic) ?? true)),
    sees: (namespace) =>
      namespace === (query.namespace ?? namespace) && (within?.includes(namespace) ?? true),
    maySeeAll: within === undefined,
  };
}

/** Whether a row is shown, or its going. */
export function isShown(reader: Reader, topic: Topic, row: Rows[Topic]): boolean {
  if (!reader.topics.has(topic)) return false;
  if ("services" in row) {
    const namespaces = row.services.map((key) => key.split("/")[0] ?? "");
    return namespaces.length === 0 ? reader.maySeeAll : namespaces.every(reader.sees);
  }
  if (!("namespace" in row)) return true;
  if (row.namespace !== null) return reader.sees(row.namespace);
  const reason = "reason" in row ? row.reason : "";
  return reader.maySeeAll || commonConcerns.has(reason) || isCommonEvent(reason);
}
