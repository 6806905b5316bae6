import type { Alert } from "../../../api/contract/index.ts";
import { ageText, objectName } from "../../model/index.ts";
import { severityMark } from "../glyphs.ts";
import { blank, bold, flowed, quiet, type Span, span } from "../line.ts";
import { hintOf, offerOfAction, offersOfObject } from "../offers.ts";
import { type Offer, type Row, rowsOf } from "../sheet.ts";
import type { Scene } from "../visit.ts";

/** Renders alerts with their cause, remedy, and suggested keys or commands. */
export function attentionRows(all: readonly Alert[], scene: Scene): readonly Row[] {
  const { mirror, nowMs, width, typedHere } = scene;
  return all.flatMap((attention): readonly Row[] => {
    const { id, object, severity, since, cause, remedy } = attention;
    const { offers, cliLines } = helpOf(attention, scene);
    const below = (text: Span) => flowed([blank(2)], text, width);
    const head = [severityMark(severity), blank(1), bold(objectName(object), severity)];
    // Keys are shown only on the selected alert, since they act only on that one.
    const help = (isSelected: boolean) =>
      offers.flatMap((offer) => [blank(3), ...hintOf(offer).slice(isSelected ? 0 : 1)]);
    const about = {
      key: `alert ${id}`,
      offers: () => [...offers, ...offersOfObject(object, mirror)],
    };
    const lines = [
      ...below(span(typedHere(cause))),
      ...(remedy === "" ? [] : below(quiet(typedHere(remedy)))),
      ...cliLines.flatMap((command) => below(quiet(typedHere(command)))),
    ];
    const age = quiet(`  for ${ageText(since, nowMs)}`);
    return [
      { ...about, draw: (isSelected) => [...head, age, ...help(isSelected)] },
      ...rowsOf(lines, about),
    ];
  });
}

/**
 * Binds each action to a key if possible. Otherwise shows its CLI command, unless the remedy has
 * it.
 */
function helpOf({ actions, remedy }: Alert, { allows, visit }: Scene) {
  const offers: Offer[] = [];
  const cliLines: string[] = [];
  for (const action of actions) {
    const offer = offerOfAction(action);
    if (offer && visit.isAt(offer)) continue;
    if (offer && allows(offer) && !offers.some(({ verb }) => verb === offer.verb))
      offers.push(offer);
    else if (!remedy.includes(action.command)) cliLines.push(`${action.label}: ${action.command}`);
  }
  return { offers, cliLines };
}
