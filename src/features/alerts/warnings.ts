import { type ClusterNode, onsetKeys } from "../../model/state/index.ts";
import { doctor, typedOn } from "./actions.ts";
import { type Finding, ofNode, type Reason } from "./concern.ts";
import { onsetOf, type Scene } from "./scene.ts";
import { clause, naming, sentence, sentencesOf } from "./words.ts";

const knownWarnings: readonly (readonly [RegExp, Reason])[] = [
  [/^the clock of this machine/, "clock_wrong"],
  [/^a copy of this node|^something was said in this node's name/, "node_copied"],
  [/^the proxy of this machine runs since before the upgrade/, "proxy_old"],
  [/^the proxy of this machine (?:hangs|does not start)/, "proxy_down"],
  [/^this machine does not reach .*, though others do/, "link_broken"],
];
const breaking: ReadonlySet<Reason> = new Set(["proxy_down", "link_broken"]);

export function reasonOfWarning(text: string): Reason {
  return knownWarnings.find(([is]) => is.test(text))?.[1] ?? "node_warning";
}

/** Machines send sentences, of which the last says what helps. */
export function warningFinding(scene: Scene, { id, name }: ClusterNode, text: string): Finding {
  const key = onsetKeys.warning(text);
  const parts = sentencesOf(naming(name, text.replace(/: use /, ". Use ")));
  const advice = parts.length > 1 && !parts.at(-1)?.startsWith("The ") ? parts.at(-1) : undefined;
  const cause = clause(parts.slice(0, advice === undefined ? undefined : -1).join(". "));
  const [remedy = `have ${name} examined`, command] = advice?.split(/: (?=sudo |skein )/) ?? [];
  const reason = reasonOfWarning(text);
  return {
    ...ofNode(name, reason, key),
    severity: breaking.has(reason) ? "broken" : "warning",
    tasks: 0,
    sinceMs: onsetOf(scene, id, key)?.sinceMs,
    cause: /^(?:this (?:machine|node)\b|-)/i.test(text) ? `${cause}.` : sentence(cause),
    remedy: sentence(remedy === "See" ? `have ${name} examined` : remedy),
    actions: [command && remedy !== "See" ? typedOn(name, "Mend", command) : doctor(name)],
  };
}
