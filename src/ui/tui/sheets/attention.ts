import type { Attention } from "../../../api/contract/index.ts";
import { ageText, objectName } from "../../model/index.ts";
import { severityMark } from "../glyphs.ts";
import { blank, bold, flowed, quiet, type Span, span } from "../line.ts";
import { hintOf, offerOfAction, offersOfObject } from "../offers.ts";
import { type Offer, type Row, rowsOf } from "../sheet.ts";
import type { Scene } from "../visit.ts";

/** What needs a person, in its very words: cause, remedy, and the keys or commands that help. */
export function attentionRows(all: readonly Attention[], scene: Scene): readonly Row[] {
  const { mirror, nowMs, width, typedHere } = scene;
  return all.flatMap((attention): readonly Row[] => {
    const { id, object, severity, since, cause, remedy } = attention;
    const { offers, commands } = helpOf(attention, scene);
    const below = (text: Span) => flowed([blank(2)], text, width);
    const head = [severityMark(severity), blank(1), bold(objectName(object), severity)];
    // Keys are for the selected one: on another they would promise what they do not do.
    const help = (isSelected: boolean) =>
      offers.flatMap((offer) => [blank(3), ...hintOf(offer).slice(isSelected ? 0 : 1)]);
    const about = {
      key: `attention ${id}`,
      offers: () => [...offers, ...offersOfObject(object, mirror)],
    };
    const lines = [
      ...below(span(typedHere(cause))),
      ...(remedy === "" ? [] : below(quiet(typedHere(remedy)))),
      ...commands.flatMap((command) => below(quiet(typedHere(command)))),
    ];
    const age = quiet(`  for ${ageText(since, nowMs)}`);
    return [
      { ...about, draw: (isSelected) => [...head, age, ...help(isSelected)] },
      ...rowsOf(lines, about),
    ];
  });
}

/** An action is a key where it can be; else its command is shown, unless the remedy gives it. */
function helpOf({ actions, remedy }: Attention, { allows, visit }: Scene) {
  const offers: Offer[] = [];
  const commands: string[] = [];
  for (const action of actions) {
    const offer = offerOfAction(action);
    if (offer && visit.isAt(offer)) continue;
    if (offer && allows(offer) && !offers.some(({ verb }) => verb === offer.verb))
      offers.push(offer);
    else if (!remedy.includes(action.command)) commands.push(`${action.label}: ${action.command}`);
  }
  return { offers, commands };
}
