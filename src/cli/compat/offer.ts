import type { Command } from "commander";
import { codeOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { withSession } from "../client-command.ts";
import { choiceOf } from "../commands/observe/top/choice.ts";
import { namedServices } from "../project/chosen-services.ts";
import { manifestOptions, readManifest } from "../project/manifest-files.ts";
import type { Shared } from "../project/process-session.ts";
import { optionOf, pathOf } from "../session/command-tree.ts";
import type { Session } from "../session/session.ts";
import { offerForNames } from "./offer-of-names.ts";
import { offerWithFile, offerWithNamespace } from "./offer-of-project.ts";
import { type Offer, offerText } from "./translate.ts";

/** A hint is not to wait long for a daemon. */
const answerMs = 3_000;

/** Gives a better text than the table's, if there is one. */
type Fitting = (
  session: Session,
  offer: Offer,
  given: { readonly names: readonly string[]; readonly flags: Shared },
) => Promise<string | undefined>;

/**
 * What to say for a habit, once folder and cluster were asked whether the table's offer would work.
 * Where nobody answers, it is what the table says.
 * @throws CliError `not_found` for a name that stands for nothing
 */
export async function fittedOffer(program: Command, offer: Offer): Promise<string> {
  let text = offerText(offer.notes, [offer.line]);
  const fitting = fittingOf(offer.command);
  if (fitting === undefined) return text;
  // The offer is read as if it were typed, and then only looked at.
  withSession(offer.command, async (session, [first], flags: Shared) => {
    const names = [first ?? []].flat().map(String);
    const signal = timeoutSignal(answerMs, session.signal);
    const asking = { ...session, signal, note: () => undefined };
    text = (await fitting(asking, offer, { names, flags })) ?? text;
  });
  try {
    await program.parseAsync(offer.argv, { from: "user" });
  } catch (error) {
    if (["not_found", "usage", "interrupted"].includes(codeOf(error) ?? "")) throw error;
  }
  return text;
}

function fittingOf(command: Command): Fitting | undefined {
  const path = pathOf(command).join(" ");
  if (["up", "plan", "config"].includes(path)) return toFile;
  if (["restart", "stop", "start"].includes(path)) return toProject;
  if (path === "top") return toChoice;
  const argument = command.registeredArguments[0]?.name() ?? "";
  if (path !== "inspect" && !/^SERVICE(?:\[|$)/.test(argument)) return undefined;
  return optionOf(command, "--file") === undefined ? toNames : toServicesOfFile;
}

const toFile: Fitting = async (session, offer, given) =>
  (await offerWithFile(session, offer, given.flags)) ??
  (await toServicesOfFile(session, offer, given));

const toProject: Fitting = (session, offer, { names }) =>
  names.length === 0 ? offerWithNamespace(session, offer) : offerForNames(session, offer, names);

const toNames: Fitting = async (session, offer, { names }) =>
  names.length === 0 ? undefined : await offerForNames(session, offer, names);

const toChoice: Fitting = async (session, _offer, { names }) => {
  if (names.length > 0) await choiceOf(session, names);
  return undefined;
};

const toServicesOfFile: Fitting = async (session, _offer, { names, flags }) => {
  if (names.length === 0) return undefined;
  const files = { ...(await manifestOptions(session, flags)), services: names };
  namedServices(readManifest(session, flags, files), names);
  return undefined;
};
