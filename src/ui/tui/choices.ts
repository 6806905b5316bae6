import type { Whoami } from "../../api/contract/index.ts";
import { bindings, mayChange, type Verb } from "../model/index.ts";
import { leadsTo } from "./offers.ts";
import type { Offer, Row, Sheet } from "./sheet.ts";
import type { Visit } from "./visit.ts";

/**
 * Decides which key commands are available on a screen, given the selection and the user's role.
 */

export type Rights = Pick<Whoami, "role"> & { readonly isReadOnly: boolean };
export type Hint = Pick<Offer, "verb" | "label">;

/** Returns why a command is not allowed, or undefined if it is. */
export function refusalOf(offer: Offer, rights: Rights): string | undefined {
  if ("stop" in offer) return undefined;
  if (rights.isReadOnly) return "This view is read-only.";
  const isAllowed = "change" in offer ? mayChange(rights, offer.change) : rights.role !== "viewer";
  if (!isAllowed) return `The ${rights.role} role does not allow that.`;
  return "refusal" in offer ? offer.refusal : undefined;
}

/**
 * Returns one command per key. Marked tasks take precedence over the selected row, and that over
 * the screen.
 */
export function offersAt(visit: Visit, sheet: Sheet, selected: Row | undefined): readonly Offer[] {
  const objects = [...visit.chosen];
  const all = [
    ...(objects.length > 0 ? [leadsTo("logs", { kind: "logs", objects })] : []),
    ...(selected?.offers?.() ?? []),
    ...(sheet.offers ?? []),
  ];
  return all
    .filter((offer, index) => all.findIndex(({ verb }) => verb === offer.verb) === index)
    .filter((offer) => !visit.isAt(offer));
}

const hint = (verb: Verb, label = bindings[verb].label): Hint => ({ verb, label });

/** Returns the hints for the last line, most useful first. */
export function hintsOf(
  offers: readonly Offer[],
  where: { readonly isLogs: boolean; readonly isList: boolean; readonly hasWayBack: boolean },
): readonly Hint[] {
  const back = where.hasWayBack ? [hint("back")] : [];
  if (where.isLogs) {
    const moves = [hint("first", "oldest"), hint("last", "follow")];
    return [hint("filter", "search"), ...moves, hint("wrap"), hint("times"), ...back];
  }
  return [
    ...offers.filter(({ label }, at) => offers.findIndex((each) => each.label === label) === at),
    ...(where.isList ? [hint("filter")] : []),
    hint("goTo"),
    ...back,
  ];
}
