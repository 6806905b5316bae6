import type { Command } from "commander";
import { codeOf } from "../../kernel/index.ts";
import { type Advice, adviceOn, type Subject } from "../advice.ts";
import { withSession } from "../client-command.ts";
import { optionOf, pathOf } from "../command-tree.ts";
import { findNamed, taskOf } from "../find-task.ts";
import { withKind } from "../kinds.ts";
import type { ManifestFlags } from "../manifest-files.ts";
import type { Shared } from "../process-session.ts";
import { type Session, servicesCalled } from "../session.ts";
import { choiceOf } from "../top/choice.ts";
import { type Offer, offerText } from "./translate.ts";

/** A hint is not to wait long for a daemon. */
const answerMs = 3_000;
const noFile = "No Compose file was found here: name yours, and its stack with -n if it is one.";
const noProject = "No Compose file was found here: name the namespace.";

/**
 * What to say for a habit, once the cluster was asked what its names stand for: a job is not
 * stopped as a service is. Where nobody answers, it is what the table says.
 * @throws CliError `not_found` for a name that stands for nothing
 */
export async function fittedOffer(program: Command, offer: Offer): Promise<string> {
  let text = offerText(offer.notes, [offer.line]);
  const { command } = offer;
  const argument = command.registeredArguments[0]?.name() ?? "";
  const path = pathOf(command).join(" ");
  const needsFile = ["up", "plan", "config"].includes(path);
  const takesNames = /^SERVICE(?:\[|$)/.test(argument) || ["inspect", "top"].includes(path);
  if (!needsFile && !takesNames) return text;
  // The offer is read as if it were typed, and then only looked at.
  withSession(command, async (session, [first], options: Shared) => {
    const names = [first ?? []].flat().map(String);
    const signal = AbortSignal.any([session.signal, AbortSignal.timeout(answerMs)]);
    const asking = { ...session, signal, note: () => undefined };
    const stack = path === "up" ? await otherStack(asking, offer, options) : undefined;
    if (stack !== undefined) {
      const note = `This one is of ${stack}, not of this folder's project: name the file that describes it.`;
      const where = session.namespace === undefined ? ` -n ${stack}` : "";
      text = offerText([...offer.notes, note], [`${offer.line} -f FILE${where}`]);
      return;
    }
    if (needsFile && (await lacksFile(asking, options))) {
      text = offerText([...offer.notes, noFile], [`${offer.line} -f FILE`]);
      return;
    }
    const isOfProject = names.length === 0 && ["restart", "stop", "start"].includes(path);
    if (isOfProject && (await asking.project?.()) === undefined)
      text = offerText([...offer.notes, noProject], [`${offer.line} -n NAMESPACE`]);
    if (!takesNames || names.length === 0) return;
    if (path === "top") await choiceOf(asking, names);
    else if (optionOf(command, "--file") !== undefined) await checkInFile(asking, names, options);
    else text = (await adviceText(asking, offer, names)) ?? text;
  });
  try {
    await program.parseAsync(offer.argv, { from: "user" });
  } catch (error) {
    if (["not_found", "usage", "interrupted"].includes(codeOf(error) ?? "")) throw error;
  }
  return text;
}

/** The namespace that a habit is about, where the file that lies here is of another. */
async function otherStack(
  session: Session,
  offer: Offer,
  flags: ManifestFlags,
): Promise<string | undefined> {
  if (flags.file !== undefined) return undefined;
  const stack = session.namespace ?? (await namespaceOfNamed(session, offer));
  if (stack === undefined) return undefined;
  const { findProject } = await import("../project.ts");
  return stack === (await findProject({ ...session, namespace: undefined }, flags))
    ? undefined
    : stack;
}

async function namespaceOfNamed({ client, signal }: Session, { dropped }: Offer) {
  if (dropped.length === 0) return undefined;
  const services = await client.call("listServices", { query: {}, signal }).catch(() => []);
  const named = dropped
    .map((word) => servicesCalled(services, word.replace(withKind, "$2")))
    .findLast((found) => found.length > 0);
  return named?.length === 1 ? named[0]?.namespace : undefined;
}

async function lacksFile(session: Session, flags: ManifestFlags): Promise<boolean> {
  if (flags.file !== undefined) return false;
  const { findsManifest } = await import("../manifest-files.ts");
  return !findsManifest(session);
}

async function checkInFile(session: Session, names: readonly string[], flags: Shared) {
  const { manifestOptions, readManifest } = await import("../manifest-files.ts");
  const { namedServices } = await import("../chosen-services.ts");
  const files = { ...(await manifestOptions(session, flags)), services: names };
  namedServices(readManifest(session, flags, files), names);
}

/** Undefined where a name is that of a machine. */
async function adviceText(
  session: Session,
  { command, notes: given, line, start, whom }: Offer,
  names: readonly string[],
): Promise<string | undefined> {
  const path = pathOf(command).join(" ");
  const takesTasks = /TASK|SLOT|OBJECT/.test(command.registeredArguments[0]?.name() ?? "");
  const all: (Advice | undefined)[] = [];
  const notes = [...given];
  for (const name of names) {
    if (path === "inspect" && (await isNode(session, name))) return undefined;
    const subject = await subjectOf(session, name);
    const advice = await adviceOn(session, path, subject);
    const { namespace, name: service } = subject.service;
    const project = name.includes("/") ? namespace : await session.project?.();
    if ((project ?? namespace) !== namespace)
      notes.push(`${name} is of ${namespace}, not of this folder's project.`);
    const ofService = {
      why: `${name} is a task of ${namespace}/${service}.`,
      offer: `${start} ${namespace}/${service}`,
    };
    all.push(
      advice?.offer === undefined
        ? (advice ?? (subject.task && !takesTasks ? ofService : undefined))
        : { ...advice, offer: advice.offer.replace(/^skein/, () => whom) },
    );
  }
  if (all.every((advice) => advice === undefined)) return offerText(notes, [line]);
  const fitting = names.filter((_, index) => all[index] === undefined);
  const offers = all.flatMap((advice) => advice?.offer ?? []);
  if (fitting.length > 0) offers.unshift([start, ...fitting].join(" "));
  const reasons = all.flatMap((advice) => advice?.why ?? []);
  return offerText([...new Set([...notes, ...reasons])], [...new Set(offers)]);
}

async function subjectOf(session: Session, name: string): Promise<Subject> {
  const named = await findNamed(session, name);
  return { ...named, task: named.task === undefined ? undefined : await taskOf(session, named) };
}

async function isNode({ client, signal }: Session, text: string): Promise<boolean> {
  const nodes = await client.call("listNodes", { signal });
  return nodes.some(({ name, id }) => [name, id].includes(text.replace(/^node\//, "")));
}
