import { type Advice, type AdviceSubject, findAdvice } from "../hints/advice.ts";
import { commandPath } from "../session/command-tree.ts";
import { resolveTaskSelector, selectTask } from "../session/find-task.ts";
import type { Session } from "../session/session.ts";
import { type CommandSuggestion, formatSuggestion } from "./translate.ts";

/**
 * Adapts a suggested command to what its arguments name: for example, a job is not stopped like a
 * service. Returns undefined if one names a node.
 */
export async function suggestForNames(
  session: Session,
  { command, notes: given, line, start, prefix }: CommandSuggestion,
  names: readonly string[],
): Promise<string | undefined> {
  const path = commandPath(command).join(" ");
  const takesTasks = /TASK|SLOT|OBJECT/.test(command.registeredArguments[0]?.name() ?? "");
  const all: (Advice | undefined)[] = [];
  const notes = [...given];
  for (const name of names) {
    if (path === "inspect" && (await isNode(session, name))) return undefined;
    const subject = await resolveSubject(session, name);
    const advice = await findAdvice(session, path, subject);
    const { namespace, name: service } = subject.service;
    const project = name.includes("/") ? namespace : await session.project?.();
    if ((project ?? namespace) !== namespace)
      notes.push(`${name} belongs to ${namespace}, not to this folder's project.`);
    const serviceAdvice = {
      reason: `${name} is a task of ${namespace}/${service}.`,
      suggestion: `${start} ${namespace}/${service}`,
    };
    all.push(
      advice?.suggestion === undefined
        ? (advice ?? (subject.task && !takesTasks ? serviceAdvice : undefined))
        : { ...advice, suggestion: advice.suggestion.replace(/^skein/, () => prefix) },
    );
  }
  if (all.every((advice) => advice === undefined)) return formatSuggestion(notes, [line]);
  const unchanged = names.filter((_, index) => all[index] === undefined);
  const suggestions = all.flatMap((advice) => advice?.suggestion ?? []);
  if (unchanged.length > 0) suggestions.unshift([start, ...unchanged].join(" "));
  const reasons = all.flatMap((advice) => advice?.reason ?? []);
  return formatSuggestion([...new Set([...notes, ...reasons])], [...new Set(suggestions)]);
}

async function resolveSubject(session: Session, name: string): Promise<AdviceSubject> {
  const named = await resolveTaskSelector(session, name);
  return {
    ...named,
    task: named.task === undefined ? undefined : await selectTask(session, named),
  };
}

async function isNode({ client, signal }: Session, text: string): Promise<boolean> {
  const nodes = await client.call("listNodes", { signal });
  return nodes.some(({ name, id }) => [name, id].includes(text.replace(/^node\//, "")));
}
