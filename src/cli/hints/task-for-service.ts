import type { Command } from "commander";
import type { TaskView } from "../../api/contract/index.ts";
import { pathOf } from "../session/command-tree.ts";
import { findService, type Session } from "../session/session.ts";
import { adviceOn, adviceText } from "./advice.ts";

/** Returns a better message if the name that was not found is that of a task. */
export async function aboutTask(
  session: Session,
  command: Command,
  { text, message }: { readonly text: string; readonly message: string },
): Promise<string | undefined> {
  const task = await taskCalled(session, text);
  if (task === undefined) return undefined;
  const key = `${task.namespace}/${task.service}`;
  const full = `${task.namespace}/${task.name}`;
  if (takesTasks(command)) {
    return [full, task.name].includes(text) ? undefined : `${message}\nDid you mean ${full}?`;
  }
  const what = `"${text}" is a task of the service ${key}.`;
  const service = await findService(session, key);
  const advice = await adviceOn(session, pathOf(command).join(" "), { service, task });
  if (advice === undefined) return `${what} This command takes a service.\nDid you mean ${key}?`;
  return `${what} ${adviceText(advice)}`;
}

export function takesTasks({ registeredArguments }: Command): boolean {
  return registeredArguments.some((each) => /TASK|SLOT|OBJECT/.test(each.name()));
}

/**
 * Finds a task, also by other tools' names: `shop-web-1`, `shop_web_1`, `shop_web.1.ID`, `web-1`.
 */
async function taskCalled(session: Session, text: string): Promise<TaskView | undefined> {
  const { client, namespace, signal } = session;
  const typed = text.replace(/(?<=_.+\.\d+)\.\w+$/, "").replace(/[_./]/g, "-");
  const isIt = (name: string) => name.replace(/[_./]/g, "-") === typed;
  const query = { namespace: text.includes("/") ? undefined : namespace };
  const tasks = (await client.call("listTasks", { query, signal })).flatMap((task) => [
    task,
    ...task.containers
      .filter(({ name }) => name !== task.service)
      .map(({ name }) => ({ ...task, name: name + task.name.slice(task.service.length) })),
  ]);
  const inFull = tasks.find((task) => isIt(`${task.namespace}/${task.name}`));
  const [first, ...others] = tasks.filter(({ name }) => isIt(name));
  if (inFull !== undefined || first === undefined) return inFull;
  const meant = await findService(session, first.service);
  return [first, ...others].find((task) => task.namespace === meant.namespace);
}
