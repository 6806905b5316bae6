// Lists, before an upgrade to 0.7, whom the changed defaults affect.
// The CLI does that, since the old daemons do not know them.

import { describeChange } from "../../features/services/changed-defaults/changed-default.ts";
import { changedDefaults } from "../../features/services/changed-defaults/table.ts";
import { messageOf } from "../../lib/index.ts";
import { compareWithRelease } from "../../lib/releases.ts";
import { serviceKeyOf } from "../../model/state/index.ts";
import type { Session } from "../session/session.ts";
import { trustRuleDefaults } from "./changed-trust-rules.ts";

type ReportSession = Pick<Session, "client" | "note" | "signal">;

type AffectingDefault = {
  readonly when: keyof typeof headings;
  readonly message: string;
  readonly affected: readonly string[];
};

const headings = {
  upgrade: "Defaults that change with the upgrade:",
  deploy:
    "Defaults that change at a service's next deploy, or at the next change of a Kubernetes object or in a Git source:",
};

/** Prints and returns the list. A failure only warns: the upgrade may be its remedy. */
export async function reportChangedDefaults(
  session: ReportSession,
  changes: readonly { readonly from: string; readonly to: string }[],
): Promise<readonly AffectingDefault[]> {
  if (!changes.some(({ from, to }) => isBefore07(from) && !isBefore07(to))) return [];
  try {
    const found = await findAffectingDefaults(session);
    for (const [when, heading] of Object.entries(headings)) {
      const entries = found.filter((each) => each.when === when).map(formatEntry);
      if (entries.length > 0) session.note(`${heading}\n${entries.join("")}`);
    }
    return found;
  } catch (error) {
    session.signal.throwIfAborted();
    session.note(`warning: cannot tell whom the new defaults affect: ${messageOf(error)}\n`);
    return [];
  }
}

function isBefore07(version: string): boolean {
  return compareWithRelease(version, "0.7") < 0;
}

async function findAffectingDefaults({ client, signal }: ReportSession) {
  const nodes = await client.call("listNodes", { signal });
  const services = await client.call("listServices", { query: {}, signal });
  const specs = services.map(({ spec }) => spec);
  const found: AffectingDefault[] = [];
  for (const row of [...changedDefaults, ...trustRuleDefaults]) {
    const affected =
      row.when === "deploy" && row.listAffected === undefined
        ? specs.filter(row.hasOldDefault).map(serviceKeyOf)
        : ((await row.listAffected?.({ client, signal, nodes, specs })) ?? []);
    if (affected.length === 0) continue;
    const message = [describeChange(row), row.listCaveat].filter(Boolean).join(" ");
    found.push({ when: row.when, message, affected: affected.toSorted() });
  }
  return found;
}

function formatEntry({ message, affected }: AffectingDefault): string {
  return `  ${affected.join(", ")}\n    ${message}\n`;
}
