import { type Advice, adviceOn, type Subject } from "../hints/advice.ts";
import { pathOf } from "../session/command-tree.ts";
import { findNamed, taskOf } from "../session/find-task.ts";
import type { Session } from "../session/session.ts";
import { type Offer, offerText } from "./translate.ts";

/**
 * Adapts a suggested command to what its arguments name: for example, a job is not stopped like a
 * service. Returns undefined if one names a node.
 */
export async function offerForNames(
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
      notes.push(`${name} belongs to ${namespace}, not to this folder's project.`);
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
