import type { NodeWarning } from "../schemas.ts";
import { splitSentences } from "../sentences.ts";
import { nodePlaceholder, type WarningFields } from "../warning.ts";

const rules: readonly (readonly [NodeWarning["reason"], RegExp])[] = [
  ["engine_away", /^the container engine of this machine does not answer$/],
  ["clock_wrong", /^the clock of this machine/],
  ["disk_slow", /^a write to the replicated log in /],
  ["link_broken", /^this machine does not reach .*, though others do/],
  ["node_copied", /^a copy of this node|^something was said in this node's name/],
  ["cluster_key_missing", /^This node votes, but no other voter gives it the cluster key/],
  ["node_certificate_expiring", /^This node's certificates end/],
  ["proxy_down", /^the proxy of this machine (?:hangs|does not start)/],
  ["proxy_old", /^the proxy of this machine runs since before the upgrade/],
  ["isolation_unenforced", /^the separation of .* is not enforced on this machine/],
  ["address_range_ignored", /^--address-range \S+ has no effect/],
  ["firewall_stale", /^this machine still has the firewall rules of a former data directory/],
  ["export_failed", /^the last export of the volume \S+ has failed/],
];

/** Parses a node's warning, whose last sentence is usually the remedy. */
export function parseLegacyWarning(message: string): NodeWarning {
  const reason = rules.find(([, pattern]) => pattern.test(message))?.[0] ?? "unknown";
  const mark = (text: string) => text.replace(/\bthis (?:machine|node)\b/gi, nodePlaceholder);
  const sentences = splitSentences(message.replace(/: use /, ". Use ")).map(mark);
  const last = sentences.at(-1) ?? "";
  if (sentences.length < 2 || last.startsWith("The ")) {
    const summary = mark(message);
    return { reason, message, details: summary === message ? {} : { summary } };
  }
  const summary = sentences.slice(0, -1).join(". ");
  const [remedy, command] = last.split(/: (?=sudo |skein )/);
  const advice = remedy !== "See" && { remedy, ...(command && { command }) };
  return { reason, message, details: { summary, ...advice } };
}

/** Adds the reason fields to a port problem that a proxy or node reported without them. */
export function upgradePortProblem<Item extends WarningFields & { readonly message: string }>(
  problem: Item,
): Item {
  if (problem.reason !== undefined) return problem;
  const [cause = "", ...advice] = splitSentences(problem.message);
  const isKnown = /^Port \S+.* (?:wanted by|is closed:) |^Host names get no HTTPS here: /.test(
    cause,
  );
  const reason = cause.includes("taken by another process") ? "port_taken" : "port_closed";
  const service = /\bservice (\S+\/[\w.-]*\w)/.exec(cause)?.[1];
  const details = { summary: cause.replace(" here:", ":"), remedy: advice.at(-1), service };
  return { ...problem, reason: isKnown ? reason : "unknown", details };
}

/**
 * The key of a warning among a report's onsets: the start of its message without the numbers. Older
 * nodes compute the same key to look the onset up.
 */
export function warningOnsetKey({ message }: NodeWarning): string {
  const words = message.replace(/(?:\d+ (?:ms|s|min|h|days)\b|[^A-Za-z])+/g, "-");
  return `warning:${words.slice(0, 40)}`.toLowerCase();
}

/** Whether the data path problem that a node found for `skein doctor` is a timeout. */
export function isLegacyTunnelTimeout(problem = ""): boolean {
  return problem.startsWith("No answer from");
}
