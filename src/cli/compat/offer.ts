// Checks the command that an alias suggests against the local project and the cluster.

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

/** A hint must not wait long for the daemon. */
const answerMs = 3_000;

/** Returns a better hint than the alias table's, if there is one. */
type Fitting = (
  session: Session,
  offer: Offer,
  given: { readonly names: readonly string[]; readonly flags: Shared },
) => Promise<string | undefined>;

/**
 * Returns the hint to print. Falls back to the table's text if the daemon does not respond.
 *
 * @throws CliError `not_found` for an unknown name
 */
export async function fittedOffer(program: Command, offer: Offer): Promise<string> {
  let text = offerText(offer.notes, [offer.line]);
  const fitting = fittingOf(offer.command);
  if (fitting === undefined) return text;
  // Parse the suggestion like a real command line, with an action that only inspects it.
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
